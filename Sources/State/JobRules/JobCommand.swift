package import AccessRules
package import JobModel
package import StateCore
package import UserRules

/// The commands of a job's basic life cycle, from users, agents and the scheduler.
package enum JobCommand: SubsystemCommand {
    /// Sets the limits on the number of jobs and their retention.
    case configure(StateLimits)
    indirect case submit(Submission)
    case requestResize(Resize)
    /// Cancels a job.
    ///
    /// With a nil `grace`, which needs state format 9, the job and each child use their own grace period.
    case requestCancel(job: JobID, grace: Duration?, by: UserID, time: Timestamp)
    /// Says why a queued job still waits.
    ///
    /// Before state format 10 every replica ignores `cause`, as release 0.4.0 does, so the field needs no newer format.
    case waiting(job: JobID, reason: String, time: Timestamp, cause: Reason? = nil)
    /// Assigns a queued job to a node, and to the GPUs with these IDs.
    case assign(job: JobID, node: NodeID, reason: String, time: Timestamp, gpus: [String]? = nil)
    /// Assigns a queued job that accepts a remote GPU or none.
    ///
    /// Needs state format 11.
    indirect case assignGPUs(GPUAssignment)
    /// The server of a remote GPU listens, so its client may start.
    ///
    /// Needs state format 11.
    case gpuServerReady(job: JobID, incarnation: Incarnation, time: Timestamp)
    /// A node reports the GPUs that it chose itself for a job whose assignment names none.
    ///
    /// Needs state format 10.
    case reportGPUs(job: JobID, indexes: [Int], time: Timestamp)
    /// Removes a queued job's assignment; `cause` is as in `waiting`.
    case unassign(job: JobID, reason: String, time: Timestamp, cause: Reason? = nil)
    /// Begins the next incarnation (numbered container) of a queued job on a node.
    ///
    /// `network` describes the node's container network, for a job with its own IP address. It needs state format 5.
    case begin(job: JobID, node: NodeID, time: Timestamp, network: NodeNetwork? = nil)
    /// The container has started or was restored.
    case started(job: JobID, incarnation: Incarnation, time: Timestamp)
    /// A restarted agent found the container running and took it over.
    case adopted(job: JobID, incarnation: Incarnation, time: Timestamp)
    /// The container has ended.
    ///
    /// `consumed` is the last reading of the container's CPU time, if there is one. `vcpus` is the mean number of vCPUs
    /// that were available to the container; if it is nil, the mean usage stands in for it. `peak` is ignored before
    /// state format 11.
    case exited(
        job: JobID,
        incarnation: Incarnation,
        exit: ContainerExit,
        consumed: Duration?,
        time: Timestamp,
        vcpus: VCPUCount? = nil,
        peak: PeakUsage? = nil
    )
    /// A fault keeps the node from starting or restoring the job, so the job is placed again.
    ///
    /// Needs state format 11.
    case startDeclined(job: JobID, incarnation: Incarnation, reason: String, code: Reason.Code, time: Timestamp)
    /// Holds a job because a node's agent has crashed repeatedly while handling it.
    ///
    /// Its container on that node is gone. Needs state format 11.
    case quarantine(job: JobID, node: NodeID, time: Timestamp)
    /// Sets the estimated work, and optionally the admission verdict, of a job that declares a deadline but no work.
    ///
    /// Needs state format 11.
    indirect case estimate(EstimateUpdate)
    /// Readings of CPU time counters.
    case ledger(readings: [LedgerReading], time: Timestamp)
    case allocate(changes: [AllocationChange], time: Timestamp)
    /// Adds decisions to the history of jobs, and ignores those about unknown jobs.
    case note([Decision])
    /// Deletes ended jobs after their retention time, and also departed nodes and expired revocations.
    case prune(time: Timestamp)
    /// Moves the oldest ended jobs beyond the limit to the archives.
    ///
    /// Needs state format 9.
    case archive

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case configure, submit, requestResize, requestCancel, waiting, assign, unassign, begin, started, adopted
        case exited, ledger, allocate, note, prune, archive, reportGPUs, startDeclined, quarantine, estimate
        case assignGPUs, gpuServerReady
    }

    package var requiredVersion: Int {
        switch self {
        case .exited(_, _, .shutdown, _, _, _, _), .exited(_, _, .outOfDisk, _, _, _, _): 10
        case .exited(_, _, .volumeFull, _, _, _, _), .exited(_, _, .outOfGPUMemory, _, _, _, _): 10
        case .submit(let submission): max(submission.requiredVersion, submission.account == nil ? 0 : 8)
        case .requestCancel(_, nil, _, _): 9
        case .requestResize(let resize) where resize.memory == .zero: 7
        case .begin(_, _, _, .some): 5
        case .configure(let limits) where limits.liveJobs > StateLimits.maximumJobsWithoutViews: 11
        case .configure(let limits) where limits.liveJobs > 100_000: 9
        case .archive: 9
        case .estimate, .startDeclined, .quarantine, .assignGPUs, .gpuServerReady: 11
        case .assign(_, _, _, _, .some), .reportGPUs: 10
        case .configure, .requestResize, .requestCancel, .waiting, .assign, .unassign, .begin, .started,
            .adopted, .exited, .ledger, .allocate, .note, .prune:
            StateVersion.oldest
        }
    }

    package var time: Timestamp? {
        switch self {
        case .requestCancel(_, _, _, let time), .waiting(_, _, let time, _), .assign(_, _, _, let time, _),
            .reportGPUs(_, _, let time), .startDeclined(_, _, _, _, let time), .quarantine(_, _, let time),
            .unassign(_, _, let time, _), .begin(_, _, let time, _), .started(_, _, let time), .adopted(_, _, let time),
            .exited(_, _, _, _, let time, _, _), .ledger(_, let time), .allocate(_, let time), .prune(let time):
            time
        case .submit(let submission): submission.time
        case .requestResize(let resize): resize.time
        case .estimate(let update): update.time
        case .assignGPUs(let order): order.time
        case .gpuServerReady(_, _, let time): time
        case .configure, .note, .archive: nil
        }
    }
}

