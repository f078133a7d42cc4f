package import AccessRules
package import JobModel
package import UserRules

/// Everything that the cluster knows about one job: its specification, its state and its progress.
///
/// Records change only through `ClusterState.apply(_:)`. An agent's next step follows from the record alone (`task`),
/// so an agent that is killed at any moment can read the record again and continue.
package struct JobRecord: Sendable, Equatable {
    package internal(set) var id: JobID
    /// The job's number, from 1 in the order of submission.
    package internal(set) var number: Int?
    /// The submitted specification.
    ///
    /// Its environment values are empty once there is a ``sealedEnvironment``.
    package internal(set) var specification: JobSpecification
    /// The encrypted values of the environment; nil for a job without variables.
    @BoxedOptional package internal(set) var sealedEnvironment: SealedEnvironment?
    package let submitter: UserID
    package internal(set) var submitted: Timestamp
    /// The submitter's key for the request; a second submission with the same key returns this job.
    package internal(set) var idempotencyKey: String?
    /// The result of admission control; nil if the job did not go through it.
    @BoxedOptional package internal(set) var admission: AdmissionSummary?
    /// The Unix user as whom the job accesses paths on a node; nil if it uses none or is unrestricted.
    @BoxedOptional package internal(set) var account: UnixUser?
    /// The key with which the job's containers act as its owner.
    @BoxedOptional package internal(set) var token: UserKey?
    /// The job's relations to other jobs; nil for a standalone job.
    @BoxedOptional package internal(set) var flow: Flow?

    package internal(set) var state: JobState = .queued
    package internal(set) var stateSince: Timestamp
    /// Why the job is in this state: one plain sentence, with the remedy where there is one.
    package internal(set) var message: String = "" {
        didSet { reportedWait = nil }
    }
    /// The wait reason that ``message`` describes, if the scheduler or a node has reported it.
    @BoxedOptional package internal(set) var reportedWait: Reason?

    /// The node that runs the job, or ran it last.
    package internal(set) var node: NodeID?
    /// The node that the scheduler chose; nil before placement, and for a suspended or ended job.
    package internal(set) var assignment: JobAssignment?
    /// The number of the job's current or last container; 0 before the first.
    package internal(set) var incarnation = Incarnation(rawValue: 0)
    /// When the first container started.
    package internal(set) var firstStarted: Timestamp?
    /// When the current container started; nil while it is being created.
    package internal(set) var incarnationStarted: Timestamp?
    /// When the job reached its final state.
    package internal(set) var ended: Timestamp?
    package internal(set) var lastExit: ContainerExit?

    /// The request that the agent has still to carry out, which survives a crash of the agent.
    @BoxedOptional package internal(set) var request: PendingRequest?
    /// The job's own IP address, which it keeps from its first start to its end.
    package internal(set) var address: IPv4Prefix?
    /// For a job that an external batch system such as Slurm runs (a mirrored job), its latest status there.
    @BoxedOptional package internal(set) var mirror: MirrorStatus?
    /// The job's dataset versions; nil if it uses none or is not pinned yet.
    @BoxedOptional package internal(set) var datasets: JobDatasets?

    package internal(set) var progress = JobProgress()
    package internal(set) var resources = JobResources()
    package internal(set) var attempts = JobAttempts()
    package internal(set) var blockers = JobBlockers()
    var accounting = JobAccounting()
    package internal(set) var checkpoints = JobCheckpoints()
    package internal(set) var migrations = JobMigrations()
    package internal(set) var result = JobResultStatus()
    var notifications = JobNotifications()

    package init(_ submission: Submission) {
        id = submission.id
        specification = submission.specification
        sealedEnvironment = submission.sealedEnvironment
        submitter = submission.submitter
        flow = submission.flow
        submitted = submission.time
        idempotencyKey = submission.idempotencyKey
        admission = submission.admission
        account = submission.account
        token = submission.token
        stateSince = submission.time
    }

    /// Saves memory by referring to the equal values of another record, as jobs submitted together have many.
    mutating func shareStorage(with other: JobRecord) {
        let wait = _reportedWait == other._reportedWait ? other._reportedWait : _reportedWait
        if message == other.message { message = other.message }
        _reportedWait = wait
        if _admission == other._admission { _admission = other._admission }
        if _account == other._account { _account = other._account }
        // Equal strings may differ in their Unicode normalization, and then name different files.
        if specification.command.elementsEqual(other.specification.command, by: { $0.utf8.elementsEqual($1.utf8) }) {
            specification.command = other.specification.command
        }
    }
}

extension JobRecord {
    /// The number of recent iteration measurements that a record keeps.
    package static let measuredIterationLimit = 64
    /// A container that is lost within this time of its start counts in ``JobAttempts/crashLoopCount``.
    package static let crashLoopWindow: Duration = .seconds(60)
    /// A job fails instead of restarting once ``JobAttempts/crashLoopCount`` exceeds this limit.
    package static let crashLoopLimit = 10

    /// When the job must be done; nil without an objective.
    package var deadline: Timestamp? { specification.objective != nil && role.isRunnable ? objectiveDeadline : nil }

