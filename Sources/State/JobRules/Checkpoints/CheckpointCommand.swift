package import JobModel
package import StateCore

/// The commands that take, restore and delete a job's checkpoints.
package enum CheckpointCommand: SubsystemCommand {
    case requestCheckpoint(job: JobID, stops: Bool, by: UserID, time: Timestamp)
    /// Restores the given checkpoint generation or, if `generation` is nil, the newest complete generation.
    ///
    /// ``CheckpointGeneration/beginning`` restarts the job, and requires state format 7.
    case requestRestore(job: JobID, generation: CheckpointGeneration?, by: UserID, time: Timestamp)
    /// Records a checkpoint from a tar archive, in a new job or an existing one.
    ///
    /// Requires state format 6.
    indirect case importCheckpoint(CheckpointImport)
    /// Deletes a checkpoint on all nodes.
    ///
    /// Requires state format 6.
    case removeCheckpoint(CheckpointRemoval)
    /// Deletes an unneeded checkpoint because a node is short of disk space.
    ///
    /// Requires state format 6.
    case releaseCheckpoint(CheckpointRelease)
    /// A restore did not succeed; `isDamaged` means that the checkpoint's images are corrupt.
    case restoreFailed(RestoreFailure)
    case beginCheckpoint(job: JobID, incarnation: Incarnation, time: Timestamp)
    /// The generation is complete and durable.
    indirect case checkpointRecorded(job: JobID, entry: CatalogEntry, time: Timestamp)
    /// Taking the checkpoint failed; with `isInterrupted`, a user's request is kept and tried again.
    case checkpointFailed(
        job: JobID,
        generation: CheckpointGeneration,
        reason: String,
        isInterrupted: Bool,
        time: Timestamp
    )
    case checkpointDamaged(job: JobID, generation: CheckpointGeneration, reason: String, time: Timestamp)
    /// The files of a generation that was marked for deletion have been deleted.
    case checkpointRetired(job: JobID, generation: CheckpointGeneration)
    /// Skips a checkpoint that no node can restore, in favour of an older one or a restart.
    ///
    /// Only leaders with state format 6 proposed this. It is kept to replay their logs.
    case passOver(job: JobID, generation: CheckpointGeneration, reason: String, time: Timestamp)
    /// A member of a gang (multi-node job) is ready to dump or restore this generation; see ``GangBarrier``.
    ///
    /// Requires state format 10.
    case barrierReached(job: JobID, incarnation: Incarnation, generation: CheckpointGeneration, time: Timestamp)
    /// Checkpoints, stops and requeues a gang because a member's machine is shutting down.
    ///
    /// Requires state format 10.
    case stopForShutdown(job: JobID, time: Timestamp)
    /// Attaches a permanent warning that the job's files may be inconsistent.
    ///
    /// Requires state format 11.
    case warnAboutFiles(job: JobID, text: String, time: Timestamp)
    /// Resumes a job from checkpoints that nodes have found on their disks.
    ///
    /// Requires state format 11.
    indirect case adoptCheckpoints(CheckpointAdoption)
    /// Continues an ended job from its kept checkpoint.
    ///
    /// Requires state format 12.
    indirect case continueJob(Continuation)
    /// Restarts a job from the beginning, on its mounted files as they are.
    ///
    /// Requires state format 12.
    case requestRequeue(job: JobID, by: UserID, time: Timestamp)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case requestCheckpoint, requestRestore, importCheckpoint, removeCheckpoint, releaseCheckpoint, restoreFailed
        case beginCheckpoint, checkpointRecorded, checkpointFailed, checkpointDamaged, checkpointRetired, passOver
        case continueJob
        case barrierReached, stopForShutdown, warnAboutFiles, adoptCheckpoints, requestRequeue
    }

    package var requiredVersion: Int {
        if case .importCheckpoint(let imported) = self, var submission = imported.submission {
            // Agents with state format 9 ignore `notify` in this check, and all replicas must reach the same result.
            submission.specification.notify = nil
            return max(6, submission.requiredVersion)
        }
        return switch self {
        case .continueJob, .requestRequeue: 12
        case .warnAboutFiles, .adoptCheckpoints: 11
        case .restoreFailed(let failure) where failure.code == .checkpointOutdated: 11
        case .barrierReached, .stopForShutdown: 10
        case .requestRestore(_, .some(.beginning), _, _): 7
        case .restoreFailed(let failure) where failure.hasExternalCause: 7
        case .importCheckpoint, .removeCheckpoint, .releaseCheckpoint, .passOver: 6
        case .requestCheckpoint, .requestRestore, .restoreFailed, .beginCheckpoint, .checkpointRecorded,
            .checkpointFailed, .checkpointDamaged, .checkpointRetired:
            StateVersion.oldest
        }
    }

    package var time: Timestamp? {
        switch self {
        case .requestCheckpoint(_, _, _, let time), .requestRestore(_, _, _, let time),
            .beginCheckpoint(_, _, let time), .checkpointRecorded(_, _, let time),
            .checkpointFailed(_, _, _, _, let time), .checkpointDamaged(_, _, _, let time),
            .passOver(_, _, _, let time), .barrierReached(_, _, _, let time), .stopForShutdown(_, let time):
            time
        case .warnAboutFiles(_, _, let time), .requestRequeue(_, _, let time): time
        case .importCheckpoint(let imported): imported.time
        case .adoptCheckpoints(let adoption): adoption.time
        case .continueJob(let request): request.time
        case .removeCheckpoint(let removal): removal.time
        case .releaseCheckpoint(let release): release.time
        case .restoreFailed(let failure): failure.time
        case .checkpointRetired: nil
        }
    }
}

