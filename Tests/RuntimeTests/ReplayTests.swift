import ClusterState
import JobModel
import Raft
import Storage
import Synchronization
import Testing

@testable import AgentTestSupport
@testable import Replication
@testable import Telemetry

/// What a restart costs: the length of the log, its decoding, and the history that it produces.
@Suite(.timeLimit(.minutes(5)))
struct ReplayTests {
    private let bench = Bench()

    private static func snapshot(at index: LogIndex, byteCount: Int) -> Raft.Snapshot {
        let metadata = SnapshotMetadata(index: index, term: Term(rawValue: 1), membership: Raft.Membership())
        return Raft.Snapshot(metadata: metadata, data: [UInt8](repeating: 0, count: byteCount))
    }

    private static func entry(_ bytes: [UInt8], at index: LogIndex = 1) -> Raft.Entry {
        Raft.Entry(term: Term(rawValue: 1), index: index, payload: .proposal(bytes))
    }

    private func replica(
        _ store: InMemoryStateStore,
        summary: @escaping @Sendable (JobRecord) -> [UInt8] = { _ in [] }
    ) async throws -> Replica {
        let metrics = AgentMetrics(registry: MetricsRegistry())
        return try await Replica(store: store, metrics: metrics, logger: bench.logger, summary: summary)
    }

    private func submission(_ number: Int) -> Command {
        bench.submission(JobID(rawValue: "job\(number)x"), Bench.specification("job-\(number)"))
    }

    /// Submits and cancels three jobs, archives two of them, and returns the decisions once they are stored.
    private func archiveTwoJobs(in store: InMemoryStateStore) async throws -> [NumberedDecision] {
        let replica = try await self.replica(store)
        var limits = StateLimits()
        limits.endedJobs = 1
        try await replica.propose([.job(.configure(limits))] + (1...3).map(submission))
        for job in await replica.state.jobs {
            let now = bench.time.now
            try await replica.propose(.job(.requestCancel(job: job.id, grace: .zero, by: Bench.user, time: now)))
        }
        try await replica.propose(.job(.archive))
        let decisions = try await replica.decisions(of: nil, limit: 100)
        try #require(await replica.state.lastArchived == 2)
        await replica.close()
        return decisions
    }

    @Test func `A replay does not write stored history again`() async throws {
        let store = InMemoryStateStore()
        var decisions = try await archiveTwoJobs(in: store)
        decisions[0].decision.sentence = "This was stored."
        try await store.commit(StateBatch(decisions: decisions))
        let encodedCount = Mutex(0)
        let restarted = try await replica(store) { _ in
            encodedCount.withLock { $0 += 1 }
            return []
        }
        #expect(try await restarted.decisions(of: nil, limit: 100) == decisions)
        #expect(encodedCount.withLock { $0 } == 0)
    }

    @Test func `A replay writes the history that a crash has lost`() async throws {
        let store = InMemoryStateStore()
        let decisions = try await archiveTwoJobs(in: store)
        let crashed = InMemoryStateStore(try await store.load())
        try await crashed.commit(StateBatch(decisions: Array(decisions.prefix(2))))
        let restarted = try await replica(crashed)
        #expect(try await restarted.decisions(of: nil, limit: 100) == decisions)
        #expect(try await restarted.archiveGaps().isEmpty)
    }

    @Test func `A write of the log carries only part of a long history`() async throws {
        let decision = try #require(try await archiveTwoJobs(in: InMemoryStateStore()).first).decision
        let store = InMemoryStateStore()
        let history = ReplicaHistory(store: store, logger: bench.logger)
        var decisions = (1...2500).map { NumberedDecision(sequence: UInt64($0), decision: decision) }
        decisions[2499].decision.job = JobID(rawValue: "other")
        history.add(StateBatch(decisions: decisions, purgedJobs: [decision.job]))
        let taken = history.takeBatch()
        #expect(taken.decisions.count == 1000)
        #expect(taken.purgedJobs.isEmpty)
        history.finishWrite(taken, isWritten: false)
        try await history.write()
        #expect(try await store.decisions(of: nil, after: 0, limit: 5000).map(\.sequence) == [2500])
    }

    @Test func `A long batch is applied in order, up to an unreadable entry`() async throws {
        var entries = try (1...1000).map { number in
            let logged = LoggedCommand(proposer: RaftMemberID(rawValue: 1), number: 0, command: submission(number))
            return Self.entry(try logged.encoded(), at: LogIndex(number))
        }
        entries[900] = Self.entry([0], at: 901)
        let builder = await HistoryBuilder(store: InMemoryStateStore(), replayingThrough: 0) { _ in [] }
        var state = ClusterState()
        let results = AppliedEntries(entries, to: &state, historyBuilder: builder)
        #expect(results.applied.map(\.entry.index) == Array(1...900))
        #expect(results.failure?.hasPrefix("Entry 901 ") == true)
        #expect(state.jobCount == 900)
    }

    @Test func `Entries that are applied while a snapshot is written count towards the next`() async throws {
        let gate = Gate()
        let replica = try await Replica(
            store: HeldStateStore(InMemoryStateStore(), snapshotGate: gate),
            metrics: AgentMetrics(registry: MetricsRegistry()),
            logger: bench.logger
        )
        try await replica.propose(submission(1))
        await replica.takeSnapshot()
        let before = await replica.snapshotSchedule.byteCount.since
        try await replica.propose(submission(2))
        let after = await replica.snapshotSchedule.byteCount.since
        gate.open()
        await replica.snapshotTask?.value
        #expect(await replica.snapshotSchedule.byteCount.since == after - before)
    }

    @Test func `The log of a large state grows by at most 320 bytes for each job`() {
        var schedule = SnapshotSchedule(interval: 1, after: Self.snapshot(at: 0, byteCount: 1))
        schedule.noteApplied(Self.entry([UInt8](repeating: 0, count: 320_000)))
        for member in UInt64(1)...500 { #expect(schedule.isDue(at: 1, compressedJobCount: 1000, member: member)) }
    }
}