    var objectiveDeadline: Timestamp? { specification.objective.map { submitted + $0.timeToDeadline } }

    /// Whether the job met its deadline.
    ///
    /// Nil if it has no deadline, the outcome is still undecided, or it was cancelled before the outcome was decided.
    package var finalDeadlineOutcome: Bool? {
        guard let deadline else { return nil }
        // The end time overrides `metDeadline`, because a job may get its declared CPU time before the deadline and
        // still end late.
        if let ended, state != .cancelled, ended > deadline || state == .completed { return ended <= deadline }
        return progress.metDeadline ?? (state == .failed ? false : nil)
    }

    /// How often the job runs its command.
    package var totalIterations: Int {
        if specification.kind == .iterative, case .iterations(let count, _, _, _) = specification.objective {
            return count
        }
        return 1
    }

    /// The node that may begin the job, or has begun it.
    package var assignedNode: NodeID? { assignment?.node }

    /// The effective memory limit; nil means none.
    package var memoryLimit: ByteCount? {
        // A queue may give a mirrored job a default limit, but the job uses none of its node's memory.
        specification.execution.usesClusterResources ? resources.limits.memory ?? specification.resources.memory : nil
    }

    /// The effective hard CPU limit; nil means none.
    package var cpuLimit: VCPUCount? {
        switch resources.limits.cpu {
        case .asSpecified: specification.resources.cpuLimit
        case .none: nil
        case .limit(let limit): limit
        }
    }

    /// Whether a checkpoint must be kept even if disk space is short.
    ///
    /// The newest complete checkpoint and the newest replicated checkpoint are needed. So is a checkpoint that the job
    /// is about to restore, or that is being copied.
    package func isNeeded(_ entry: CatalogEntry) -> Bool {
        entry.generation == checkpoints.newestGood?.generation || entry.generation == newestSafeCheckpoint?.generation
            || entry.generation == checkpoints.resumption?.generation || !entry.wantedCopies.isEmpty
    }

    /// The newest complete checkpoint that would survive the loss of its node.
    package var newestSafeCheckpoint: CatalogEntry? {
        let replicas = specification.checkpoint.replicas
        return checkpoints.catalog.last { $0.state == .complete && $0.isSafe(replicas: replicas) }
    }

    /// The catalog's entry of a generation.
    package func checkpoint(_ generation: CheckpointGeneration) -> CatalogEntry? {
        checkpoints.catalog.first { $0.generation == generation }
    }

    /// When the next periodic checkpoint is due; nil if the job takes none now.
    ///
    /// Each failure doubles the delay, up to an hour or one interval, because the cause often persists and each attempt
    /// may freeze the job. A time in the past means now. Recorded times after `now` are ignored, since the clock was
    /// set back. `fallback` is the interval for a job that specifies none.
    package func nextCheckpointDue(now: Timestamp, defaultInterval fallback: Duration? = nil) -> Timestamp? {
        guard let interval = specification.checkpoint.interval ?? fallback, state == .running, !isPaused,
            let started = incarnationStarted
        else {
            return nil
        }
        let last = [started, checkpoints.lastAttempt].compactMap { $0 }.filter { $0 <= now }.max()
        return last.map { $0 + checkpointBackoff(interval) } ?? now
    }

    private func checkpointBackoff(_ interval: Duration) -> Duration {
        let bound = max(interval, Self.maximumCheckpointBackoff)
        return Backoff(first: interval, maximum: bound).delay(attempt: (checkpoints.failures ?? 0) + 1)
    }

    /// Whether the job can be evicted from its node with a final checkpoint now.
    ///
    /// It must be running with `recovery: restore`, and not be backing off after a failed checkpoint.
    package func canEvictWithCheckpoint(at now: Timestamp) -> Bool {
        // A checkpoint would interrupt an instance's open requests, so its service replaces it instead.
        guard !isReplaceable, instance?.retirement == nil, !specification.isRemoteCall else { return false }
        guard state == .running, request == nil, migrations.current == nil,
            specification.checkpoint.recovery == .restore
        else {
            return false
        }
        guard let failures = checkpoints.failures, failures > 0, let last = checkpoints.lastAttempt, last <= now else {
            return true
        }
        return now >= last + checkpointBackoff(.seconds(10))
    }

    /// The maximum backoff after failed checkpoints, unless the interval itself is longer.
    package static let maximumCheckpointBackoff: Duration = .seconds(3600)

    /// What the agent of `node` must do about this job now.
    package var task: JobTask {
        switch state {
        case _ where !role.runsOnNode: .none
        case .queued where isGated: .none
        case .queued: .wait(until: attempts.notBefore)
        case .starting: .start(incarnation)
        case .restoring:
            checkpoints.resumption.map { .restore(incarnation, from: $0.generation) } ?? .start(incarnation)
        case .running:
            if case .checkpoint(let stops, _, _, _) = request, role.hasOwnLifecycle {
                .checkpoint(incarnation, stops: stops)
            } else {
                .run(incarnation)
            }
        case .checkpointing: .run(incarnation)
        case .migrating: .receive(incarnation)
        case .stopping: .stop(incarnation, grace: request?.grace ?? .zero)
        case .suspended, .completed, .failed, .cancelled: .none
        }
    }
}

