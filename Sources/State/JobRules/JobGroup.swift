package import JobModel

/// An index of the job table: a set of jobs that can be listed and counted without scanning the others.
package enum JobGroup: Sendable, Comparable {
    case all
    /// Jobs that have not ended.
    case live
    case ended
    /// Live jobs that have been placed at least once; their number is roughly bounded by the nodes' capacity.
    case active
    /// Active jobs that have a deadline, even one that has passed.
    case activeDeadline
    /// Active jobs that are queued, or whose GPUs are unknown; a change of the nodes may change what they hold.
    case activeQueued
    /// Active jobs with a migration in progress.
    case migrating
    /// Active jobs whose last checkpoint has failed, or whose restore is blocked.
    case withCheckpointProblems
    /// Active jobs that are restricted to some sites.
    case siteRestricted
    /// Jobs with an ``JobRecord/activeToken``.
    case withToken
    /// Jobs that await their first placement; there may be very many.
    case waiting
    /// The waiting jobs of a user.
    case waitingOwned(by: UserID)
    /// Waiting jobs that have a deadline to plan for, and that no scheduling gate, such as a dependency, blocks.
    case waitingDeadline
    /// Live jobs that declare a deadline but no work, so that the leader estimates their work.
    ///
    /// Tasks and function calls are left out, because they use the estimate of their parent.
    case deadlinesWithoutWork
    /// Live arrays whose deadlines were admitted on the assumption that autoscaling adds machines.
    case admittedArrays
    /// Live arrays and workflows with a ``JobRecord/sharedDeadline``.
    case sharedDeadlines
    /// The jobs of ``sharedDeadlines`` that are admitted on the existing nodes.
    case admittedSharedDeadlines
    /// Scheduled runs, dependent jobs and restarted jobs that are ready, and whose deadlines await admission control.
    case undecidedDeadlines
    /// Active jobs that are back in the queue without a node.
    case interrupted
    /// Live jobs that are held because an agent crashed on them.
    case quarantined
    /// Jobs whose containers wait for more memory.
    case shortOfMemory
    /// Live jobs that run or last ran on a node, are assigned to it, or migrate to or from it.
    case on(NodeID)
    /// Live and ended jobs with checkpoint files; a gang's files belong to its members.
    case checkpointed
    /// Jobs with a checkpoint that a node holds, is asked to copy, or has declined to copy.
    case checkpointOn(NodeID)
    /// Ended jobs that keep a checkpoint, ordered by their end.
    case keepingCheckpoint
    /// The children of a parent that keep a checkpoint, or have children that do.
    case keptChildren(of: JobID)
    /// The ended records that are kept because they can be restored from the trash.
    case inTrash
    /// The versions and the instance of a service or workspace in the trash.
    case trashedChildren(of: JobID)
    /// Jobs that have failed in doubt, and can still be accepted.
    case awaitingAcceptance
    /// Ended jobs that get their address back if they are continued.
    case withFormerAddress
    /// Live jobs that have or request an address of their own.
    case withOwnAddress
    /// Jobs that refer to files by digest and may still run, except live children that use their parent's files.
    case needingFiles
    /// Live jobs that read or write datasets.
    case usingDatasets
    /// Jobs that hold the volume with this key; see ``JobRecord/holdsVolumes``.
    case holdingVolume(String)
    /// Live jobs that will write to the volume, and do not hold it yet.
    case wantingVolume(String)
    /// Service instances that hold or want the volume, and must be its only writer.
    case claimingVolume(String)
    /// Jobs that hold licences of this name; see ``JobRecord/holdsLicences``.
    case holdingLicence(String)
    /// The live children of a parent.
    case children(of: JobID)
    /// The children that a parent keeps out of the queue.
    case throttled(by: JobID)
    /// The children that are not throttled, and await their first placement.
    case queuedChildren(of: JobID)
    /// The array tasks that are leased to a node and wait in a block, a batch of tasks that it runs one after another.
    case leased(to: NodeID)
    /// The tasks that wait in the block with this first task.
    case blockQueue(JobID)
    /// The task that currently holds the capacity of the block with this first task.
    case blockHolder(JobID)
    /// The jobs of a scheduled workflow, of which each run gets copies.
    case templates(of: JobID)
    /// Live jobs with an unmet dependency on a job or task of this name.
    case after(String)
    /// Schedules with a future run.
    case scheduled
    /// Waiting jobs with a ``JobRecord/latestStart``, ordered by that time.
    case expiring
    /// The parent records of live services.
    case services
    /// The records of live stacks.
    case stacks
    /// Live functions.
    case functions
    /// The ended calls of a function.
    case endedCalls(of: JobID)
    /// A function's triggered calls that are listed as failed.
    case failedCalls(of: JobID)
    /// A function's ended calls that the leader is to retry.
    case dueCalls(of: JobID)
    /// The calls that are in AWS.
    case remoteCalls
    /// Gangs (multi-node jobs) whose members are assigned to nodes.
    case placedGangs
    /// Placed gangs that do not run yet.
    case startingGangs
    /// Live parents with at least one started child.
    case startedParents
    /// Jobs whose environment is encrypted with this key; key 0 means unencrypted.
    case environment(key: UInt64)
    /// Jobs whose `sensitiveFields` are unencrypted, as they were stored before state format 10.
    case unencryptedFields
    /// Jobs with a notification that is still to be sent.
    case withPendingNotifications
    /// Ended jobs, except tasks, whose records are no longer needed, ordered by their end.
    case archivable
    /// Ended tasks whose records are no longer needed; they are archived at once, since the array keeps their outcome.
    case archivableTasks
}

