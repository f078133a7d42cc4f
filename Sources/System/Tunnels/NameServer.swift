package import ClusterModel
internal import Glibc
internal import LinuxSystem

/// A DNS server for the `godwit` domain, which forwards other queries to the machine's resolvers.
package protocol NameServer: Sendable {
    /// Serves these hosts(5) lines at a local address, and starts the server if necessary.
    ///
    /// `resolver` is asked for other names of the domain; without one, they do not exist.
    func serve(_ hosts: String, at address: IPv4Address, resolver: NameResolver?) async throws
    /// Stops the server, even if an earlier agent started it.
    func stop() async
}

/// Runs dnsmasq(8) as an unprivileged user.
///
/// The process outlives the agent, as do the containers that query it.
package actor Dnsmasq: NameServer {
    struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    private let addressFile: String
    /// The path of the hosts file, which is in /run because dnsmasq cannot enter the agent's folders.
    ///
    /// Its name includes the network namespace and port, to make it unique.
    private let hostsFile: String
    private let port: UInt16
    /// The port of the server at the same address that gets all other queries; nil for the machine's resolvers.
    private let upstreamPort: UInt16?
    /// The port to which dnsmasq forwards; it is privileged, so that no job can take it while the agent is stopped.
    private var responderPort: UInt16 { port == 53 ? 453 : 454 }
    private var responder: DNSResponder?
    private var served: (hosts: String, address: IPv4Address, process: ProcessIdentity)?
    private var failure: (error: Failure, until: ContinuousClock.Instant)?

    /// Creates the server without starting it.
    ///
    /// While the server runs, `addressFile` holds its address, for configuring new containers.
    package init(addressFile: String, port: UInt16 = 53, upstreamPort: UInt16? = nil) {
        self.upstreamPort = upstreamPort
        self.addressFile = addressFile
        self.port = port
        let namespace = (FileSystem.linkTarget("/proc/self/ns/net") ?? "").filter(\.isNumber)
        hostsFile = "/run/godwit-names-" + namespace + (port == 53 ? "" : "-\(port)")
    }

    package func serve(_ hosts: String, at address: IPv4Address, resolver: NameResolver?) async throws {
        if let served, (served.hosts, served.address) == (hosts, address), served.process.isAlive,
            (resolver == nil) == (responder == nil)
        {
            return
        }
        if let failure, .now < failure.until { throw failure.error }
        served = nil
        let domainOption =
            if let upstreamPort {
                "--server=\(address)#\(upstreamPort)"
            } else {
                resolver == nil ? "--local=/godwit/" : "--server=/godwit/\(DNSResponder.address)#\(responderPort)"
            }
        if (try? FileSystem.readLine(addressFile)) != "\(address)" { stop() }
        if let process, self.process(with: domainOption) == nil {
            // The address file stays, so that containers which start meanwhile get this server.
            try Pidfd(of: process).signal(SIGKILL)
            for _ in 0..<100 where process.isAlive { try await Task.sleep(for: .milliseconds(10)) }
        }
        if resolver == nil { responder.take()?.stop() }
        if let resolver, responder == nil { responder = try DNSResponder(port: responderPort, resolve: resolver) }
        try write(hosts, to: hostsFile)
        if upstreamPort != nil {
            try write(Self.localDomains(for: hosts), to: serversFile)
            _ = unsafe truncate(logFile, 0)
        }
        if let process { try Pidfd(of: process).signal(SIGHUP) } else { try await start(at: address, domainOption) }
        served = process.map { (hosts, address, $0) }
    }

    package func stop() {
        responder.take()?.stop()
        if let process { bestEffort("stop dnsmasq") { try Pidfd(of: process).signal(SIGTERM) } }
        for file in [addressFile, pidFile, hostsFile, hostsFile + ".next", serversFile, logFile] {
            bestEffort("delete dnsmasq's files") { try FileSystem.removeAll(file) }
        }
        served = nil
    }

    /// The lines of `--servers-file` that keep the server from asking others for a name's missing IPv6 address.
    ///
    /// Each name gets a second line that still passes on the names below it: the service `web` of a stack `app` must
    /// not hide `example.web.app`. `--domain-needed` covers the names of one label.
    static func localDomains(for hosts: String) -> String {
        let lines = hosts.split(separator: "\n").map { $0.split(separator: " ") }
        let withIPv6 = Set(lines.filter { $0.first?.contains(":") == true }.joined())
        let names = Set(lines.flatMap { $0.dropFirst() }).subtracting(withIPv6).filter { $0.contains(".") }
        return names.sorted().map { "server=/\($0)/\nserver=/*.\($0)/#\n" }.joined()
    }

    /// Writes a file that only the server's user can read, because the names of jobs are private.
    private func write(_ text: String, to file: String) throws {
        try FileSystem.removeAll(hostsFile + ".next")
        try FileSystem.create(hostsFile + ".next", mode: 0o600).write(Array(text.utf8), path: file)
        _ = unsafe chown(hostsFile + ".next", getpwnam("nobody")?.pointee.pw_uid ?? 65_534, .max)
        try FileSystem.move(hostsFile + ".next", to: file)
    }

    private var serversFile: String { hostsFile + ".servers" }
    private var logFile: String { hostsFile + ".log" }
    private var pidFile: String { addressFile + ".pid" }

    /// The running server, recognised by its arguments because its PID may have been reused.
    private var process: ProcessIdentity? { process(with: "--pid-file=\(pidFile)") }

    private func process(with argument: String) -> ProcessIdentity? {
        guard let number = try? Int32(FileSystem.readLine(pidFile)), let identity = ProcessIdentity(of: number),
            let commandLine = try? FileSystem.readText("/proc/\(number)/cmdline")
        else { return nil }
        return commandLine.split(separator: "\0").contains(argument[...]) ? identity : nil
    }

    private func start(at address: IPv4Address, _ domainOption: String) async throws {
        func recordFailure(_ reason: String) -> Failure {
            stop()
            let error = Failure(description: "Names below godwit do not resolve: \(reason)")
            failure = (error, .now + .seconds(5))
            return error
        }
        guard let program = ProcessRunner.find("dnsmasq") else {
            throw recordFailure("there is no dnsmasq. Install it: apt-get install dnsmasq-base")
        }
        var arguments = [
            "--conf-file=/dev/null", "--pid-file=\(pidFile)", "--user=nobody", "--bind-interfaces",
            "--listen-address=\(address)", "--port=\(port)",
            "--no-hosts", "--addn-hosts=\(hostsFile)", domainOption,
        ]
        if upstreamPort != nil {
            // The log lists private names at each change, so it is kept out of the system's log.
            arguments += [
                "--no-resolv", "--cache-size=0", "--domain-needed", "--servers-file=\(serversFile)",
                "--log-facility=\(logFile)",
            ]
        }
        // dnsmasq daemonises once it is listening.
        let result = try await ProcessRunner.run(.tool(program, arguments), timeout: .seconds(20))
        if result.hasTimedOut {
            throw recordFailure("dnsmasq did not start within 20 s; the machine may be overloaded.")
        }
        guard result.isSuccess else {
            throw recordFailure(
                "\(result.errorMessage.prefix(200)). Have other name servers of this machine listen on their own addresses only."
            )
        }
        try FileSystem.replace(addressFile, with: "\(address)\n")
    }
}

/// Records the hosts without serving them, for tests.
package actor InMemoryNameServer: NameServer {
    /// The hosts(5) lines; nil while the server is stopped.
    package private(set) var hosts: String?
    /// The source of the other names.
    package private(set) var resolver: NameResolver?

    package init() {}

    package func serve(_ hosts: String, at address: IPv4Address, resolver: NameResolver?) {
        self.hosts = hosts
        self.resolver = resolver
    }
    package func stop() { hosts = nil }
}
