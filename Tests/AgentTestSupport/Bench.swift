import Checkpointing
import JobModel
import ClusterState
import Logging
import QoS
import Raft
import Storage
import Synchronization
import Testing

@testable import Jobs
@testable import Replication
@testable import SubsystemCore
@testable import Telemetry

/// One node under test: the real controller, placement and replica between twins of disk, containers and checkpoints.
///
/// Nothing happens by itself but what follows from changes: time stands still until `advance`, and a pass over samples,
/// the policy and what is due runs when the test calls it.
final class Bench: Sendable {
    static let node = NodeID(rawValue: "knot")
    static let user = UserID(rawValue: "ada")

    let time = VirtualTime()
    let store: InMemoryStateStore
    /// The same store as the agent sees it: its writes can be held.
    let disk: HeldStateStore
    let host: SimulatedContainerHost
    let images = InMemoryCheckpointStore()
    let registry = MetricsRegistry()
    let metrics: AgentMetrics
    let settings: NodeControllerSettings
    private let agent = Mutex<RunningAgent?>(nil)
    private let lastJob = Mutex(0)

    /// An agent in between its start and its end.
    private struct RunningAgent {
        let replica: Replica
        let controller: NodeController
        let hub: ChangeHub
        let leader: LeaderLoop
        let run: Task<Void, Never>
    }

    /// `change` sets what a node has or how it behaves.
    init(_ change: (inout NodeControllerSettings) -> Void = { _ in }) {
        var settings = NodeControllerSettings(capacity: 2, memory: .gibibytes(4))
        // The first tick comes with the start, every other one from the test.
        settings.period = .seconds(3600)
        settings.controlPeriod = .zero
        settings.recordPeriod = .zero
        settings.writeRetry = .constant(.milliseconds(1))
        settings.stopRetry = .milliseconds(1)
        settings.checkpointLimits.thawBackoff = .milliseconds(1)
        change(&settings)
        self.settings = settings
        store = InMemoryStateStore()
        disk = HeldStateStore(store)
        host = SimulatedContainerHost(clock: time)
        metrics = AgentMetrics(registry: registry)
    }

    /// A bench whose agent runs.
    static func started(_ change: (inout NodeControllerSettings) -> Void = { _ in }) async throws -> Bench {
        let bench = Bench(change)
        try await bench.start()
        return bench
    }

    var replica: Replica { current.replica }
    var controller: NodeController { current.controller }
    var hub: ChangeHub { current.hub }

    private var current: RunningAgent {
        guard let agent = agent.withLock({ $0 }) else { preconditionFailure("no agent runs on this bench") }
        return agent
    }

    // MARK: The agent's life

    /// What the agent logged, one line for each message.
    let log = CapturedLog()

    var logger: Logger {
        let log = log
        return Logger(label: "test") { _ in log }
    }

    /// Starts an agent on what store and host hold, as a restart does; `meanwhile` is what others change before its
    /// controller runs, `link` brings what the sources of moves have.
    func start(
        meanwhile: [Command] = [],
        link: any MigrationLink = NoMigrationLink(),
        host otherHost: (any ContainerHost)? = nil,
        hooks: [any JobHook]? = nil,
        replicaClock: @escaping @Sendable () -> ContinuousClock.Instant = { .now },
        unsealed: @escaping @Sendable (JobRecord) async throws -> JobSpecification = { $0.specification }
    ) async throws {
        // However long a test holds the disk, the node goes on leading.
        var raft = RaftConfiguration()
        raft.persistTimeout = .seconds(3600)
        let replica = try await Replica(store: disk, raft: raft, metrics: metrics, logger: logger, clock: replicaClock)
        let hub = ChangeHub()
        await replica.setChangeListener { jobs in hub.publish(jobs) }
        let time = time
        let controller = NodeController(
            node: Self.node,
            replica: replica,
            host: otherHost ?? host,
            checkpointStore: images,
            qos: QoSConfiguration(),
            hub: hub,
            metrics: metrics,
            settings: settings,
            decryptedSpecification: unsealed,
            link: link,
            hooks: hooks,
            logger: logger,
            now: { time.now },
            monotonicNow: { time.steady }
        )
        if await replica.state.node(Self.node) == nil { try await register(with: replica) }
        let leader = LeaderLoop(
            [PlacementController(controller: controller)],
            leadership: Leadership(
                node: Self.node,
                replica: replica,
                fencing: FencingConfiguration(),
                logger: logger,
                now: { time.now }
            ),
            replica: replica,
            hub: hub,
            logger: logger
        )
        try await controller.adoptContainers()
        if !meanwhile.isEmpty { try await replica.propose(meanwhile) }
        let run = Task(name: "bench.run") {
            async let leading: Void? = try? leader.run()
            await controller.run()
            await leading
        }
        agent.withLock {
            $0 = RunningAgent(replica: replica, controller: controller, hub: hub, leader: leader, run: run)
        }
        // The pass that comes with the start must not fall among those of the test.
        try await Self.wait { await controller.lastControlPass != nil }
    }