extension JobRecord {
    /// Whether the job is queued, and has no assignment, no earlier node and no checkpoint.
    package var awaitsFirstPlacement: Bool {
        state == .queued && assignment == nil && node == nil && checkpoints.catalog.isEmpty && !hasBeenPlaced
    }

    /// Whether the job's licences count as used: from its assignment until its container has ended.
    ///
    /// A gang holds them for all of its members.
    package var holdsLicences: Bool {
        role.isRunnable && role.countsAsJob && (state.mayHaveContainer || state == .queued && assignment != nil)
    }

    private var hasBeenPlaced: Bool { specification.gang != nil && (role == .member || incarnation.rawValue > 0) }

    /// Whether it has ended and nothing needs its record.
    ///
    /// A job whose checkpoint files are still on a disk is kept, so that nobody forgets to delete them.
    var isArchivable: Bool {
        ended != nil && checkpoints.catalog.isEmpty && flow?.hasKeptChildren != true && pendingNotifications.isEmpty
            && !isKeptForRetry && flow?.isRetained != true && result.doubts?.isKept != true && flow?.removal == nil
    }

    /// Whether it is in ``JobGroup/needingFiles``.
    package var needsFiles: Bool {
        // Except for function calls, children use the files of their parent, which is in the group already.
        (state.isFinal ? keepsCheckpoint || result.doubts?.isKept == true || isInTrash : index == nil || call != nil)
            && specification.hasFiles
            && !specification.files.digests.isEmpty
    }

    /// The groups that the job belongs to, computed from its record alone.
    ///
    /// The groups of ``DependencyIndex`` are not included.
    var groups: [JobGroup] {
        let role = role
        var groups: [JobGroup] = [.all]
        if !checkpoints.catalog.isEmpty, role.ownsCheckpointFiles {
            let nodes = checkpoints.catalog.flatMap { $0.holders + $0.wantedCopies + ($0.copies?.declined ?? []) }
            groups += [.checkpointed] + Set(nodes).sorted().map(JobGroup.checkpointOn)
        }
        if sealedEnvironment != nil || !specification.environment.isEmpty {
            groups.append(.environment(key: sealedEnvironment?.key ?? 0))
        }
        if !hasEncryptedFields, !specification.sensitiveFields.isEmpty { groups.append(.unencryptedFields) }
        if !pendingNotifications.isEmpty { groups.append(.withPendingNotifications) }
        if isArchivable { groups.append(role.isSummarizedByParent ? .archivableTasks : .archivable) }
        groups += keptCheckpointGroups
        groups += trashGroups.filter { !groups.contains($0) }
        guard !state.isFinal else { return groups + [.ended] + endedCallGroups }
        groups += [.live, awaitsFirstPlacement ? .waiting : .active]
        groups += awaitsFirstPlacement ? [.waitingOwned(by: submitter)] : activeGroups
        groups += flowGroups
        groups += volumeGroups
        groups += deadlineGroups
        if !specification.resources.licences.isEmpty, holdsLicences {
            groups += specification.resources.licences.map { JobGroup.holdingLicence($0.name) }
        }
        if awaitsFirstPlacement, !isGated, specification.plannedObjective != nil { groups.append(.waitingDeadline) }
        if specification.hasBareDeadline, !sharesParentsEstimate { groups.append(.deadlinesWithoutWork) }
        if role == .array, hasAdmittedDeadline { groups.append(.admittedArrays) }
        if isQuarantined { groups.append(.quarantined) }
        if resources.memoryShortage != nil { groups.append(.shortOfMemory) }
        if latestStart != nil { groups.append(.expiring) }
        if needsFiles { groups.append(.needingFiles) }
        if specification.usesDatasets { groups.append(.usingDatasets) }
        if !awaitsFirstPlacement, state == .queued, assignment == nil, role.hasOwnLifecycle {
            groups.append(.interrupted)
        }
        if role.isGang, state.mayHaveContainer { groups.append(.placedGangs) }
        if role.isGang, state == .starting || state == .restoring { groups.append(.startingGangs) }
        if address != nil || specification.network?.address != nil { groups.append(.withOwnAddress) }
        for case let node? in [node, assignedNode, migrations.current?.source, migrations.current?.destination]
        where !groups.contains(.on(node)) {
            groups.append(.on(node))
        }
        return groups
    }

    /// The subsets of ``JobGroup/active`` that an active job belongs to.
    private var activeGroups: [JobGroup] {
        var groups: [JobGroup] = []
        if specification.isRemoteCall { return [.remoteCalls] }
        if specification.objective != nil { groups.append(.activeDeadline) }
        if state == .queued || specification.resources.gpus > 0 && assignment?.gpus == nil {
            groups.append(.activeQueued)
        }
        if migrations.current != nil { groups.append(.migrating) }
        if checkpoints.failures != nil || checkpoints.restoreRetry != nil { groups.append(.withCheckpointProblems) }
        if specification.allowedSites != nil { groups.append(.siteRestricted) }
        if activeToken != nil { groups.append(.withToken) }
        return groups
    }

    /// The key by which jobs are listed in the order of their submission.
    package var sortKey: JobSortKey { JobSortKey(time: submitted, id: id) }
}
