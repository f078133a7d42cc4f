import ClusterModel
import ClusterState
import LinuxSystem
package import Tunnels

/// Runs one DNS server for each ``NameScope`` of this node's containers, each on a port of its own.
///
/// A DNS server gives all clients the same answers, so the firewall sends each container to the server of its scope.
/// That server passes other names on to the node's shared or isolated server.
package actor ScopedNameServers {
    /// Makes the server for a port, given the port of the server that it passes other names on to.
    package typealias Factory = @Sendable (_ port: UInt16, _ upstreamPort: UInt16) -> any NameServer

    /// How long a server outlasts its last container, so that a series of short jobs starts only one.
    private static let lingerTime = Duration.seconds(300)
    /// How long no server is started after one has failed.
    private static let retryDelay = Duration.seconds(5)

    private struct Entry {
        let port: UInt16
        let server: any NameServer
        var lastNeeded = ContinuousClock.now
        /// False for the server of an earlier agent, until it has got this agent's names.
        var isServing = false
    }

    /// Lists the scope of each port, so that a restarted agent never serves one user's names to another's containers.
    private let file: String
    private let makeServer: Factory
    private var entries: [NameScope: Entry] = [:]
    /// Ports are taken in turn, because the firewall may still send containers to one that has just become free.
    private var lastPort: UInt16 = 0
    private var failure: (error: any Error, until: ContinuousClock.Instant)?

    /// Adopts the servers that `file` lists.
    package init(file: String, makeServer: @escaping Factory) {
        self.file = file
        self.makeServer = makeServer
        for line in ((try? FileSystem.readText(file)) ?? "").split(separator: "\n") {
            let fields = line.split(separator: " ", maxSplits: 3, omittingEmptySubsequences: false).map(String.init)
            guard fields.count == 4, let port = UInt16(fields[0]), let isIsolated = Bool(fields[1]) else { continue }
            let stack = fields[2].isEmpty ? nil : fields[2]
            let scope = NameScope(owner: UserID(rawValue: fields[3]), stack: stack, isIsolated: isIsolated)
            entries[scope] = Entry(port: port, server: makeServer(port, scope.upstreamPort))
            lastPort = max(lastPort, port)
        }
    }

    /// The port of the running server of each container that has one.
    func ports(of scopes: [NameScope: [PlacedAddress]]) -> [IPv4Address: UInt16] {
        var ports: [IPv4Address: UInt16] = [:]
        for (scope, containers) in scopes {
            guard let entry = entries[scope], entry.isServing else { continue }
            for container in containers { ports[container.address] = entry.port }
        }
        return ports
    }

    /// Serves the hosts(5) lines of each scope; a scope that fails keeps no other from being served.
    func serve(_ hosts: [NameScope: String], at address: IPv4Address) async throws {
        if let until = failure?.until, .now >= until { failure = nil }
        for (scope, lines) in hosts where failure == nil || entries[scope] != nil {
            do {
                let server = try entries[scope]?.server ?? add(scope)
                try await server.serve(lines, at: address, resolver: nil)
                entries[scope]?.lastNeeded = .now
                entries[scope]?.isServing = true
            } catch {
                // The next attempt takes another port, in case a program has taken this one.
                await stop(scope)
                failure = (error, .now + Self.retryDelay)
            }
        }
        if let failure { throw failure.error }
    }

    /// Stops the servers that have had no container for a while.
    func stopUnused() async {
        for (scope, entry) in entries where .now - entry.lastNeeded > Self.lingerTime { await stop(scope) }
    }

    func stopAll() async {
        for scope in entries.keys { await stop(scope) }
    }

    private func add(_ scope: NameScope) throws -> any NameServer {
        let all = NetworkSettings.scopedDNSPorts
        let used = Set(entries.values.map(\.port))
        let free = all.filter { !used.contains($0) }
        guard let port = free.first(where: { $0 > lastPort }) ?? free.first else {
            throw NetworkProblem(
                "It has containers of more than \(all.count) users and stacks, so some lack their private DNS names. "
                    + "Add a node."
            )
        }
        lastPort = port
        let server = makeServer(port, scope.upstreamPort)
        entries[scope] = Entry(port: port, server: server)
        try save()
        return server
    }

    private func stop(_ scope: NameScope) async {
        guard let entry = entries.removeValue(forKey: scope) else { return }
        await entry.server.stop()
        bestEffort("list the DNS servers") { try save() }
    }

    private func save() throws {
        guard !entries.isEmpty else { return try FileSystem.removeAll(file) }
        let lines = entries.map { "\($1.port) \($0.isIsolated) \($0.stack ?? "") \($0.owner)\n" }
        try FileSystem.createFolder(FileSystem.parent(of: file), mode: 0o700)
        try FileSystem.replace(file, with: lines.joined())
    }
}

extension NameScope {
    fileprivate var upstreamPort: UInt16 { isIsolated ? NetworkSettings.isolatedDNSPort : 53 }
}
