import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods

/// Up to three workers at one site, with the cluster network, and connections to the first.
struct BenchmarkCluster: JobDriver {
    private static let nodes = [ClusterSetup.founder, "north2", "north1"]

    let setup: ClusterSetup
    let client: ControlClient
    let administrator: ControlClient
    /// From the start of the first agent until it answered.
    let startTime: Duration
    private var pids: [Int32]

    /// The process of the first agent.
    var pid: Int32 { pids[0] }

    /// Returns when all nodes are alive, and, if they are three, vote.
    ///
    /// Settings are words `section.key=value`. `processors` confines the agents and their containers to so many.
    static func start(
        _ context: BenchmarkContext,
        nodeCount: Int = 1,
        settings: [String] = [],
        processors: Int? = nil
    ) async throws -> BenchmarkCluster {
        let setup = try await ClusterSetup(context, layout: ["north:open"])
        func start(_ node: String) async throws -> Int32 {
            var command = try await setup.prepare(node, settings: settings)
            if let processors {
                command.arguments = ["-c", "0-\(processors - 1)", command.program] + command.arguments
                command.program = "taskset"
            }
            let log = try OwnedDescriptor(opening: context.agentLog, O_WRONLY | O_CREAT | O_APPEND, mode: 0o600)
            return try ProcessRunner.spawn(command, standardOutput: log.rawValue, standardError: log.rawValue)
        }
        let pid = try await start(nodes[0])
        let began = ContinuousClock.now
        let first = try await setup.connect(to: nodes[0])
        var cluster = BenchmarkCluster(
            setup: setup,
            client: first.client,
            administrator: first.administrator,
            startTime: began.duration(to: .now),
            pids: [pid]
        )
        try await cluster.prepareForJobs()
        for node in nodes[1..<nodeCount] { cluster.pids.append(try await start(node)) }
        _ = try await context.eventually("\(nodeCount) nodes", within: .seconds(120), every: .milliseconds(250)) {
            let alive = try await first.administrator.call(.nodeList).nodes.count { $0.state == "alive" }
            let voters = try await first.administrator.call(.status).voters.count
            return alive == nodeCount && (nodeCount < 3 || voters == 3) ? true : nil
        }
        return cluster
    }

    /// Ends the agents, and fails if one had ended before; the clean-up ends the containers that still run.
    func stop() async throws {
        await close()
        for pid in pids { kill(pid, SIGKILL) }
        for pid in pids {
            let exit = try ProcessControl.waitForChild(pid)
            guard exit == .signalled(number: SIGKILL, hasDumpedCore: false) else {
                throw BenchmarkFailure("an agent has ended: \(exit)")
            }
        }
    }

    /// `godwit` as the user.
    func godwit(_ words: String...) throws -> ProgramCommand {
        let options = ["--identity", setup.userIdentity, "--agent", ClusterSetup.address(of: Self.nodes[0])]
        return ProgramCommand(try context.program("godwit"), words + options)
    }

    /// The cgroup of a job's first container.
    func cgroup(of job: String) throws -> Cgroup {
        try CgroupSlice(in: try CgroupHierarchy.detect(), path: context.cgroupParent).cgroup("\(job)-1")
    }

    /// The sum of a metric without labels over all agents.
    func sum(of metric: String) async throws -> Double {
        var sum = 0.0
        for node in Self.nodes.prefix(pids.count) {
            let text = try await context.run("curl -fsS --noproxy '*' http://127.0.0.1:7421/metrics", on: node)
            let line = text.split(whereSeparator: \.isNewline).first { $0.hasPrefix(metric + " ") }
            sum += line.flatMap { Double($0.dropFirst(metric.utf8.count + 1)) } ?? 0
        }
        return sum
    }

    /// Containers for plain runc that run the benchmark's program, not yet started.
    ///
    /// They copy the bundle of an administrator's job: runc alone provides neither an address nor mapped layers.
    func plainContainers(_ words: [String], count: Int = 1) async throws -> [PlainContainer] {
        let owner = AgentConnection(setup: setup, client: administrator, administrator: administrator)
        try await owner.uploadImage()
        let model = try await owner.submit("model", ["wait"])
        let folder = setup.folder(of: try await waitForStart(of: model).node) + "/state/containers/\(model)-1"
        let root = try await context.makeRoot()
        let containers = try (0..<count).map {
            try PlainContainer(copying: folder, of: context, image: root, words: words, id: "plain-\($0)")
        }
        try await owner.cancel(model)
        return containers
    }
}