    private func register(with replica: Replica) async throws {
        var registration = NodeRegistration(
            node: Self.node,
            member: replica.member.rawValue,
            site: SiteID(rawValue: "coast"),
            address: "knot:7420",
            vcpus: settings.capacity,
            memory: settings.memory,
            deviceCount: settings.devices.count,
            takesJobs: settings.startsContainers,
            network: settings.network,
            labels: [NodeRecord.label(containerLimit: settings.containerLimit)]
                + LinuxCapability.labels(allowing: settings.allowedCapabilities)
                + (settings.disk.map { [NodeRecord.label(disk: $0)] } ?? []),
            speaks: ClusterState.newestVersion,
            time: time.now
        )
        registration.gpus = settings.gpus
        if let refusal = try await replica.propose(.node(.registerNode(registration))).refusal { throw refusal }
    }

    /// Ends the agent as a stop of the service does; containers go on.
    func stop() async {
        guard
            let ending = agent.withLock({ agent in
                defer { agent = nil }
                return agent
            })
        else { return }
        ending.run.cancel()
        await ending.run.value
    }

    func restart() async throws {
        await stop()
        try await start()
    }

    /// Writes history that an agent before left, while none runs.
    func write(_ commands: [Command]) async throws {
        let replica = try await Replica(store: store, metrics: metrics, logger: logger)
        for outcome in try await replica.propose(commands) {
            if let refusal = outcome.refusal { throw refusal }
        }
    }

    // MARK: Jobs

    static func specification(
        _ name: String = "job",
        _ change: (inout JobSpecification) -> Void = { _ in }
    ) -> JobSpecification {
        var specification = JobSpecification(name: name, kind: .batch, image: .rootFolder(path: "/r"))
        specification.command = ["work"]
        change(&specification)
        return specification
    }

    /// An iterative job of `count` iterations.
    static func iterative(_ name: String = "job", count: Int) -> JobSpecification {
        specification(name) { specification in
            specification.kind = .iterative
            specification.objective = .iterations(
                count: count,
                expected: .seconds(10),
                startOverhead: .seconds(1),
                deadline: .seconds(3600)
            )
        }
    }

    func newID() -> JobID {
        let number = lastJob.withLock { number in
            number += 1
            return number
        }
        return JobID(rawValue: "job\(number)aaaaaaaa")
    }

    /// Submits a job and returns its identity.
    @discardableResult
    func submit(_ specification: JobSpecification = specification()) async throws -> JobID {
        let id = newID()
        try await propose(submission(id, specification))
        return id
    }

    func submission(_ id: JobID, _ specification: JobSpecification = specification()) -> Command {
        .job(.submit(Submission(id: id, specification: specification, submitter: Self.user, time: time.now)))
    }

    /// Submits a job and waits until it runs.
    func running(_ specification: JobSpecification = specification()) async throws -> JobID {
        let id = try await submit(specification)
        try await until(id, "it runs") { $0.state == .running }
        return id
    }

    @discardableResult
    func propose(_ command: Command) async throws -> Acceptance {
        switch try await replica.propose(command) {
        case .accepted(let acceptance): return acceptance
        case .refused(let refusal): throw refusal
        }
    }

    /// The container of an incarnation.
    func key(_ job: JobID, _ incarnation: UInt32 = 1) -> ContainerKey {
        ContainerKey(job: job, incarnation: Incarnation(rawValue: incarnation))
    }

    func job(_ id: JobID) async throws -> JobRecord {
        try #require(await replica.state.job(id), "job \(id) is forgotten")
    }

    /// Waits until a job's record is as expected; the test's own time limit ends a wait in vain.
    @discardableResult
    func until(_ id: JobID, _ what: String, _ isTrue: (JobRecord) -> Bool) async throws -> JobRecord {
        let subscription = hub.subscribe()
        defer { subscription.end() }
        if let record = await replica.state.job(id), isTrue(record) { return record }
        for await _ in subscription.changes {
            if let record = await replica.state.job(id), isTrue(record) { return record }
        }
        throw SimulatedContainerHost.PlantedFailure(description: "never came true: \(what)")
    }

