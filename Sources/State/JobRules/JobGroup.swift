package import JobModel

/// Jobs that can be found and counted without a look at the others.
package enum JobGroup: Sendable, Comparable {
    case all
    /// Those that have not ended.
    case live
    case ended
    /// Live ones that ``JobRecord/awaitsFirstPlacement`` is not true of: about as many as the nodes can run.
    case active
    /// Those that only wait; there may be very many.
    case waiting
    /// Those that only wait and have an objective.
    case waitingDeadline
    /// Live arrays whose deadlines were admitted.
    case admittedArrays
    /// Active ones that wait for a node again.
    case interrupted
    /// Live ones that are held because an agent crashed on them.
    case quarantined
    /// Live ones that a node runs, ran last, is to begin, or takes part in the move of.
    case on(NodeID)
    /// Those with checkpoint files, ended or not; a gang's belong to its members.
    case checkpointed
    /// Those of them with a checkpoint that a node holds, is to copy, or has declined to copy.
    case checkpointOn(NodeID)
    /// Live ones that have an address of their own, or name one.
    case addressed
    /// Live ones that name files by their digests, without tasks and turns.
    case needingFiles
    /// Live ones that read or write data sets.
    case usingDatasets
    /// Those that hold the volume with this key; see ``JobRecord/holdsVolumes``.
    case holdingVolume(String)
    /// Live ones that are to write that volume, and do not hold it yet.
    case wantingVolume(String)
    /// The instances in those two groups that must be its only writer.
    case claimingVolume(String)
    /// The live tasks, turns or jobs of a parent.
    case children(of: JobID)
    /// Those of them that it does not let run yet.
    case throttled(by: JobID)
    /// Those of them that it lets run, and that only wait.
    case queuedChildren(of: JobID)
    /// The tasks that wait in the blocks of a node.
    case leased(to: NodeID)
    /// The tasks that wait in the block with this first task.
    case blockQueue(JobID)
    /// The task that holds the capacity of that block.
    case blockHolder(JobID)
    /// The jobs of a scheduled workflow, of which each run gets copies.
    case templates(of: JobID)
    /// Live ones that wait for the end of a job or task of this name.
    case after(String)
    /// Schedules with a turn to come.
    case scheduled
    /// Those that wait and have a ``JobRecord/latestStart``; these are in the order of that time.
    case expiring
    /// The parent records of live services.
    case services
    /// Live functions.
    case functions
    /// The ended calls of a function.
    case endedCalls(of: JobID)
    /// Those of them that its trigger made, and that are listed as failed.
    case failedCalls(of: JobID)
    /// Those of them that the leader is to run again.
    case dueCalls(of: JobID)
    /// Gangs whose members have nodes.
    case placedGangs
    /// Those of them that do not run yet.
    case startingGangs
    /// Live parents of which a child has started.
    case startedParents
    /// Those with an environment that is sealed under this key; 0: that is not sealed.
    case environment(key: UInt64)
    /// Those with private parts that are not encrypted, as agents before version 10 stored them.
    case plainParts
    /// Ended ones whose end is still to be told.
    case withPendingNotifications
    /// Ended ones that nothing keeps in the state; these are in the order of their ends.
    case archivable
    /// The tasks among such, which are not in that group: they leave at once, since their array has their end.
    case archivableTasks
}

extension JobRecord {
    /// Whether no node has had anything to do with the job yet.
    package var awaitsFirstPlacement: Bool {
        state == .queued && assignment == nil && node == nil && catalog.isEmpty && !hasBeenPlaced
    }

    private var hasBeenPlaced: Bool { specification.gang != nil && (role == .member || incarnation.rawValue > 0) }

    /// Whether it has ended and nothing needs its record.
    ///
    /// A job whose checkpoint files are still on a disk is kept, so that nobody forgets to delete them.
    var mayLeaveState: Bool { ended != nil && catalog.isEmpty && pendingNotifications.isEmpty && !isKeptForRetry }

    /// Whether it is in ``JobGroup/needingFiles``.
    package var needsFiles: Bool {
        // Other children have the files of their parent.
        !state.isFinal && specification.hasFiles && (index == nil || call != nil)
            && !specification.files.digests.isEmpty
    }

    /// The groups that it belongs to, except those of ``DependencyIndex``; they follow from the record alone.
    var groups: [JobGroup] {
        let role = role
        var groups: [JobGroup] = [.all]
        if !catalog.isEmpty, role.ownsCheckpointFiles {
            let nodes = catalog.flatMap { $0.holders + $0.wantedCopies + ($0.copies?.declined ?? []) }
            groups += [.checkpointed] + Set(nodes).sorted().map(JobGroup.checkpointOn)
        }
        if sealedEnvironment != nil || !specification.environment.isEmpty {
            groups.append(.environment(key: sealedEnvironment?.key ?? 0))
        }
        if !hasSealedParts, !specification.privateParts.isEmpty { groups.append(.plainParts) }
        if !pendingNotifications.isEmpty { groups.append(.withPendingNotifications) }
        if mayLeaveState { groups.append(role.isSummarizedByParent ? .archivableTasks : .archivable) }
        guard !state.isFinal else { return groups + [.ended] + endedCallGroups }
        groups += [.live, awaitsFirstPlacement ? .waiting : .active]
        groups += flowGroups
        groups += volumeGroups
        if awaitsFirstPlacement, !isGated, specification.objective != nil { groups.append(.waitingDeadline) }
        if role == .array, hasAdmittedDeadline { groups.append(.admittedArrays) }
        if isQuarantined { groups.append(.quarantined) }
        if latestStart != nil { groups.append(.expiring) }
        if needsFiles { groups.append(.needingFiles) }
        if specification.usesDatasets { groups.append(.usingDatasets) }
        if !awaitsFirstPlacement, state == .queued, assignment == nil, role.hasOwnLifecycle { groups.append(.interrupted) }
        if role.isGang, state.mayHaveContainer { groups.append(.placedGangs) }
        if role.isGang, state == .starting || state == .restoring { groups.append(.startingGangs) }
        if address != nil || specification.network?.address != nil { groups.append(.addressed) }
        for case let node? in [node, assignedNode, migration?.source, migration?.destination]
        where !groups.contains(.on(node)) {
            groups.append(.on(node))
        }
        return groups
    }

    /// Where it stands in lists.
    package var mark: JobSortKey { JobSortKey(time: submitted, id: id) }
}
