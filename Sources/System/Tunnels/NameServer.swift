package import ClusterModel
internal import Glibc
internal import LinuxSystem

/// Answers for the names below `godwit`, and asks the machine's own servers for all others.
package protocol NameServer: Sendable {
    /// Has it listen at an address of this machine, with these lines of hosts(5); starts it when it does not run.
    func serve(_ hosts: String, at address: IPv4Address) async throws
    /// Ends it, also one that an agent before this one started.
    func stop() async
}

/// dnsmasq(8), without root. It outlives the agent, as the containers do that ask it.
package actor Dnsmasq: NameServer {
    struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    private let addressFile: String
    /// The agent's own folders are closed to it; a network namespace has one such server for each port at most.
    private let hostsFile: String
    private let port: UInt16
    private var served: (hosts: String, address: IPv4Address, process: ProcessIdentity)?
    private var failure: (error: Failure, until: ContinuousClock.Instant)?

    /// `addressFile` tells new containers where it listens, while it does.
    package init(addressFile: String, port: UInt16 = 53) {
        self.addressFile = addressFile
        self.port = port
        let namespace = (FileSystem.linkTarget("/proc/self/ns/net") ?? "").filter(\.isNumber)
        hostsFile = "/run/godwit-names-" + namespace + (port == 53 ? "" : "-\(port)")
    }

    package func serve(_ hosts: String, at address: IPv4Address) async throws {
        if let served, (served.hosts, served.address) == (hosts, address), served.process.isAlive { return }
        if let failure, .now < failure.until { throw failure.error }
        served = nil
        if (try? FileSystem.readLine(addressFile)) != "\(address)" { stop() }
        try write(hosts)
        if let process { try Pidfd(of: process).signal(SIGHUP) } else { try await start(at: address) }
        served = process.map { (hosts, address, $0) }
    }

    package func stop() {
        if let process { try? Pidfd(of: process).signal(SIGTERM) }
        for file in [addressFile, processFile, hostsFile, hostsFile + ".next"] { try? FileSystem.removeAll(file) }
        served = nil
    }

    /// Only for the server's user, since the names of jobs are private.
    private func write(_ hosts: String) throws {
        try FileSystem.removeAll(hostsFile + ".next")
        try FileSystem.create(hostsFile + ".next", mode: 0o600).write(Array(hosts.utf8), path: hostsFile)
        _ = unsafe chown(hostsFile + ".next", getpwnam("nobody")?.pointee.pw_uid ?? 65_534, .max)
        try FileSystem.move(hostsFile + ".next", to: hostsFile)
    }

    private var processFile: String { addressFile + ".pid" }

    /// Known by its arguments, since another may have the number by now.
    private var process: ProcessIdentity? {
        guard let number = try? Int32(FileSystem.readLine(processFile)), let identity = ProcessIdentity(of: number),
            let words = try? FileSystem.readText("/proc/\(number)/cmdline")
        else { return nil }
        return words.split(separator: "\0").contains("--pid-file=\(processFile)") ? identity : nil
    }

    private func start(at address: IPv4Address) async throws {
        func failing(_ reason: String) -> Failure {
            stop()
            let error = Failure(description: "Names below godwit do not resolve: \(reason)")
            failure = (error, .now + .seconds(5))
            return error
        }
        guard let program = ProcessRunner.find("dnsmasq") else {
            throw failing("there is no dnsmasq. Install it: apt-get install dnsmasq-base")
        }
        let arguments = [
            "--conf-file=/dev/null", "--pid-file=\(processFile)", "--user=nobody", "--bind-interfaces",
            "--listen-address=\(address)", "--port=\(port)",
            "--no-hosts", "--addn-hosts=\(hostsFile)", "--local=/godwit/",
        ]
        // It goes into the background when it listens.
        let result = try await ProcessRunner.run(.tool(program, arguments), timeout: .seconds(20))
        if result.hasTimedOut { throw failing("dnsmasq did not start within 20 s; the machine may be overloaded.") }
        guard result.isSuccess else {
            throw failing(
                "\(result.complaint.prefix(200)). Have other name servers of this machine listen on their own addresses only."
            )
        }
        try FileSystem.replace(addressFile, with: "\(address)\n")
    }
}

/// A server that only remembers, for tests.
package actor InMemoryNameServer: NameServer {
    /// Nil while it does not run.
    package private(set) var hosts: String?

    /// Not running.
    package init() {}

    package func serve(_ hosts: String, at address: IPv4Address) { self.hosts = hosts }
    package func stop() { hosts = nil }
}
