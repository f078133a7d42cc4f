import BatchSystem
import ClusterState
import JobModel

/// The state machine of a mirrored job, which runs in an external batch system such as Slurm.
///
/// It decides when to submit, which batch job belongs to this incarnation, and how that job ended. ``MirrorShell``
/// stores ``journal`` before each submission, so a restarted agent knows that a batch job may exist.
struct MirrorCore: Sendable {
    /// The state that survives an agent restart.
    struct Journal: Sendable, Codable, Equatable {
        /// The number of submissions that may have reached the batch system.
        var attempts = 0
        var progress: Progress?
        var end: End?
    }

    /// The batch job's last known status and start time.
    struct Progress: Sendable, Codable, Equatable {
        var status: MirrorStatus
        var started: Timestamp?
    }

    struct End: Sendable, Codable, Equatable {
        var exit: ContainerExit
        var time: Timestamp
    }

    /// The marker files of the wrapper script, which remain after the batch system has forgotten the job.
    struct MarkerFiles: Sendable {
        /// The batch job that created the claim file, and so is the only one that runs the script.
        var claim: (id: String, cpus: Int, time: Timestamp)?
        var exit: (code: Int32, time: Timestamp)?
    }

    /// The desired state of the batch job.
    enum Intent: Sendable {
        case run
        /// The node has lost its lease from the leader, so it cannot know whether the job was cancelled meanwhile.
        case unknown
        case cancel
    }

    enum Effect: Sendable, Equatable {
        case submit
        case cancel(id: String)
    }

    /// How long to wait for an unacknowledged submission to appear in the queue.
    static let submissionDelay = Duration.seconds(20)
    /// How long a network file system may hide what a compute node has written.
    static let fileDelay = Duration.seconds(65)
    static let attemptLimit = 5

    private(set) var journal: Journal
    /// The time of the last submission; a queue listing taken before this time may not include the batch job.
    private var lastAttempt: Timestamp
    /// When the batch job was first seen as ended although it has no exit file.
    private var endedSince: Timestamp?
    private var lastProblem = "the agent was restarted"

    init(_ journal: Journal, now: Timestamp) {
        self.journal = journal
        lastAttempt = now
    }

    /// Acts on a new intent without waiting for a listing.
    mutating func receive(_ intent: Intent, now: Timestamp) -> [Effect] {
        guard journal.end == nil else { return [] }
        if journal.attempts == 0 { return submit(intent, now: now) }
        return intent == .cancel ? journal.progress.map { [.cancel(id: $0.status.id)] } ?? [] : []
    }

    /// Handles the result of ``Effect/submit``.
    mutating func receive(_ answer: Result<String, BatchError>, now: Timestamp) {
        lastAttempt = now
        switch answer {
        case .success(let id): journal.progress = Progress(status: MirrorStatus(id: id, state: "pending"))
        case .failure(let error):
            lastProblem = error.description
            if error.kind == .unavailable { journal.attempts -= 1 }
            if error.kind == .refused { end(.notStarted(reason: "the batch system refused it: \(error)"), at: now) }
        }
    }

    /// Handles a queue listing: the batch jobs with this job's token, and the marker files as read after the listing.
    mutating func receive(
        _ jobs: [BatchJob],
        listed time: Timestamp,
        _ markers: MarkerFiles,
        _ intent: Intent
    ) -> [Effect] {
        guard journal.end == nil else { return [] }
        // The clock was set back.
        if lastAttempt - time > .seconds(3600) { lastAttempt = time }
        let liveJobs = jobs.filter { !$0.state.isFinal }
        let claimingJob = jobs.first { $0.id == markers.claim?.id }
        let isRecordedJob = { [journal] (job: BatchJob) in job.id == journal.progress?.status.id }
        // Once a batch job has claimed the script, ignore the end of any duplicate submission.
        let endedJob = markers.claim == nil ? jobs.first(where: isRecordedJob) ?? jobs.first : nil
        guard let job = claimingJob ?? liveJobs.first(where: isRecordedJob) ?? liveJobs.first ?? endedJob
        else { return time < lastAttempt ? [] : receiveAbsence(at: time, markers, intent) }
        // An older listing may lack the last submission.
        guard time >= lastAttempt || claimingJob != nil || isRecordedJob(job) else { return [] }
        updateProgress(job, markers, at: time)
        guard liveJobs.isEmpty else {
            endedSince = nil
            // Cancel duplicates only once one has claimed the script, since until then any of them may run it.
            let jobsToCancel = liveJobs.filter { intent == .cancel || claimingJob != nil && $0.id != job.id }
            return jobsToCancel.map { .cancel(id: $0.id) }
        }
        let hasExited = job.state == .completed || job.state == .failed && job.signal == nil
        if hasExited, markers.exit == nil, !hasBeenEnded(for: Self.fileDelay, at: time) { return [] }
        // Trust the exit file only if the batch system agrees, since after a requeue it may be from an earlier run.
        if hasExited, let exit = markers.exit, job.exitCode.map({ $0 == exit.code }) ?? true,
            job.state == .completed || exit.code != 0
        {
            recordExit(exit)
        } else {
            let code = job.exitCode.flatMap { $0 == 0 ? nil : Int32(clamping: $0) } ?? (job.state == .completed ? 0 : 1)
            let signal = job.signal.map { ContainerExit.signalled(number: Int32(clamping: $0), isOutOfMemory: false) }
            end(signal ?? .exited(code: code), at: min(job.end ?? time, time))
        }
        return []
    }

