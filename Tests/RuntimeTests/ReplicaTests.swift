import JobModel
import ClusterState
import Dispatch
import Raft
import Storage
import Synchronization
import Testing
import Waiting

@testable import AgentTestSupport
@testable import Replication
@testable import Telemetry

/// The only way to change the state: durable first, visible afterwards, never half.
@Suite(.timeLimit(.minutes(5)))
struct ReplicaTests {
    private static let start = Timestamp(seconds: 1_700_000_000)

    private static func submission(_ number: Int) -> Command {
        .job(
            .submit(
                Submission(
                    id: JobID(rawValue: "job\(number)aaaaaaaa"),
                    specification: Bench.specification("job-\(number)"),
                    submitter: Bench.user,
                    time: start
                )
            )
        )
    }

    private static func replica(
        _ store: any StateStoring,
        snapshotInterval: Int = 2000
    ) async throws -> Replica {
        try await Replica(
            store: store,
            metrics: AgentMetrics(registry: MetricsRegistry()),
            logger: Bench().logger,
            snapshotInterval: snapshotInterval
        )
    }

    @Test func `A snapshot that no node would accept is reported until a smaller one replaces it`() async throws {
        var raft = RaftConfiguration()
        raft.snapshotByteLimit = 3000
        let bench = Bench()
        let replica = try await Replica(
            store: InMemoryStateStore(),
            raft: raft,
            metrics: AgentMetrics(registry: MetricsRegistry()),
            logger: bench.logger
        )
        for number in 1...200 { try await replica.propose(Self.submission(number)) }
        await replica.saveSnapshot()
        #expect(await replica.snapshotProblem?.contains("cannot catch up") == true)
        #expect(bench.log.text.contains("state.snapshot.oversized"))
        for job in await replica.state.jobs {
            try await replica.propose(.job(.requestCancel(job: job.id, grace: .zero, by: Bench.user, time: Self.start)))
        }
        try await replica.propose(.job(.prune(time: Self.start + .seconds(30 * 86400))))
        await replica.replaceOversizedSnapshot()
        #expect(await replica.snapshotProblem == nil)
    }

    @Test func `The log is written while a large entry is being applied`() async throws {
        let store = InMemoryStateStore()
        let replica = try await Self.replica(store)
        func waitForCommit(after index: UInt64) async throws -> UInt64 {
            while await replica.status.committed <= index {
                try await Task.sleep(for: .milliseconds(1))  // polls: the commit index
            }
            return await replica.status.committed
        }
        let gate = DispatchSemaphore(value: 0)
        await withCheckedContinuation { (blocked: CheckedContinuation<Void, Never>) in
            Task {
                await replica.applyExecutor.run {
                    blocked.resume()
                    gate.wait()
                }
            }
        }
        var index = await replica.status.committed
        let large = Task { try await replica.propose((1...200).map(Self.submission)) }
        index = try await waitForCommit(after: index)
        let small = Task { try await replica.propose(Self.submission(201)) }
        _ = try await waitForCommit(after: index)
        #expect(await replica.state.jobCount == 0)
        gate.signal()
        _ = try await (large.value, small.value)
        #expect(await replica.state.jobCount == 201)
        #expect(try await Self.replica(store).state == replica.state)
    }

    @Test func unwrittenChangeIsNeitherAcknowledgedNorVisible() async throws {
        let store = InMemoryStateStore()
        let replica = try await Self.replica(store)
        try await replica.propose(Self.submission(1))
        let before = await replica.state
        try await store.failNextWrite(of: replica)
        await #expect(throws: StorageError.self) { try await replica.propose(Self.submission(2)) }
        #expect(await replica.state == before)
        // The next one takes the place of the one that was not kept.
        try await replica.propose(Self.submission(3))
        #expect(await replica.state.jobs.map(\.specification.name) == ["job-1", "job-3"])
        #expect(try await Self.replica(store).state == replica.state)
    }

    @Test func everyProposerOfAFailedWriteHearsOfIt() async throws {
        let store = InMemoryStateStore()
        let replica = try await Self.replica(store)
        store.fail(with: (1...100).map { _ in StorageError(.failed, "the disk is broken") })
        let failures = await withTaskGroup(of: Bool.self) { group in
            for number in 1...20 {
                group.addTask {
                    do {
                        try await replica.propose(Self.submission(number))
                        return false
                    } catch {
                        return true
                    }
                }
            }
            return await group.reduce(0) { $0 + ($1 ? 1 : 0) }
        }
        #expect(failures == 20)
        #expect(await replica.state.jobCount == 0)
    }

    @Test func aRefusedCommandLeavesNoTrace() async throws {
        let store = InMemoryStateStore()
        let replica = try await Self.replica(store)
        let outcomes = try await replica.propose([Self.submission(1), Self.submission(1), Self.submission(2)])
        #expect(outcomes.map { $0.refusal == nil } == [true, false, true])
        #expect(await replica.state.jobCount == 2)
        #expect(try await Self.replica(store).state == replica.state)
    }

