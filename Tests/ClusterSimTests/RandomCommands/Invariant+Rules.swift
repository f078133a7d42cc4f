import ClusterState
import JobModel

extension Invariant {
    static let all: [Self] = [
        ofCluster, ofJobs, ofChanges, ofPlacement, ofCheckpoints, ofParents, ofData, ofUnknownData, ofVolumeWriters,
        ofKeptCheckpoints, ofStacks, ofUsers, ofMemory, ofEstimates, ofDoubts, ofTrash,
    ]
    .flatMap(
        \.self
    )

    private static let ofCluster: [Self] = [
        .cluster("the version never falls") { $0.state.version >= $0.before.version },
        .cluster("decisions are numbered without gaps") { step in
            step.acceptance.decisions.map { $0.sequence - 1 }
                == Array(step.before.lastDecision..<step.state.lastDecision)
        },
        .cluster("a decision is a sentence with numbers that JSON can hold") { step in
            step.acceptance.decisions.map(\.decision).allSatisfy {
                [".", "?"].contains($0.sentence.last) && $0.numbers.allSatisfy(\.value.isFinite)
            }
        },
        .cluster("a member number is given once") { step in
            let members = step.state.nodes.filter { $0.state != .left }.map(\.member)
            return members.isUnique && members.allSatisfy { $0 < step.state.nextMember }
        },
        .cluster("a draining node is cordoned") { $0.state.nodes.allSatisfy { !$0.isDraining || $0.isCordoned } },
        .cluster("agents are told of each job that changes its state") { step in
            step.jobs.allSatisfy { $0.old?.state == $0.new.state || step.acceptance.changed.contains($0.new.id) }
        },
        .cluster("only ended jobs without checkpoints leave the state") { step in
            step.acceptance.pruned.allSatisfy {
                step.before.job($0).map { $0.state.isFinal && $0.checkpoints.catalog.isEmpty } ?? true
            }
        },
    ]

    private static let ofJobs: [Self] = [
        .job("a user's live jobs have different names") { job, state in
            guard !job.state.isFinal, job.parent == nil else { return true }
            let holder = state.conflictingJob(named: job.specification.name, for: job.submitter)
            return holder != nil && (holder?.id == job.id || holder?.submitter != job.submitter)
        },
        .job("exactly the final states have an end") { job, _ in job.state.isFinal == (job.ended != nil) },
        .job("a job has a message") { job, _ in !job.message.isEmpty },
        .job("a job stops for a reason") { job, _ in
            job.state != .stopping || job.request != nil || job.specification.gang != nil
        },
        .job("a running job has a start") { job, _ in job.state != .running || job.incarnationStarted != nil },
        .job("a start needs a container") { job, _ in job.state.mayHaveContainer || job.incarnationStarted == nil },
        .job("retries are limited") { job, _ in job.attempts.retriesUsed <= job.specification.retries.limit },
        .job("iterations are limited") { job, _ in job.progress.completedIterations <= job.totalIterations },
        .job("measurements are in range") { job, _ in
            job.progress.reported?.isValid != false && job.resources.peakUsage?.isValid != false
        },
        .job("reported progress is not lost work") { job, _ in
            !job.role.runsOnNode || job.progress.reported?.latest.cpuTime ?? .zero <= job.progress.ledger.total
        },
        .job("CPU time is not negative") { job, _ in job.progress.ledger.total >= .zero && job.progress.lost >= .zero },
    ]