extension JobTable {
    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(_ command: JobCommand, in cluster: JobContext) throws(Refusal) -> Acceptance {
        switch command {
        case .configure(let limits): try configure(limits)
        case .submit(let submission): try submit(submission, in: cluster)
        case .requestResize(let resize):
            try change(resize.job, at: resize.time, in: cluster) { (change) throws(Refusal) in try change.resize(resize)
            }
        case .requestCancel(let job, let grace, let user, let time):
            try cancel(job, grace: grace, by: user, at: time, in: cluster)
        case .waiting(let job, let reason, let time, let cause):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.wait(because: reason, cause)
            }
        case .assign(let job, let node, let reason, let time, let gpus):
            try assign(job, to: node, gpus: gpus, because: reason, at: time, in: cluster)
        case .assignGPUs(let order): try assign(order, in: cluster)
        case .gpuServerReady(let job, let incarnation, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.gpuServerReady(incarnation)
            }
        case .reportGPUs(let job, let indexes, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.reportGPUs(indexes) }
        case .unassign(let job, let reason, let time, let cause):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.unassign(because: reason, cause)
            }
        case .begin(let job, let node, let time, let network):
            try begin(job, on: node, offering: network, at: time, in: cluster)
        case .started(let job, let incarnation, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.recordStart(incarnation) }
        case .adopted(let job, let incarnation, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.recordAdoption(incarnation)
            }
        case .exited(let job, let incarnation, let exit, let consumed, let time, let vcpus, let peak):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.recordExit(incarnation, exit: exit, consumed: consumed, vcpus: vcpus, peak: peak)
            }
        case .startDeclined(let job, let incarnation, let reason, let code, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.startDeclined(incarnation, because: reason, code)
            }
        case .quarantine(let job, let node, let time): try quarantine(job, by: node, at: time, in: cluster)
        case .ledger(let readings, let time): record(readings, at: time, in: cluster)
        case .allocate(let changes, let time): try allocate(changes, at: time, in: cluster)
        case .estimate(let update): try setEstimate(update, in: cluster)
        case .note(let decisions): recordDecisions(decisions, in: cluster)
        case .prune(let time): prune(at: time, in: cluster)
        case .archive: archiveSurplus()
        }
    }
}