    /// Waits for what no change announces; the test's own time limit ends a wait in vain.
    static func wait(until isTrue: () async throws -> Bool) async throws {
        while try await !isTrue() {
            try Task.checkCancellation()
            await Task.yield()
        }
    }

    /// Waits until nothing is being done any more.
    func quiet() async {
        while await !controller.isQuiet, !Task.isCancelled { await Task.yield() }
    }

    /// Waits until a job's container is known to be gone and nothing is being done for it.
    func gone(_ id: JobID) async {
        while await controller.isBusy(with: id), !Task.isCancelled { await Task.yield() }
    }

    /// Waits until the room that was kept for a job is free again, which the next pass sees to at the latest.
    func released(_ id: JobID) async {
        while await controller.runners[id]?.claim != nil, !Task.isCancelled {
            await controller.tick()
            await Task.yield()
        }
    }

    /// Moves time second by second, with a pass after each, and waits for what the pass writes.
    func advance(_ seconds: Int) async {
        for _ in 0..<seconds {
            time.advance(.seconds(1))
            await current.leader.runAllControllers()
            await controller.tick()
            await controller.writer.drain()
        }
    }

    /// What was decided for a job, as the agent shows it, or as the disk has it while none runs.
    func decisions(of id: JobID) async throws -> [NumberedDecision] {
        if let running = agent.withLock({ $0 }) {
            return try await running.replica.decisions(of: id, limit: 1000)
        }
        return try await store.decisions(of: id, after: 0, limit: 1000)
    }

    /// The sentences of what was decided for a job.
    func sentences(_ id: JobID, _ kind: Decision.Kind? = nil) async throws -> [String] {
        try await decisions(of: id)
            .filter { kind == nil || $0.decision.kind == kind }.map(\.decision.sentence)
    }

    /// Waits until a decision of a kind was made for a job.
    func untilTold(_ id: JobID, _ kind: Decision.Kind) async throws {
        try await Self.wait { try await !sentences(id, kind).isEmpty }
    }

    /// Waits until no job holds anything of the node, which is a moment after its container has gone.
    func unclaimed() async throws {
        try await Self.wait { await controller.claims.isEmpty }
    }

    /// Takes a checkpoint that lets the job run on, and waits for it.
    func checkpoint(_ id: JobID, stops: Bool = false) async throws {
        let before = try await job(id).checkpoints.lastGeneration
        try await propose(.checkpoint(.requestCheckpoint(job: id, stops: stops, by: Self.user, time: time.now)))
        try await until(id, "a checkpoint is there") { record in
            record.checkpoints.catalog.contains { $0.generation > before && $0.state == .complete }
                && record.state == (stops ? .suspended : .running)
        }
        await quiet()
    }
}

/// Keeps every line that is logged, as the agent's own handler would write it.
final class CapturedLog: LogHandler {
    private let lines = Mutex<[String]>([])
    private let format = StructuredLogHandler(label: "test", level: .trace, format: .text) { "now" }

    var text: String { lines.withLock { $0.joined() } }

    var metadata: Logger.Metadata {
        get { [:] }
        set {}
    }
    var logLevel: Logger.Level {
        get { .trace }
        set {}
    }
    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { nil }
        set {}
    }

    func log(event: LogEvent) {
        let fields = (event.metadata ?? [:]).sorted { $0.key < $1.key }
        let line = format.textLine(level: event.level, message: event.message.description, fields: fields)
        lines.withLock { $0.append(line) }
    }
}

extension Bench {
    static func deadline(_ name: String, cpuTime: Int, within frame: Int) -> JobSpecification {
        Bench.specification(name) { specification in
            specification.resources.cpus = 2
            specification.objective = .cpuTime(amount: .seconds(cpuTime), frame: .seconds(frame))
        }
    }
}

extension InMemoryStateStore {
    /// Lets the next write of a replica fail for want of space; not that of its history, which comes by the clock.
    func failNextWrite(of replica: Replica) async throws {
        _ = try await replica.decisions(of: nil, limit: 1)
        fail(with: [StorageError(.full, "no space left on the disk")])
    }
}

extension NodeController {
    /// Whether a job has a container here, something is being done for it, or its end is not counted yet.
    func isBusy(with job: JobID) async -> Bool {
        let hasEnded = await newestState.job(job)?.state.isFinal == true
        guard let runner = runners[job] else { return false }
        return runner.container != nil || runner.operation != nil || (hasEnded && runner.runtimeStatus != nil)
    }

    /// Whether no operation and no write is under way.
    var isQuiet: Bool { !writer.isWriting && runners.values.allSatisfy { $0.operation == nil } }

    var jobsWithClaims: [JobID] { runners.values.filter { $0.claim != nil }.map(\.job) }
}
