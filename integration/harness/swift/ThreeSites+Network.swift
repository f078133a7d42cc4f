import ClusterModel
import ControlAPI
import LinuxSystem

/// A scenario in which containers of different sites talk: south and west are behind NAT, and lines have no delay.
protocol NetworkScenario: SitesScenario {}

extension NetworkScenario {
    static var layout: [String] { ["north:public", "south:nat", "west:nat"] }
}

extension ThreeSites {
    /// A machine or a router of `integration/harness/sites`, by the last word of its namespace.
    func machine(_ name: String) -> Host {
        let site = Self.names.firstIndex(of: String(name.dropLast()))
        return Host(scenario: run, name: name, address: site.map { "10.\($0 + 1).0.\(name.suffix(1))" } ?? "") {
            NetworkNamespace.path("\(Self.label)-\(name)")
        }
    }

    /// Runs `talk serve` as a job that begins on a worker and may move; `lines` are the rest of its file.
    func container(
        _ name: String,
        on node: String,
        lines: String = "network: {address: automatic}\ncheckpoint: {tcpEstablished: true}"
    ) async throws -> Host {
        let document = """
            name: \(name)
            image: {rootfsArchive: \(try await run.pack(FileSystem.parent(of: Host.talk(run))))}
            command: [/talk, serve]
            resources: {cpus: 0.2, memory: 64MiB}
            \(lines)
            """
        let job = try await place(on: node) {
            [try await self[node].ask { try await $0.submit(document, folder: run.folder) }]
        }[0]
        var host = Host(scenario: run, name: name, address: "") { [cluster] in
            let processes = cluster.agents.flatMap { (try? $0.processes(of: job)) ?? [] }
            // Its init stays; others end with their connections, and have lower numbers once those wrap around.
            let first = processes.first { process in
                let status = (try? FileSystem.readText("/proc/\(process)/status")) ?? ""
                return status.contains("\nNSpid:\t\(process)\t1\n")
            }
            guard let first else { throw OutOfTime("\(name) has no process") }
            return "/proc/\(first)/ns/net"
        }
        let shown = try await host.run("ip -brief address show dev eth0 scope global")
        let addresses = shown.split(separator: " ").dropFirst(2).map { String($0.prefix { $0 != "/" }) }
        (host.address, host.address6) = (addresses.first ?? "", addresses.first { $0.contains(":") } ?? "")
        return host
    }

    /// Waits until `talk serve` at an address or a name answers.
    func expectWay(
        from host: Host,
        to address: String,
        port: Int = 7000,
        by kind: String = "tcp",
        bytes: Int = 100
    ) async throws {
        try await run.eventually("a way from \(host.name) to \(address), \(kind) \(port)", every: .milliseconds(100)) {
            guard try await host.reaches(address, port: port, by: kind, bytes: bytes) else { throw NotYet("no answer") }
        }
    }

    /// A machine falls silent, and notices nothing.
    func unplug(_ machine: String) async throws { try await Self.network("unplug", machine) }

    func plug(_ machine: String) async throws { try await Self.network("plug", machine) }

    /// Loses UDP one way, until the first site is mended.
    func swallow(from site: String, to other: String, percent: Int = 100) async throws {
        try await Self.network("swallow", site, "\((Self.names.firstIndex(of: other) ?? 0) + 1)", "\(percent)")
    }
}