extension JobTable {
    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(_ command: CheckpointCommand, in cluster: JobContext) throws(Refusal) -> Acceptance {
        if let acceptance = try applyToGang(command, in: cluster) { return acceptance }
        return switch command {
        case .requestCheckpoint(let job, let stops, let user, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.requestCheckpoint(stops: stops, by: user)
            }
        case .requestRestore(let job, let generation, let user, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                change.acceptFiles(forRestoreOf: generation)
                try change.requestRestore(generation, by: user)
            }
        case .requestRequeue(let job, let user, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.requestRequeue(by: user) }
        case .importCheckpoint(let imported): try importCheckpoint(imported, in: cluster)
        case .continueJob(let request): try continueJob(request, in: cluster)
        case .adoptCheckpoints(let adoption): try adopt(adoption, in: cluster)
        case .removeCheckpoint(let removal):
            try change(removal.job, at: removal.time, in: cluster) { (change) throws(Refusal) in
                try change.removeCheckpoint(removal.generation, isForced: removal.isForced, by: removal.by)
            }
        case .releaseCheckpoint(let release):
            try change(release.job, at: release.time, in: cluster) { (change) throws(Refusal) in
                try change.release(release.generation, from: release.node, because: release.reason)
            }
        case .restoreFailed(let failure):
            try change(failure.job, at: failure.time, in: cluster) { (change) throws(Refusal) in
                try change.restoreFailed(failure)
            }
        case .beginCheckpoint(let job, let incarnation, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.beginCheckpoint(incarnation)
            }
        case .checkpointRecorded(let job, let entry, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.recordCheckpoint(entry) }
        case .checkpointFailed(let job, let generation, let reason, let isInterrupted, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.checkpointFailed(generation, reason: reason, isInterrupted: isInterrupted)
            }
        case .checkpointDamaged(let job, let generation, let reason, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.checkpointDamaged(generation, reason: reason)
            }
        case .checkpointRetired(let job, let generation):
            try change(job, at: .epoch, in: cluster) { (change) throws(Refusal) in
                try change.checkpointRetired(generation)
            }
        case .passOver(let job, let generation, let reason, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.skipCheckpoint(generation, because: reason)
            }
        case .barrierReached(let job, let incarnation, let generation, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.reachBarrier(incarnation, of: generation)
            }
        case .stopForShutdown(let job, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.stopForShutdown() }
        case .warnAboutFiles(let job, let text, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.warnAboutFiles(text) }
        }
    }
}

/// Why a checkpoint could not be restored.
package struct RestoreFailure: Sendable, Codable, Equatable {
    package var job: JobID
    package var incarnation: Incarnation
    package var generation: CheckpointGeneration
    /// A message for the job's history.
    package var reason: String
    /// Whether the images are damaged, so that the generation is never restored again.
    package var isDamaged: Bool
    /// Whether the cause is external and may be temporary, so that the job waits and retries.
    @OmitEmpty package var hasExternalCause = false
    /// The reason code of the external cause; agents up to release 0.4.0 send no code.
    ///
    /// With `checkpointOutdated`, which requires state format 11, the job restarts from the beginning instead of
    /// waiting.
    package var code: Reason.Code?
    package var time: Timestamp

    // A field that is missing here is not stored.
    private enum CodingKeys: String, CodingKey {
        case job, incarnation, generation, reason, isDamaged
        case hasExternalCause = "isOutside"
        case code, time
    }

    package init(
        job: JobID,
        incarnation: Incarnation,
        generation: CheckpointGeneration,
        reason: String,
        isDamaged: Bool,
        hasExternalCause: Bool = false,
        code: Reason.Code? = nil,
        time: Timestamp
    ) {
        self.job = job
        self.incarnation = incarnation
        self.generation = generation
        self.reason = reason
        self.isDamaged = isDamaged
        self.hasExternalCause = hasExternalCause
        self.code = code
        self.time = time
    }
}