    private static let ofChanges: [Self] = [
        .change("the right to store output goes to a node only with a new incarnation") { old, new in
            // A failed migration returns it to the container that had it.
            guard new.state.mayHaveContainer, new.node != nil, old.state != .migrating else { return true }
            return old.state.mayHaveContainer && old.node == new.node || new.incarnation > old.incarnation
        },
        .change("a job that has crashed an agent gets no further container") { old, new in
            !new.isQuarantined || old.state.mayHaveContainer || !new.state.mayHaveContainer
        },
        .cluster("a node's fault uses no retry and fails no job") { step in
            let declined = step.acceptance.decisions.filter { $0.decision.reason?.code == .mountUnavailable }
            return step.jobs.filter { job in declined.contains { $0.decision.job == job.new.id } }.allSatisfy {
                $0.new.attempts.retriesUsed == $0.old?.attempts.retriesUsed && $0.new.state != .failed
            }
        },
        .cluster("an end is final until a user continues the job") { step in
            step.acceptance.decisions.contains {
                ["continued", "restoredFromTrash"].contains($0.decision.reason?.code.rawValue)
            }
                || step.jobs.allSatisfy { $0.old?.state.isFinal != true || $0.new.state == $0.old?.state }
        },
        .change("only a failed migration returns to an earlier incarnation") { old, new in
            new.incarnation >= old.incarnation
                || old.state == .migrating && new.incarnation == old.migrations.current?.incarnation
        },
        .change("an incarnation is given once") { old, new in
            max(new.incarnation, new.migrations.lastIncarnation ?? new.incarnation)
                >= max(old.incarnation, old.migrations.lastIncarnation ?? old.incarnation)
        },
        .change("a generation is given once") { old, new in
            new.checkpoints.lastGeneration >= old.checkpoints.lastGeneration
        },
        .change("no iteration is lost") { old, new in
            new.progress.completedIterations >= old.progress.completedIterations
        },
        .change("CPU time counts as progress or as lost") { old, new in
            new.progress.ledger.total + new.progress.lost >= old.progress.ledger.total + old.progress.lost
                || new.state == .suspended
        },
        .cluster("a deadline has one outcome until it is updated") { step in
            step.acceptance.decisions.contains { $0.decision.reason?.code.rawValue == "updated" }
                || step.jobs.allSatisfy {
                    $0.old?.progress.metDeadline == nil || $0.new.progress.metDeadline == $0.old?.progress.metDeadline
                }
        },
    ]

    private static let ofPlacement: [Self] = [
        .job("an assigned job is queued or has its container there") { job, _ in
            job.assignment == nil || job.state == .queued || job.state.mayHaveContainer && job.node == job.assignedNode
        },
        .job("a job is assigned to a live node") { job, state in
            job.assignedNode.map { state.node($0)?.state.isLive == true } ?? true
        },
        .job("a job is migrating exactly after the handover") { job, _ in
            (job.state == .migrating) == (job.migrations.current?.phase == .handedOver)
        },
        .job("the handover decides which node has the job") { job, _ in
            guard let migration = job.migrations.current else { return true }
            return job.node == (migration.isHandedOver ? migration.destination : migration.source)
                && migration.next ?? job.incarnation == job.incarnation
                && (!migration.isRollback || migration.phase == .handedOver)
        },
        .job("an address belongs to one job") { job, state in
            guard let address = job.address?.address else { return true }
            return state.jobs(in: .withOwnAddress).count { $0.address?.address == address } == 1
        },
        .cluster("a leased address belongs to no job and to no other lease") { step in
            let leased = step.state.addressLeases.map(\.address)
            let own = step.state.jobs(in: .withOwnAddress).compactMap { $0.address?.address }
            return Set(leased).subtracting(own).count == leased.count
        },
        .cluster("a task's address is leased to its array and node") { step in
            guard !step.before.addressLeases.isEmpty else { return true }
            return step.state.jobs(in: .live).allSatisfy { task in
                guard let address = task.leasedAddress else { return true }
                let lease = step.state.addressLeases.first { $0.address == address }
                return lease?.array == task.parent && lease?.node == (task.lease?.node ?? task.node)
            }
        },
        .job("a whole GPU belongs to one job") { job, state in
            guard let node = job.assignedNode, job.specification.resources.gpuShare == nil else { return true }
            return (job.gpus(on: node)?.ids ?? []).allSatisfy { id in
                state.gpuClaims(on: node).count { $0.device == id } == 1
            }
        },
    ]