/// A job as it enters the cluster.
package struct Submission: Sendable, Codable, Equatable {
    package var id: JobID
    package var specification: JobSpecification
    /// The encrypted values that were removed from the specification.
    package var sealedEnvironment: SealedEnvironment?
    package var submitter: UserID
    package var time: Timestamp
    /// The key that identifies a repeated submission; at most 64 characters.
    package var idempotencyKey: String?
    package var admission: AdmissionSummary?
    /// The Unix user as whom the job accesses host paths; nil if it uses none or is unrestricted.
    package var account: UnixUser?
    /// The key with which the job's containers act as its owner.
    @BoxedOptional package var token: UserKey?
    /// The job's relations to other jobs, as the leader has resolved them.
    @BoxedOptional package var flow: Flow?
    /// Why the job must wait, as admission control determined at submission.
    ///
    /// Ignored before state format 10.
    @BoxedOptional package var waitReason: Reason?

    package init(
        id: JobID,
        specification: JobSpecification,
        submitter: UserID,
        time: Timestamp,
        idempotencyKey: String? = nil,
        admission: AdmissionSummary? = nil,
        account: UnixUser? = nil
    ) {
        self.id = id
        self.specification = specification
        self.submitter = submitter
        self.time = time
        self.idempotencyKey = idempotencyKey
        self.admission = admission
        self.account = account
    }
}

/// The changes that `job resize` requests; nil leaves a value as it is.
package struct Resize: Sendable, Codable, Equatable {
    /// A change of the vCPUs that the job is guaranteed under contention.
    package enum Allocation: Sendable, Codable, Equatable {
        case pin(VCPUCount)
        /// Lets the scheduling policy set the allocation again.
        case release
    }

    package var job: JobID
    package var allocation: Allocation?
    package var cpuLimit: LimitOverride.CPU?
    /// The new memory limit.
    ///
    /// Zero, which needs state format 7, resets the limit to that of the specification.
    package var memory: ByteCount?
    package var by: UserID
    package var time: Timestamp

    package init(
        job: JobID,
        allocation: Allocation? = nil,
        cpuLimit: LimitOverride.CPU? = nil,
        memory: ByteCount? = nil,
        by: UserID,
        time: Timestamp
    ) {
        self.job = job
        self.allocation = allocation
        self.cpuLimit = cpuLimit
        self.memory = memory
        self.by = by
        self.time = time
    }
}

/// A reading of the CPU time that a container has used since its start.
package struct LedgerReading: Sendable, Codable, Equatable {
    package var job: JobID
    package var incarnation: Incarnation
    package var consumed: Duration
    /// The job's progress if it has changed; ignored before state format 11.
    package var progress: ReportedProgress?
    /// The container's peak resource usage if it has risen; ignored before state format 11.
    package var peak: PeakUsage?

    package init(
        job: JobID,
        incarnation: Incarnation,
        consumed: Duration,
        progress: ReportedProgress? = nil,
        peak: PeakUsage? = nil
    ) {
        self.job = job
        self.incarnation = incarnation
        self.consumed = consumed
        self.progress = progress
        self.peak = peak
    }
}

/// A job's new CPU guarantee, with a decision if the change belongs in its history.
package struct AllocationChange: Sendable, Codable, Equatable {
    package var job: JobID
    package var allocation: VCPUCount
    package var decision: Decision?

    package init(job: JobID, allocation: VCPUCount, decision: Decision? = nil) {
        self.job = job
        self.allocation = allocation
        self.decision = decision
    }
}

/// The limits on the jobs in the replicated state.
package struct StateLimits: Sendable, Codable, Equatable {
    /// The largest allowed value of ``liveJobs``.
    package static let maximumJobs = 2_000_000
    /// The largest allowed value while every node holds all jobs, before state format 11.
    package static let maximumJobsWithoutViews = 250_000

    /// The maximum number of jobs that have not ended, from 1 to 250,000.
    package var liveJobs = 1000
    /// The maximum number of ended jobs in the state.
    ///
    /// Older jobs are archived or, before state format 9, deleted.
    package var endedJobs = 1000
    /// How long an ended job is remembered.
    package var endedRetention: Duration = .seconds(7 * 86400)

    package init() {}
}
