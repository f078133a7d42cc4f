import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import TLS

/// Several agents with certificates of one authority: n1 founds a cluster, the others join it.
struct AgentCluster: Sendable {
    let run: ScenarioRun
    let agents: [AgentProcess]
    /// Between them; nil when all are on the loopback.
    let network: ScenarioNetwork?
    private(set) var isAdministrator: Bool = false

    /// The same cluster, with commands that the administrator types instead of the user.
    var admin: AgentCluster {
        var cluster = self
        cluster.isAdministrator = true
        return cluster
    }

    /// A setting for agents of which several are to vote: else that takes a minute, in which nothing happens.
    static let votesSoon = "cluster.voterAfter=5s"

    /// Starts nothing.
    ///
    /// `stateFolder` says where an agent keeps its state, when not in a folder of its own below the scenario's.
    init(
        _ run: ScenarioRun,
        count: Int,
        partitionTimeout: Duration,
        network: ScenarioNetwork? = nil,
        settings: [String] = [],
        stateFolder: (String) -> String? = { _ in nil }
    ) async throws {
        var network = network
        if network == nil, count > 1, run.setup.enablesNetwork { network = try await .make(count: count) }
        (self.run, self.network) = (run, network)
        let authority = try CertificateAuthority.create(cluster: ClusterID(rawValue: "scenario"), now: WallClock.now())
        var agents: [AgentProcess] = []
        for number in 1...count {
            var membership = AgentMembership(
                authority: authority,
                seed: agents.first.map { "\($0.host):\($0.port)" },
                founder: agents.first,
                partitionTimeout: partitionTimeout,
                place: network?.place(number)
            )
            membership.settings = settings
            let name = "n\(number)"
            agents.append(
                try AgentProcess(run, name: name, stateFolder: stateFolder(name), membership: membership)
            )
        }
        self.agents = agents
    }

    /// Takes agents as they are; the first founds the cluster.
    init(_ run: ScenarioRun, agents: [AgentProcess], network: ScenarioNetwork?) {
        (self.run, self.agents, self.network) = (run, agents, network)
    }

    /// Starts the founder, then all others at once, or the first few; returns when each is a member.
    func start(first count: Int? = nil) async throws {
        try await agents[0].start()
        try await withThrowingTaskGroup(of: Void.self) { group in
            for agent in agents.prefix(count ?? agents.count).dropFirst() {
                group.addTask {
                    try await agent.start()
                    _ = try await run.eventually("the joining of \(agent.name)") {
                        try agent.logLines().contains { $0.contains(" cluster.joined") } ? true : nil
                    }
                }
            }
            try await group.waitForAll()
        }
    }

    /// Starts the agents of a stopped cluster together, because none is ready without a quorum.
    func startAgain() async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for agent in agents { group.addTask { try await agent.start(within: .seconds(60)) } }
            try await group.waitForAll()
        }
    }

    /// Which of them an agent is, from 1, as ``ScenarioNetwork`` counts.
    func number(_ agent: AgentProcess) -> Int { (agents.firstIndex { $0 === agent } ?? 0) + 1 }

    subscript(node: String) -> AgentProcess? { agents.first { $0.name == node } }

    /// The agents other than some.
    func others(than excluded: AgentProcess...) -> [AgentProcess] {
        agents.filter { agent in !excluded.contains { $0 === agent } }
    }

    /// The agent that was elected last, by the agents' own words; it may be dead by now.
    func leader() throws -> AgentProcess? {
        try agents.compactMap { agent in
            try agent.logLines().compactMap { Self.term($0, of: "leader.elected") }.max().map { (agent, $0) }
        }.max { $0.1 < $1.1 }?.0
    }

    private static func term(_ line: Substring, of event: String) -> Int? {
        guard line.contains(" \(event) "), let range = line.firstRange(of: "term=") else { return nil }
        return Int(line[range.upperBound...].prefix { $0.isNumber })
    }

    /// Prints the last lines of each agent's log, without what only explains.
    func showLogs(lines: Int = 12) {
        for agent in agents {
            run.note("end of \(agent.folder)/agent.log:")
            for line in ((try? agent.logLines()) ?? []).filter({ !$0.contains(" debug ") }).suffix(lines) {
                run.note("  \(line)")
            }
        }
    }
}

extension AgentProcess {
    /// For commands that need no other agent.
    nonisolated var asCluster: AgentCluster { AgentCluster(run, agents: [self], network: nil) }

    /// Asks this agent as the administrator.
    nonisolated func administer<Value>(_ body: (ControlClient) async throws -> Value) async throws -> Value {
        try await connect(ClusterSetup.administrator, .admin).closing(after: body)
    }

    /// Asks this agent as the user, on a connection of its own.
    nonisolated func ask<Value>(
        connectingWithin limit: Duration = .seconds(5),
        _ body: (ControlClient) async throws -> Value
    ) async throws -> Value {
        try await connect(within: limit).closing(after: body)
    }
}

extension ControlClient {
    fileprivate func closing<Value>(after body: (ControlClient) async throws -> Value) async throws -> Value {
        do {
            let value = try await body(self)
            await close()
            return value
        } catch {
            await close()
            throw error
        }
    }
}
