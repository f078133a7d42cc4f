import JobModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods
import SwiftProtobuf
import TLS

/// Agents in the sites of `harness/sites`: machines 1 and 2 are gateways, 3 is a worker, and north3 the founder.
final class BenchmarkSites {
    static let names = ["north", "south", "west"]

    let context: BenchmarkContext
    /// Whether only gateways reach other sites; else every node reaches every other.
    let isRelayed: Bool
    private let authority: CertificateAuthority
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
        let sites = try BenchmarkSites(context, isRelayed: isRelayed)
        defer {
            sites.processes.endAll()
            try? sites.network("down", [])
        }
        try sites.network("up", lines + (names + further).map { $0 + (isRelayed ? ":public" : ":open") })
        try sites.start("north3", "north1")
        _ = try await sites.agent("north1")
        try await body(sites)
        for connection in sites.connections.values { await connection.client.close() }
        sites.processes.endAll()
        await context.cleanUpState()
    }

    private init(_ context: BenchmarkContext, isRelayed: Bool) throws {
        (self.context, self.isRelayed) = (context, isRelayed)
        authority = try CertificateAuthority.create(cluster: ClusterID(rawValue: "bench"), now: WallClock.now())
    }

    /// Runs a command of `harness/sites` on this network.
    func network(_ verb: String, _ words: [String]) throws {
        let result = try ProcessRunner.runBlocking(
            ProgramCommand("integration/harness/sites", [verb, context.label] + words),
            timeout: .seconds(60)
        )
        guard result.isSuccess else { throw BenchmarkFailure("integration/harness/sites \(verb): \(result.complaint)") }
    }

    /// Starts agents and waits for nothing; only workers vote, so that the end of a gateway is never an election.
    func start(_ nodes: String...) throws {
        for node in nodes {
            let (site, isWorker, folder) = (
                String(node.dropLast()), node.last == "3", "\(context.folder)/state/\(node)"
            )
            let seed =
                site == "north"
                ? (isWorker ? "" : address("north3"))
                : isWorker ? address(site + "1") : isRelayed ? "198.19.1.1" : address("north1")
            try FileSystem.createFolder(folder, mode: 0o700)
            if !FileSystem.exists(folder + "/node.pem") {
                try authority.issueNode(
                    NodeID(rawValue: node),
                    site: SiteID(rawValue: site),
                    role: isWorker ? .worker : .gateway,
                    now: WallClock.now()
                ).save(to: folder + "/node.pem")
            }
            try FileSystem.writeAtomically(
                """
                identity: {bundle: \(folder)/node.pem}
                cluster: {join: [\(seed)], advertise: \(address(node)), voter: \(isWorker ? "auto" : "never"), voterAfter: 5s}
                folders: {state: \(folder)/state, runtime: \(context.runtimeFolder)/\(node)}
                cgroup: {parent: \(context.cgroupParent)}
                checkpoints: {tmpfs: \(context.memoryFolder)/\(node)}
                """,
                to: folder + "/agent.yaml"
            )
            let words = [
                "--net=/run/netns/\(context.label)-\(node)", try context.program("godwitd"), "run", "--config",
                folder + "/agent.yaml",
            ]
            try processes.start(
                number(node),
                ProgramCommand("nsenter", words, startsSession: true),
                log: context.folder + "/agent.log"
            )
        }
    }

    /// Returns when the agent is gone, with the moment of the signal.
    func kill(_ node: String) async throws -> ContinuousClock.Instant {
        await connections.removeValue(forKey: node)?.client.close()
        let moment = ContinuousClock.now
        processes.signal(number(node), SIGKILL)
        try await processes.wait(number(node))
        return moment
    }

    /// A connection to an agent, as soon as that has found its cluster.
    func agent(_ node: String) async throws -> AgentConnection {
        if let known = connections[node] { return known }
        let user = try authority.issueUser(UserID(rawValue: "bench"), right: .admin, now: WallClock.now())
        let credentials = Credentials(identity: user, agents: [AgentAddress(host: address(node), port: 7420)])
        let client = try await context.eventually("a connection to \(node)", every: .milliseconds(50)) {
            try? await ControlClient.connect(credentials, software: "godwit-bench", group: BenchmarkAgents.loops)
        }
        _ = try await context.eventually("an answer of \(node)", every: .milliseconds(50)) {
            try? await client.call(.status)
        }
        let connection = AgentConnection(context: context, client: client)
        connections[node] = connection
        return connection
    }

    /// Runs `godwit` as an administrator.
    func godwit(_ line: String) async throws {
        let identity = context.folder + "/state/bench.pem"
        if !FileSystem.exists(identity) {
            try authority.issueUser(UserID(rawValue: "bench"), right: .admin, now: WallClock.now()).save(to: identity)
        }
        try await run(
            "\(context.program("godwit")) \(line) --identity \(identity) --agent \(address("north3"))",
            on: "north3"
        )
    }

    /// Runs a line of sh(1) on a machine, and returns its output.
    @discardableResult
    func run(_ line: String, on machine: String) async throws -> String {
        let command = ProgramCommand("nsenter", ["--net=/run/netns/\(context.label)-\(machine)", "sh", "-ec", line])
        let result = try await ProcessRunner.run(command, timeout: .seconds(120))
        guard result.isSuccess else { throw BenchmarkFailure("`\(line)` on \(machine): \(result.complaint)") }
        return result.outputText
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

    /// The site's number and the machine's: south3 is 23.
    private func number(_ node: String) -> Int {
        10 * ((Self.names.firstIndex { node.hasPrefix($0) } ?? 0) + 1) + (Int(node.suffix(1)) ?? 0)
    }

    private func address(_ node: String) -> String { "10.\(number(node) / 10).0.\(number(node) % 10)" }
}