    /// Handles a listing without this job, which the batch system either never received or has forgotten.
    private mutating func receiveAbsence(at time: Timestamp, _ markers: MarkerFiles, _ intent: Intent) -> [Effect] {
        if let claim = markers.claim {
            var progress = journal.progress ?? Progress(status: MirrorStatus(id: claim.id, state: "running"))
            if progress.status.cpus == 0 { progress.status.cpus = claim.cpus }
            progress.started = progress.started ?? claim.time
            journal.progress = progress
        }
        if let exit = markers.exit {
            recordExit(exit)
        } else if journal.progress != nil {
            if intent == .cancel || hasBeenEnded(for: Self.fileDelay, at: time) { end(.lost, at: time) }
        } else if journal.attempts == 0 || time - lastAttempt >= Self.submissionDelay {
            return submit(intent, now: time)
        }
        return []
    }

    private mutating func submit(_ intent: Intent, now: Timestamp) -> [Effect] {
        switch intent {
        case .unknown: return []
        case .cancel: end(.notStarted(reason: "it was being stopped"), at: now)
        case .run where journal.attempts >= Self.attemptLimit:
            end(.notStarted(reason: "\(journal.attempts) submissions made no batch job: \(lastProblem)"), at: now)
        case .run:
            journal.attempts += 1
            return [.submit]
        }
        return []
    }

    private mutating func updateProgress(_ job: BatchJob, _ markers: MarkerFiles, at time: Timestamp) {
        var progress = Progress(status: MirrorStatus(id: job.id, state: job.state.rawValue))
        progress.started = journal.progress?.started
        if job.state == .pending {
            progress.status.reason = String(String.UnicodeScalarView(job.reason.unicodeScalars.prefix(200)))
            // Ignore changes of the estimated start under five minutes. Each change costs a Raft log write, and an
            // estimate of "now" moves with every query.
            let before = journal.progress?.status.estimatedStart
            let isClose = before.flatMap { old in job.start.map { abs(($0 - old).inSeconds) < 300 } } ?? false
            progress.status.estimatedStart = isClose ? before : job.start
        } else if job.state == .running || markers.claim != nil {
            progress.started = progress.started ?? job.start ?? markers.claim?.time ?? time
            // While a job ends, Slurm counts only the cores that it has not yet released.
            let before = job.state == .running ? 0 : journal.progress?.status.cpus ?? 0
            progress.status.cpus = min(max(job.cpus, before, job.cpus > 0 ? 0 : markers.claim?.cpus ?? 1), 1 << 24)
        }
        journal.progress = progress
    }

    private mutating func hasBeenEnded(for duration: Duration, at time: Timestamp) -> Bool {
        let since = min(endedSince ?? time, time)
        endedSince = since
        return time - since >= duration
    }

    private mutating func recordExit(_ exit: (code: Int32, time: Timestamp)) {
        journal.progress?.status.state = (exit.code == 0 ? BatchJob.State.completed : .failed).rawValue
        end(.exited(code: exit.code), at: exit.time)
    }

    private mutating func end(_ exit: ContainerExit, at time: Timestamp) {
        journal.progress?.status.reason = ""
        journal.progress?.status.estimatedStart = nil
        journal.end = End(exit: exit, time: time)
    }
}
