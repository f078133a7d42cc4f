import JobModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods
import SwiftProtobuf

/// Agents in the sites of `harness/sites`: machines 1 and 2 are gateways, 3 is a worker, and north3 the founder.
final class BenchmarkSites {
    let setup: ClusterSetup
    /// Whether only gateways reach other sites; else every node reaches every other.
    let isRelayed: Bool
    private let processes = ProcessSet()
    private var connections: [String: AgentConnection] = [:]

    /// Makes the network with these options for its lines, and removes everything after `body`.
    static func with(
        _ context: BenchmarkContext,
        isRelayed: Bool,
        lines: [String],
        further: [String] = [],
        _ body: (BenchmarkSites) async throws -> Void
    ) async throws {
        let layout = lines + (ClusterSetup.sites + further).map { $0 + (isRelayed ? ":public" : ":open") }
        let sites = BenchmarkSites(try await ClusterSetup(context, layout: layout), isRelayed: isRelayed)
        defer { sites.processes.endAll() }
        try await sites.start("north3", "north1")
        try await body(sites)
        for connection in sites.connections.values { await connection.close() }
        sites.processes.endAll()
        await context.cleanUpState()
    }

    private init(_ setup: ClusterSetup, isRelayed: Bool) {
        self.setup = setup
        self.isRelayed = isRelayed
    }

    var context: BenchmarkContext { setup.context }

    /// Starts agents, each until it answers; only workers vote, so that the end of a gateway is never an election.
    func start(_ nodes: String...) async throws {
        for node in nodes {
            let (site, isWorker) = (String(node.dropLast()), node.last == "3")
            let seed = site == "north" ? "north3" : isWorker ? site + "1" : "north1"
            let command = try await setup.prepare(
                node,
                role: isWorker ? "worker" : "gateway",
                seed: isRelayed && seed == "north1" ? "198.19.1.1" : ClusterSetup.address(of: seed),
                settings: ["cluster.voter=\(isWorker ? "auto" : "never")"]
            )
            try processes.start(ClusterSetup.number(of: node), command, log: context.agentLog)
            _ = try await agent(node)
        }
    }

    /// Returns when the agent is gone, with the moment of the signal.
    func kill(_ node: String) async throws -> ContinuousClock.Instant {
        await connections.removeValue(forKey: node)?.close()
        let moment = ContinuousClock.now
        processes.signal(ClusterSetup.number(of: node), SIGKILL)
        try await processes.wait(ClusterSetup.number(of: node))
        return moment
    }

    /// A connection to an agent, as soon as that has found its cluster.
    func agent(_ node: String) async throws -> AgentConnection {
        if let known = connections[node] { return known }
        let connection = try await setup.connect(to: node)
        connections[node] = connection
        return connection
    }

    /// The gateways between south3 and north3; waits until they are two, or none where the way is to be direct.
    func gatewaysOnTheWay() async throws -> [String] {
        let client = try await agent("south3").client
        return try await context.eventually("a \(isRelayed ? "relayed" : "direct") way", every: .milliseconds(100)) {
            let trace = try? await client.call(.siteTrace, .with { ($0.from, $0.to) = ("south3", "north3") })
            let gateways = trace?.hops.map(\.node).filter { $0.last != "3" }
            return gateways?.count == (isRelayed ? 2 : 0) ? gateways : nil
        }
    }

    /// What all gateways that run have used of the processors.
    func gatewaySeconds() -> Double {
        processes.pids.filter { $0.key % 10 != 3 }.values.reduce(0) { sum, pid in
            var (clock, time) = (clockid_t(), timespec())
            if unsafe clock_getcpuclockid(pid, &clock) == 0 { unsafe clock_gettime(clock, &time) }
            return sum + Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
        }
    }
}