    @Test func proposalsThatComeAtOnceAreAllDoneInOneOrder() async throws {
        let store = InMemoryStateStore()
        let replica = try await Self.replica(store)
        await withTaskGroup(of: Void.self) { group in
            for number in 1...200 { group.addTask { _ = try? await replica.propose(Self.submission(number)) } }
        }
        #expect(await replica.state.jobCount == 200)
        let stored = try await store.load()
        // One for the beginning of the term.
        #expect(stored.entries.map(\.index) == (1...201).map(UInt64.init))
        #expect(try await store.statistics().batchCount <= 200)
        #expect(try await Self.replica(store).state == replica.state)
    }

    @Test func aSnapshotReplacesTheLogAndAFailedOneCostsNothing() async throws {
        let store = InMemoryStateStore()
        let replica = try await Self.replica(store, snapshotInterval: 10)
        for number in 1...25 {
            try await replica.propose(Self.submission(number))
            await replica.snapshotTask?.value
        }
        let stored = try await store.load()
        let last = try #require(stored.snapshot?.index)
        #expect(last >= 10)
        #expect(stored.entries.map(\.index) == Array(last + 1..<27))
        try await store.failNextWrite(of: replica)
        await replica.saveSnapshot()
        #expect(try await store.load() == stored)
        await replica.saveSnapshot()
        #expect(try await store.load().entries.isEmpty)
        let next = try await Self.replica(store)
        #expect(await next.state == replica.state)
        try await next.propose(Self.submission(26))
        #expect(await next.state.jobCount == 26)
        #expect(try await Self.replica(store).state == next.state)
    }

    @Test func aLargeStateIsSavedWhenTheLogHasGrownByAsMuch() async throws {
        let store = InMemoryStateStore()
        let replica = try await Self.replica(store, snapshotInterval: 10)
        var saved: [UInt64] = []
        for number in 1...300 {
            try await replica.propose(Self.submission(number))
            await replica.snapshotTask?.value
            let index = try await store.load().snapshot?.index ?? 0
            if index > 0, index != saved.last { saved.append(index) }
        }
        #expect(saved.first.map { $0 < 15 } == true)
        #expect((3...10).contains(saved.count), "at every tenth entry it would be thirty times: \(saved)")
        // A restart counts what the log has grown by since.
        let next = try await Self.replica(store, snapshotInterval: 10)
        #expect(await next.state == replica.state)
    }

    @Test func `A state that is large without any job does not hold up the log for its snapshot`() async throws {
        let (store, gate) = (InMemoryStateStore(), Gate())
        let replica = try await Self.replica(HeldStateStore(store, snapshotGate: gate), snapshotInterval: 2)
        func revocation(_ number: Int) -> Command {
            let subject = Revocation.Subject.identity("spiffe://flock/user/u\(number)")
            return .trust(.revoke(Revocation(subject, by: Bench.user, time: Self.start, reason: nil)))
        }
        try await replica.propose((1...1500).map(revocation))
        #expect(try await replica.propose(revocation(0)).refusal == nil)
        #expect(try await store.load().snapshot?.index == 0)
        gate.open()
        await replica.snapshotTask?.value
        // What came meanwhile stays in the log.
        #expect(try await store.load().entries.count == 1)
        #expect(await replica.state.revocations.count == 1501)
        #expect(try await Self.replica(store).state == replica.state)
    }

    @Test func decisionsGoOnBeingNumberedAfterARestart() async throws {
        let store = InMemoryStateStore()
        try await Self.replica(store).propose(Self.submission(1))
        let replica = try await Self.replica(store)
        try await replica.propose(Self.submission(2))
        let decisions = try await replica.decisions(of: nil, limit: 100)
        #expect(decisions.map(\.sequence) == [1, 2])
    }

    @Test func listenerIsCalledBeforeTheProposerResumes() async throws {
        let replica = try await Self.replica(InMemoryStateStore())
        let heard = Mutex<[JobID]>([])
        await replica.setChangeListener { jobs in heard.withLock { $0 += jobs } }
        try await replica.propose(Self.submission(1))
        #expect(heard.withLock { $0 } == [JobID(rawValue: "job1aaaaaaaa")])
    }

    @Test func waitReturnsTheFirstMatchingStateOrNil() async throws {
        let replica = try await Self.replica(InMemoryStateStore())
        let missing = try await replica.wait(within: .milliseconds(2), every: .milliseconds(1)) { $0.jobCount == 1 }
        #expect(missing == nil)
        let found = try await replica.wait(within: .seconds(60)) { state in
            if state.jobCount == 0 { try await replica.propose(Self.submission(1)) }
            return state.jobCount == 1
        }
        #expect(found?.jobCount == 1)
    }

    @Test func aStateOfANewerFormatIsRefused() async throws {
        let snapshot = StoredSnapshot(index: 1, term: Term(rawValue: 1), state: Array(#"{"formatVersion":99}"#.utf8))
        let store = InMemoryStateStore(StoredState(snapshot: snapshot))
        await #expect { try await Self.replica(store) } throws: { "\($0)".contains("format 99") }
    }
}
