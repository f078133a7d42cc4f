import JobModel
import ClusterState
import Logging
import Replication

/// Writes what a node observes to the replicated log, so that resizing a container never waits for a commit.
///
/// CPU allocations and CPU time (ledger) readings wait in a backlog, which one task at a time writes in order. A failed
/// write stays at the front and is retried at the next flush.
@NodeActor final class StateWriter {
    private struct Entry {
        var job: JobID
        var time: Timestamp
        var change: AllocationChange?
        var reading: LedgerReading?
    }

    private static let sampleLimit = 100_000
    /// The maximum number of entries in one write.
    private static let batchLimit = 2000

    private let replica: Replica
    private let batcher: ProposalBatcher
    private let retry: Backoff
    private let backlogLimit: Int
    private let logger: Logger

    private var backlog: [Entry] = []
    private var samples: [JobSample] = []
    /// The write in progress, and the jobs whose entries it contains.
    private var write: (task: Task<Void, Never>, jobs: Set<JobID>)?
    private var isFlushWanted = false
    /// Reports that wait for the write in progress, and then take their job's entries from the backlog.
    private var reports: [(job: JobID, continuation: CheckedContinuation<[Command], Never>)] = []
    /// Why the last write failed on this node's disk; nil if the last write succeeded.
    private(set) var problem: String?
    /// Whether the last write failed, for any reason.
    private(set) var isFailing = false

    nonisolated init(
        replica: Replica,
        retry: Backoff,
        backlogLimit: Int = 10_000,
        logger: Logger
    ) {
        self.replica = replica
        batcher = ProposalBatcher(replica: replica)
        self.retry = retry
        self.backlogLimit = backlogLimit
        self.logger = logger
    }

    var hasBacklog: Bool { !backlog.isEmpty }
    var isWriting: Bool { write != nil }
    var unwrittenSamples: [JobSample] { samples }

    // MARK: The backlog

    func add(_ changes: [AllocationChange], at time: Timestamp) {
        backlog += changes.map { Entry(job: $0.job, time: time, change: $0) }
        trim()
    }

    func add(_ readings: [LedgerReading], at time: Timestamp) {
        backlog += readings.map { Entry(job: $0.job, time: time, reading: $0) }
        trim()
    }

    func add(_ sample: JobSample) {
        samples.append(sample)
        samples.removeFirst(max(0, samples.count - Self.sampleLimit))
    }

    /// Drops the oldest entries of a full backlog: first measurements, which later passes repeat, then decisions.
    private func trim() {
        var excess = backlog.count - backlogLimit
        guard excess > 0 else { return }
        backlog = backlog.filter { entry in
            guard excess > 0, entry.change?.decision == nil else { return true }
            excess -= 1
            return false
        }
        guard excess > 0 else { return }
        backlog.removeFirst(excess)
        logger.warning("state.backlog.full", metadata: ["droppedDecisions": "\(excess)"])
    }

    /// Starts writing the backlog and the samples, either now or as soon as the write in progress has ended.
    func flush() {
        isFlushWanted = write != nil
        guard write == nil, !backlog.isEmpty || !samples.isEmpty else { return }
        let entries = Array(backlog.prefix(Self.batchLimit))
        let points = exchange(&samples, with: [])
        backlog.removeFirst(entries.count)
        isFlushWanted = !backlog.isEmpty
        // Detached, so that the write is not attributed to a user whose request happened to start it.
        let task = Task.detached(name: "node.write") { await self.write(entries, points) }
        write = (task, Set(entries.map(\.job)))
    }

    /// Flushes, and waits for that write to succeed or fail.
    func flushAndWait() async {
        flush()
        if isFlushWanted { await write?.task.value }
        await write?.task.value
    }

    /// Waits until no write is under way.
    func drain() async { while let write { await write.task.value } }

    private func write(_ entries: [Entry], _ points: [JobSample]) async {
        do {
            try await replica.propose(Self.commands(entries), samples: points)
            recordSuccess()
        } catch {
            // Refused entries are dropped, because they would be refused again and block the backlog.
            if !(error is Refusal) { backlog = entries + backlog }
            samples = points + samples
            recordFailure(error)
            isFlushWanted = false
        }
        write = nil
        for report in exchange(&reports, with: []) { report.continuation.resume(returning: takeBacklog(report.job)) }
        if isFlushWanted { flush() }
    }

    private func takeBacklog(_ job: JobID) -> [Command] {
        defer { backlog.removeAll { $0.job == job } }
        return Self.commands(backlog.filter { $0.job == job })
    }

    /// Groups entries into at most two commands for each sampling pass.
    private static func commands(_ entries: [Entry]) -> [Command] {
        var commands = [Command]()
        var rest = entries[...]
        while let time = rest.first?.time {
            let pass = rest.prefix { $0.time == time }
            rest = rest.dropFirst(pass.count)
            let changes = pass.compactMap(\.change)
            let readings = pass.compactMap(\.reading)
            if !changes.isEmpty { commands.append(.job(.allocate(changes: changes, time: time))) }
            if !readings.isEmpty { commands.append(.job(.ledger(readings: readings, time: time))) }
        }
        return commands
    }

    // MARK: Reports

    /// Proposes commands until they are durable; returns no outcomes if it is cancelled before that.
    ///
    /// The backlog entries of `job` are put before `commands` in the same write, because the commands may end the job,
    /// and the state machine ignores entries for a job that has ended.
    @discardableResult
    func report(_ commands: [Command], of job: JobID? = nil) async -> [Outcome] {
        var earlier: [Command] = []
        if let job {
            let mustWait = write?.jobs.contains(job) == true
            earlier = mustWait ? await withCheckedContinuation { reports.append((job, $0)) } : takeBacklog(job)
        }
        var backoff = retry
        while true {
            let wait = backoff.next()
            do {
                let outcomes = try await batcher.propose(earlier + commands)
                recordSuccess()
                return Array(outcomes.dropFirst(earlier.count))
            } catch { recordFailure(error, ["retry": "\(wait.text)"]) }
            do { try await Task.sleep(for: wait) } catch { return [] }
        }
    }

    private func recordSuccess() {
        problem = nil
        isFailing = false
    }

    private func recordFailure(_ error: any Error, _ metadata: Logger.Metadata = [:]) {
        isFailing = true
        // Replication errors such as a lost quorum are not disk problems, and are reported elsewhere.
        problem = error is ReplicationError ? nil : "State cannot be written: \(error)"
        logger.error("state.write.failed", metadata: metadata.merging(["error": "\(error)"]) { $1 })
    }
}