    private static let ofCheckpoints: [Self] = [
        .job("a checkpoint is open exactly while it is taken") { job, _ in
            // A gang closes it when all members have stopped.
            (job.state == .checkpointing) == (job.checkpoints.open != nil) || job.role.isGang && job.state == .stopping
        },
        .job("a restore has a checkpoint") { job, _ in job.state != .restoring || job.checkpoints.resumption != nil },
        .job("old generations are retired") { job, _ in
            job.checkpoints.good.count <= job.specification.checkpoint.generations + 3
        },
        .job("generations rise") { job, _ in
            let generations = job.checkpoints.catalog.map(\.generation)
            return generations == Set(generations).sorted()
                && generations.allSatisfy { $0 <= job.checkpoints.lastGeneration }
        },
        .job("no job resumes from a retiring checkpoint") { job, _ in
            job.checkpoints.resumption.flatMap { job.checkpoint($0.generation) }?.state != .retiring
        },
        .job("a job is assigned where it can get its checkpoint") { job, _ in
            guard job.state == .queued, let node = job.assignedNode, let resumption = job.checkpoints.resumption else {
                return true
            }
            return job.checkpoint(resumption.generation).map { $0.holders.contains(node) || $0.seal != nil } ?? false
        },
        .checkpoint("a checkpoint has a holder") { entry, _ in !entry.holders.isEmpty },
        .checkpoint("a node has or fetches one copy") { entry, _ in (entry.holders + entry.wantedCopies).isUnique },
        .checkpoint("unencrypted and retiring checkpoints are not copied") { entry, _ in
            entry.wantedCopies.isEmpty || entry.seal != nil && entry.state != .retiring
        },
        .checkpoint("a node that has left holds no copy") { entry, state in
            entry.holders.allSatisfy { $0 == entry.node || state.node($0)?.state != .left }
        },
    ]

    private static let ofParents: [Self] = [
        .job("a parent has no container") { job, _ in
            job.role.isRunnable || !job.state.mayHaveContainer && job.assignment == nil
        },
        .job("a live job's parent is live") { job, state in
            job.state.isFinal || job.parent.map { state.job($0)?.state.isFinal == false } ?? true
        },
        .job("an array or workflow ends with its last job") { job, _ in
            job.state.isFinal || job.flow?.schedule != nil || job.counts?.left != 0
        },
        .job("a job starts after its dependencies") { job, _ in
            !job.state.mayHaveContainer || (job.flow?.awaited ?? []).allSatisfy(\.isMet)
        },
        .job("a member's container belongs to its gang's present attempt") { job, state in
            guard job.state.mayHaveContainer, let gang = state.gang(of: job) else { return true }
            return gang.state.mayHaveContainer && job.member?.attempt == gang.incarnation
        },
        .job("a serving instance has a container") { job, _ in !job.isServing || job.state.mayHaveContainer },
        .job("a service keeps the versions of its instances") { job, state in
            guard !job.state.isFinal, let instance = job.instance else { return true }
            return job.parent.flatMap(state.job)?.service?.versions.contains { $0.number == instance.version } == true
        },
    ]

    private static let ofData: [Self] = [
        .job("a running job is at a site that its data allows") { job, state in
            job.state != .running
                || job.node.flatMap(state.node)?.isInAllowedSites(job.specification.allowedSites) != false
        },
        .job("no running job reads a withdrawn dataset") { job, state in
            job.state != .running || job.instance?.retirement != nil
                || (job.datasets?.inputs ?? []).allSatisfy { state.datasets[$0]?.isUsable == true }
        },
        .job("the volumes of a running job exist") { job, state in
            job.state != .running || job.role.isGang
                || job.specification.volumes.allSatisfy { mount in
                    state.volumes[VolumeID(mount.name, of: job.submitter)].map { !$0.isRemoved } ?? false
                }
        },
    ]
}

extension Array where Element: Hashable {
    fileprivate var isUnique: Bool { Set(self).count == count }
}
