import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods
import TLS

/// A scenario in ``ThreeSites``.
protocol SitesScenario: Scenario {
    /// The machines that have agents, the founder first.
    static var nodes: [String] { get }
    /// Words `section.key=value` for all of them.
    static var settings: [String] { get }
    /// The words of `integration/harness/sites up`.
    static var layout: [String] { get }
    /// Whether machines 1 and 2 of each site are gateways, or else workers.
    static var hasGateways: Bool { get }
    func tell(_ sites: ThreeSites) async throws
}

extension SitesScenario {
    static var nodes: [String] { ThreeSites.names.flatMap { site in (1...3).map { "\(site)\($0)" } } }
    static var settings: [String] { [] }
    static var hasGateways: Bool { true }
    static var layout: [String] { ["--delay", "10", "north:public", "south:nat", "west:tcp"] }

    func run(_ run: ScenarioRun) async throws {
        let sites = try await ThreeSites(
            run,
            nodes: Self.nodes,
            settings: Self.settings,
            layout: Self.layout,
            hasGateways: Self.hasGateways
        )
        do { try await tell(sites) } catch {
            sites.cluster.showLogs()
            throw error
        }
    }
}

/// North, whose gateways can be dialled; south behind NAT; west with nothing but outgoing TCP.
///
/// `integration/harness/sites` makes them, with round trips of 20 ms. Machines 1 and 2 are gateways, 3 is a worker.
struct ThreeSites: Sendable {
    static let names = ["north", "south", "west"]
    static let label = "godwit-scenario-\(getpid())"

    let run: ScenarioRun
    private(set) var cluster: AgentCluster
    private let began = ContinuousClock.now

    /// The same sites, with commands that the administrator types instead of the user.
    var admin: ThreeSites {
        var sites = self
        sites.cluster = cluster.admin
        return sites
    }

    /// Makes the network; starts no agent.
    init(_ run: ScenarioRun, nodes: [String], settings: [String], layout: [String], hasGateways: Bool) async throws {
        try await ScenarioNetwork.mustRun("integration/harness/sites", ["up", Self.label] + layout)
        let authority = try CertificateAuthority.create(cluster: ClusterID(rawValue: "scenario"), now: WallClock.now())
        var agents: [AgentProcess] = []
        for node in nodes {
            let site = String(node.dropLast())
            let subnet = "10.\((Self.names.firstIndex(of: site) ?? 0) + 1).0."
            let place = AgentPlace(namespace: "\(Self.label)-\(node)", address: subnet + node.suffix(1))
            var membership = AgentMembership(authority: authority, partitionTimeout: .seconds(15), place: place)
            membership.site = SiteID(rawValue: site)
            membership.role = hasGateways && node.last != "3" ? .gateway : .worker
            membership.settings = settings
            membership.founder = agents.first
            var newSettings: [String] = []
            if layout.contains("\(site):public"), membership.role == .gateway {
                membership.settings += ["listen.address=0.0.0.0", "cluster.advertise=\(place.address)"]
                newSettings = ["listen.secondPort=443"]
            }
            let onlyTCP = layout.contains("\(site):tcp")
            if onlyTCP, node.last == "2" { newSettings = ["cluster.proxy=\(subnet)254:3128"] }
            if site == "north" || membership.role == .worker {
                membership.seed = agents.first { $0.name.hasPrefix(site) }.map { "\($0.host):\($0.port)" }
            } else {
                membership.seed = "198.19.1.1:\(onlyTCP ? 443 : 7420)"
            }
            agents.append(try AgentProcess(run, name: node, membership: membership))
            await agents.last?.use(programs: run.programs, settings: newSettings)
        }
        (self.run, cluster) = (run, AgentCluster(run, agents: agents, network: nil))
    }

    /// Runs a command of `integration/harness/sites` on this scenario's network.
    static func network(_ verb: String, _ words: String...) async throws {
        try await ScenarioNetwork.mustRun("integration/harness/sites", [verb, label] + words)
    }

    subscript(node: String) -> AgentProcess {
        guard let agent = cluster[node] else { preconditionFailure("\(node) is not among the scenario's nodes") }
        return agent
    }

    func chapter(_ text: String) { run.note("[\(began.duration(to: .now).text)] \(text)") }

    /// Starts the gateways and then the workers, which join through them, and waits until they are one cluster.
    func start() async throws {
        try await cluster.agents[0].start(within: .seconds(60))
        for isWorker in [false, true] {
            try await withThrowingDiscardingTaskGroup { group in
                for agent in cluster.agents.dropFirst() where agent.name.hasSuffix("3") == isWorker {
                    group.addTask { try await agent.start(within: .seconds(60)) }
                }
            }
        }
        try await expectWhole()
        chapter("\(cluster.agents.count) agents are one cluster")
    }

    /// Waits until each agent has a leader, counts all nodes as active, and knows no problem.
    func expectWhole() async throws {
        try await run.eventually("a whole cluster", within: .seconds(60), every: .milliseconds(500)) {
            for (agent, view) in try await cluster.views(of: cluster.agents) {
                let active = view.members.count { $0[2] == "active" }
                guard !view.leader.isEmpty, view.problems.isEmpty, active == cluster.agents.count else {
                    throw NotYet("\(agent.name) sees \(view)")
                }
            }
        }
    }

    /// Waits until every site has a vote, and none half of them.
    func expectSpreadVoters() async throws {
        try await run.eventually("voters in all sites", within: .seconds(60), every: .milliseconds(500)) {
            let members = try await cluster.agents[0].ask { try await $0.call(.clusterVoters).members }
            let voters = members.filter { $0.role != "learner" }.map(\.node)
            for site in Self.names where 2 * voters.count(where: { $0.hasPrefix(site) }) >= voters.count {
                throw NotYet("there are \(voters)")
            }
            chapter("\(voters.joined(separator: ", ")) vote")
        }
    }

    /// Runs `godwit` until its answer has all these words; returns the answer.
    @discardableResult
    func expectAnswer(_ line: String, at node: String, has words: String...) async throws -> String {
        try await run.eventually(
            "\(words) in `godwit \(line)` at \(node)",
            within: .seconds(40),
            every: .milliseconds(500)
        ) {
            let text = try await cluster.godwit(line, asking: self[node]).text
            guard words.allSatisfy({ text.contains($0) }) else { throw NotYet(text) }
            return text
        }
    }

    /// Waits until a job runs on one of some nodes.
    func expectRunning(_ job: String, on nodes: String..., within limit: Duration = .seconds(40)) async throws {
        try await run.eventually("\(job) running on \(nodes)", within: limit, every: .milliseconds(250)) {
            let shown = try await cluster.agents[0].ask { try await $0.job(job).job }
            guard try shown.runs(), nodes.contains(shown.node) else {
                throw NotYet("it is \(shown.state) on '\(shown.node)': \(shown.message)")
            }
        }
    }

    /// Has the jobs that `submit` names begin on one worker, without binding them to it.
    @discardableResult
    func place(on node: String, _ submit: () async throws -> [String]) async throws -> [String] {
        let others = cluster.agents.map(\.name).filter { $0.last == "3" && $0 != node }
        for other in others { try await cluster.admin.done("node cordon \(other)", asking: self[node]) }
        let jobs = try await submit()
        for job in jobs { try await expectRunning(job, on: node) }
        for other in others { try await cluster.admin.done("node undrain \(other)", asking: self[node]) }
        return jobs
    }
}