/// The agent's next step for a job, which depends only on the job's record.
package enum JobTask: Sendable, Equatable {
    /// No container may exist.
    case none
    /// No container may exist; the job may begin once capacity is free and `until` has passed.
    case wait(until: Timestamp?)
    /// Create the container of this incarnation from the image, unless it exists.
    case start(Incarnation)
    /// Create the container of this incarnation from a checkpoint, unless it exists.
    case restore(Incarnation, from: CheckpointGeneration)
    /// Create the container of this incarnation from a migration; see `JobRecord.migrationTask(on:)`.
    case receive(Incarnation)
    /// The container of this incarnation should run.
    case run(Incarnation)
    /// Take a checkpoint on demand: begin with `CheckpointCommand.beginCheckpoint`.
    case checkpoint(Incarnation, stops: Bool)
    /// Stop this incarnation's container, kill it after the grace period, and report its exit.
    ///
    /// If the container does not exist, the exit is `lost`.
    case stop(Incarnation, grace: Duration)
}

/// A request that the job's agent has still to carry out.
package enum PendingRequest: Sendable, Codable, Equatable {
    /// Take a checkpoint.
    ///
    /// `stops` also ends the container. With `moves` the job is then requeued instead of suspended. `yieldsTo` is the
    /// preempting job or, if a reservation preempts this job, this job's own ID.
    case checkpoint(stops: Bool, requested: Timestamp, moves: Bool? = nil, yieldsTo: JobID? = nil)
    /// Stop the container, then restore the given checkpoint generation or, if it is nil, the newest complete one.
    case restore(generation: CheckpointGeneration?, requested: Timestamp)
    /// End the job.
    case cancel(grace: Duration, requested: Timestamp, by: UserID)
    /// Evict the job: stop its container without a checkpoint, then requeue it.
    case move(grace: Duration, requested: Timestamp, by: UserID)

    var grace: Duration? {
        switch self {
        case .cancel(let grace, _, _), .move(let grace, _, _): grace
        case .checkpoint, .restore: nil
        }
    }
    /// Whether the request evicts the job from its node with a final checkpoint.
    package var isEviction: Bool { if case .checkpoint(_, _, true, _) = self { true } else { false } }
    /// Whether the request is to cancel the job.
    package var isCancel: Bool { if case .cancel = self { true } else { false } }
}

/// Limits that `job resize` changed.
package struct LimitOverride: Sendable, Codable, Equatable {
    /// The hard CPU ceiling.
    package enum CPU: Sendable, Codable, Equatable {
        case asSpecified
        case none
        case limit(VCPUCount)
    }

    package var cpu: CPU = .asSpecified
    /// The memory limit; nil means that of the specification.
    package var memory: ByteCount?

    package init() {}
}

/// The result of admission control, as it is stored with the job.
///
/// This type duplicates the admission policy's result type, so that changing that type cannot break old log entries.
package struct AdmissionSummary: Sendable, Codable, Equatable {
    /// Whether the deadline can be met.
    package enum Verdict: String, Sendable, Codable, CaseIterable {
        case feasible, feasibleAfterScaling, infeasible, bestEffort

        /// Whether the deadline was admitted.
        package var isAdmitted: Bool { self == .feasible || self == .feasibleAfterScaling }
    }

    package var verdict: Verdict
    /// A message that explains the verdict.
    package var reason: String
    package var predictedEnd: Timestamp?
    package var deadline: Timestamp?
    package var required: VCPUCount
    package var available: VCPUCount

    package init(
        verdict: Verdict,
        reason: String,
        predictedEnd: Timestamp? = nil,
        deadline: Timestamp? = nil,
        required: VCPUCount = .zero,
        available: VCPUCount = .zero
    ) {
        self.verdict = verdict
        self.reason = reason
        self.predictedEnd = predictedEnd
        self.deadline = deadline
        self.required = required
        self.available = available
    }
}

/// The measurements of one iteration, which are used to predict how much faster the job runs with more vCPUs.
package struct IterationMeasurement: Sendable, Codable, Equatable {
    /// The iteration's number, from 1.
    package var index: Int
    /// The time from the container's start to its exit.
    package var duration: Duration
    /// CPU time that it consumed.
    package var consumed: Duration
    /// The mean number of vCPUs that were available; `consumed / duration` if the agent did not measure it.
    package var vcpus: VCPUCount

    package init(index: Int, duration: Duration, consumed: Duration, vcpus: VCPUCount) {
        self.index = index
        self.duration = duration
        self.consumed = consumed
        self.vcpus = vcpus
    }
}

/// The scheduler's choice of a node for a job.
package struct JobAssignment: Sendable, Codable, Equatable {
    package var node: NodeID
    package var time: Timestamp
    /// A message that says why this node was chosen.
    package var reason: String
    /// The assigned GPUs; nil if the job needs none, or the node chooses them itself.
    @BoxedOptional package var gpus: GPUAllocation?
}
