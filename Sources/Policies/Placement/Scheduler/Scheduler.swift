package import JobModel
package import ClusterState
import QoS
import Queueing

/// Decides which jobs start on which nodes.
///
/// ``sync(to:suspects:now:)`` updates a `SchedulingQueue` from the difference between two replicated states.
/// ``plan(limit:)`` then runs a pass, in which the queue offers jobs in order and ``Placement`` chooses among the
/// offered nodes.
///
/// The scheduler's state is only a cache, so a new leader can start with an empty scheduler. Every job that a pass
/// changes is marked dirty and reloaded at the next sync, so a Raft proposal that is lost leaves no trace in the cache.
package struct Scheduler: Sendable {
    /// The maximum number of waiting jobs whose wait reasons are written to the Raft log.
    ///
    /// Computing a reason scans every node, so the limit allows about 4000 node checks. The reasons of other jobs are
    /// computed on request.
    private var explainedJobLimit: Int { min(64, 1 + 4000 / max(1, nodeCache.activeViewIndices.count)) }

    @Boxed private(set) var state = ClusterState()
    private(set) var now = Timestamp.epoch
    var queue = SchedulingQueue()
    var nodeCache = NodeCache()
    /// The job of a dry run, which is not in the state.
    @BoxedOptional var dryRunJob: JobRecord?
    private(set) var accountIndices: [AccountID: Int] = [:]
    /// The jobs whose queue entries may differ from their records, to be reloaded at the next sync.
    var dirtyJobs: [JobID] = []
    /// When to reload each job: at the end of a retry backoff, the start of a reservation, or a deadline.
    private(set) var reloadTimers: [JobID: Timestamp] = [:]
    private var nextTimer = Timestamp(rawValue: .max)
    /// The unfinished arrays and functions, with the average seconds that a task or call has taken.
    private(set) var arrayRunTimes: [JobID: Double?] = [:]
    /// The arrays whose deadlines were admitted.
    private(set) var admittedArrays: Set<JobID> = []
    /// The arrays that have become ready, and whose deadlines still need an admission check (late admission).
    var arraysAwaitingAdmission: Set<JobID> = []
    /// The gangs, and GPU jobs with a declared run time, that wait only for capacity.
    ///
    /// The value says whether the job's deadline was admitted.
    private(set) var waitingGangs: [JobID: Bool] = [:]
    /// Whether the queue counts the guaranteed vCPUs of deadline jobs and services as allocated.
    ///
    /// Admitted arrays and waiting gangs need this, because they can use only the remaining vCPUs.
    private var guaranteesHoldCPUs = false
    /// The waiting jobs whose reasons are written to the log.
    private(set) var explainedJobs: Set<JobID> = []
    /// The subset of `explainedJobs` whose wait reason may have changed.
    var unreportedJobs: Set<JobID> = []
    /// The jobs that await late admission, and whose deadlines no existing node meets.
    var atRiskJobs: Set<JobID> = []
    /// The waiting jobs that need a local or a remote GPU, each with its entry for a local one.
    private(set) var localGPUEntries: [JobID: QueueEntry] = [:]
    /// Computed on demand for wait reasons, once per sync.
    var inactiveMachines: InactiveMachines?
    var recentWaits = RecentWaits()
    private var lastReport = Timestamp.epoch
    /// When the cache must be rebuilt, because a reservation becomes imminent or ends.
    private var validUntil = Timestamp.epoch

    package init() {}

    /// The number of jobs that are ready and wait for capacity.
    package var waitingCount: Int { queue.waitingCount }

    /// Updates the cache to a new state, at a cost proportional to the changes.
    ///
    /// `new` may be any state, but should include the proposals of the last plan. `suspects` are the nodes that gossip
    /// suspects or that the leader does not hear from.
    package mutating func sync(to new: ClusterState, suspects: Set<NodeID> = [], now moment: Timestamp) {
        // A pool is a cached set of eligible nodes that similar jobs share. Pools depend on the set of node owners.
        let hasNewOwners = new.nodes != nodeCache.records && NodeCache.owners(among: new.nodes) != nodeCache.owners
        // Waiting fractional GPU requests are measured against the largest GPU.
        let hasLargestGPUChanged =
            new.nodes != nodeCache.records && NodeCache.largestGPUMemory(among: new.nodes) != nodeCache.largestGPUMemory
        // When a mount fails, the jobs that need it can no longer share a pool with the jobs that do not.
        let hasNewFaults =
            new.nodes != nodeCache.records
            && !NodeCache.faultyMounts(among: new.nodes).isSubset(of: nodeCache.faultyMounts)
        let mayHavePilots = new.machines.classes.contains { $0.timeLimit != nil }
        let needsRebuild =
            hasNewOwners || mayHavePilots != nodeCache.mayHavePilots || new.shares != state.shares
            || moment >= validUntil
            || queue.needsRebuild || hasLargestGPUChanged || hasNewFaults
        if needsRebuild {
            self = Scheduler()
            nodeCache.mayHavePilots = mayHavePilots
            let moments = new.shares.reservations.flatMap { [$0.start - ReservationPlan.horizon, $0.end] }
            validUntil = moments.filter { $0 > moment }.min() ?? Timestamp(rawValue: .max)
        }
        let old = state
        state = new
        now = moment
        var changed = new.changedJobs(since: old) + dirtyJobs
        dirtyJobs = []
        // Reload the instances of each changed service, because their CPU guarantee is stored in the service.
        if new.count(of: .services) > 0 { changed += changed.flatMap { new.service($0)?.instances.map(\.id) ?? [] } }
        if !new.shares.licences.all.isEmpty { changed += changed.compactMap(new.job).compactMap(memberWithLicences) }
        if suspects != nodeCache.suspects || new.nodes != nodeCache.records || now >= nodeCache.poolsValidUntil {
            nodeCache.update(new.nodes, suspects: suspects, shares: new.shares, queue: &queue, now: now)
            if !needsRebuild { changed += new.jobs(in: .activeQueued).map(\.id) + explainedJobs.sorted() }
        }
        if nextTimer <= now {
            changed += reloadTimers.filter { $0.value <= now }.keys.sorted()
            nextTimer = reloadTimers.values.filter { $0 > now }.min() ?? Timestamp(rawValue: .max)
        }
        if !changed.isEmpty, now - lastReport > .seconds(10) {
            unreportedJobs = explainedJobs
            lastReport = now
        }
        if new.machines.revision != old.machines.revision { unreportedJobs = explainedJobs }
        inactiveMachines = nil
        var deadlineJobs: [JobRecord] = []
        for id in changed {
            let record = new.job(id)
            if let record, record.state == .completed, old.job(id)?.state != .completed { recordRunTime(from: record) }
            if let record, record.deadline != nil { deadlineJobs.append(record) } else { reload(id, record) }
        }
        // The order of admitted jobs depends on their insertion order, so reload them oldest first.
        for record in deadlineJobs.sorted(by: { $0.sortKey < $1.sortKey }) { reload(record.id, record) }
        updateHeldCPUs()
        if needsRebuild { queue.finishLoading() }
        queue.halfLife = new.usage.halfLife.inSeconds
        if accountIndices.count > 1 { for (account, number) in accountIndices { readUsage(of: account, number) } }
    }

    /// Updates `guaranteesHoldCPUs`, and reloads the affected running jobs if it changes.
    mutating func updateHeldCPUs() {
        let holds =
            !admittedArrays.isEmpty
            || !waitingGangs.isEmpty && (queue.hasPossibleGang || waitingGangs.values.contains(true))
        guard holds != guaranteesHoldCPUs else { return }
        guaranteesHoldCPUs = holds
        for record in state.jobs(in: .active)
        where record.hasAdmittedDeadline || record.resources.pinnedAllocation != nil || record.role.hasCPUGuarantee {
            if queue.isRunning(record.id) { reload(record.id, record) }
        }
    }

    /// Replaces everything that is cached about a job; a nil record removes it.
    mutating func reload(_ id: JobID, _ record: JobRecord?) {
        CurrentJob.$id.withValue(id) { update(id, record) }
    }

    private mutating func update(_ id: JobID, _ record: JobRecord?) {
        let nodes = record.map(occupiedNodes) ?? []
        let before = queue.waitingEntry(id)
        queue.remove(id)
        nodeCache.remove(id)
        explainedJobs.remove(id)
        admittedArrays.remove(id)
        reloadTimers[id] = nil
        waitingGangs[id] = nil
        localGPUEntries[id] = nil
        guard let record, !record.state.isFinal else {
            arrayRunTimes.removeValue(forKey: id)
            return
        }
        if record.role.queuesChildren, arrayRunTimes[id] == nil { arrayRunTimes[id] = .some(nil) }
        if record.tasks != nil, record.hasAdmittedDeadline { admittedArrays.insert(id) }
        if record.tasks != nil, awaitsAdmission(record) { arraysAwaitingAdmission.insert(id) }
        if let deadline = record.deadline, deadline > now { setTimer(id, at: deadline) }
        guard nodes.isEmpty else { return markRunning(record, on: nodes) }
        guard isReady(record) else { return }
        if record.role.isGang || record.hasAdmittedDeadline && record.specification.hasFixedCPUs {
            waitingGangs[id] = record.hasAdmittedDeadline
        }
        if record.assignment != nil || !record.role.isSummarizedByParent && explainedJobs.count < explainedJobLimit {
            explainedJobs.insert(id)
            unreportedJobs.insert(id)
        }
        if let moment = earliestStart(of: record) { return setTimer(id, at: moment) }
        if record.awaitsAnyGPU { localGPUEntries[id] = makeEntry(for: record.unassigned(withLocalGPUs: true)) }
        var entry = makeEntry(for: record.hasGPUChoice ? record.unassigned(withLocalGPUs: false) : record)
        // Like a single job with a deadline, a guaranteed task takes its vCPUs from best-effort jobs. It must still
        // respect the booking of an admitted gang.
        if record.isGuaranteed, !record.needsFreeCPUs, !waitingGangs.values.contains(true) { entry.holdsCPU = false }
        // Use the planned run time, as admission did, so that the job can be backfilled before a reservation or
        // booking.
        if record.isGuaranteed { entry.duration = entry.expectedDuration }
        queue.add(entry, like: before)
        markIfUnschedulable(record)
    }

    /// Records a job as running, in both the queue and the node cache.
    mutating func markRunning(_ record: JobRecord, on nodes: [NodeID], gpus: [[String]]? = nil) {
        let entry = holdingGuaranteedCPUs(makeEntry(for: record), of: record)
        let since = entry.duration != QueueEntry.unknownDuration ? now : record.incarnationStarted ?? now
        let queueNodes = nodeCache.add(record, to: nodes, gpus: gpus, in: state, now: now)
        queue.markRunning(
            entry,
            on: queueNodes,
            gpus: gpus ?? heldGPUs(of: record, on: queueNodes),
            since: since.seconds
        )
    }

    /// The GPUs that a placed job holds on each node; all of a node's GPUs until the node reports which it chose.
    func heldGPUs(of record: JobRecord, on queueNodes: [Int]) -> [[String]]? {
        guard record.specification.resources.gpus > 0 else { return nil }
        return queueNodes.map(nodeCache.node).map { node -> [String] in
            record.gpus(on: node)?.ids ?? (state.node(node)?.gpuDevices ?? []).map(\.id)
        }
    }

    /// Whether a job waits only for its start time and for capacity.
    ///
    /// A job whose checkpoint is on a lost node is not ready; it got its wait reason when the node was lost.
    func isReady(_ record: JobRecord) -> Bool {
        record.state == .queued && !record.isGated && !record.isOnHold
            && state.unavailableCheckpointNodes(for: record).isEmpty
            && (!record.role.isGang
                || state.members(of: record.id).allSatisfy { state.unavailableCheckpointNodes(for: $0).isEmpty })
    }

    /// The end of a job's retry backoff or the start of its reservation, if that is in the future.
    func earliestStart(of record: JobRecord) -> Timestamp? {
        let reservation = record.specification.scheduling.reservation.flatMap(state.shares.reservation)
        let moment = max(record.attempts.notBefore ?? now, reservation?.start ?? now)
        return moment > now ? moment : nil
    }

    private mutating func setTimer(_ id: JobID, at moment: Timestamp) {
        reloadTimers[id] = moment
        nextTimer = min(nextTimer, moment)
    }

    /// The nodes on which a job holds resources.
    ///
    /// A job that is assigned to a node on which it can no longer start holds none, and so is placed again.
    func occupiedNodes(_ job: JobRecord) -> [NodeID] {
        // A gang member or a GPU server is never reassigned on its own.
        if !job.role.hasOwnLifecycle || job.isGPUServer { return job.occupiedNodes }
        guard job.state == .queued else { return job.state.mayHaveContainer ? job.occupiedNodes : [] }
        guard let node = job.assignedNode, !nodeCache.suspects.contains(node), let record = state.node(node),
            record.acceptsAssignments, !UnschedulableReason.isRefused(job.specification, by: record),
            !UnschedulableReason.isDiskFull(record), record.admits(job),
            job.checkpoints.resumption == nil || PlacementCandidate(job, now: now).platformMismatch(on: record) == nil
        else { return [] }
        return [node]
    }

    // MARK: Queue entries

    mutating func makeEntry(for record: JobRecord) -> QueueEntry {
        var entry = QueueEntry(id: record.id, size: ResourceVector(record.demand))
        if entry.size.gpus > 0, let request = record.specification.resources.gpuRequest {
            entry.size.gpus = request.units(of: nodeCache.largestGPUMemory)
        }
        entry.array = record.arrayID ?? record.specification.array.map { _ in record.id }
        if record.specification.function != nil { entry.array = record.parent ?? record.id }
        entry.account = accountIndex(of: record.shareAccount)
        entry.pool = nodeCache.pool(
            of: representative(of: record),
            avoiding: state.exhaustedNodes(for: record),
            queue: &queue,
            now: now
        )
        if case let licences = record.specification.resources.licences, !licences.isEmpty,
            record.member == nil || memberWithLicences(inGangOf: record) == record.id
        {
            let totals = state.shares.licences
            let needs = licences.map {
                LicenceTimelines.Need(name: $0.name, count: $0.count, total: totals.total(of: $0.name))
            }
            entry.licences = queue.licences.requestIndex(for: needs)
        }
        entry.priority = state.shares.priority(of: record.specification)
        entry.rank.weight = record.specification.weight
        entry.rank.submitted = record.submitted.rawValue
        entry.rank.index = record.index ?? 0
        entry.holdsCPU = record.holdsCPU
        entry.isExclusive = record.specification.isExclusive
        entry.neverEnds = record.role.runsUntilStopped
        entry.isPreemptible =
            record.specification.scheduling.timeLimit == nil && !entry.holdsCPU && entry.size.gpus == 0
            && (record.specification.checkpoint.recovery == .restore || record.role.isReplacedByParent)
        if !record.isPaused, let remainingTime = record.runTimeLeft(at: now) {
            entry.duration = max(0.001, remainingTime.inSeconds)
            entry.expectedDuration = entry.duration
        }
        if let array = entry.array, case let average?? = arrayRunTimes[array] {
            entry.expectedDuration = min(entry.duration, average)
        }
        if let gang = record.specification.gang { return gangEntry(entry, for: record, gang) }
        if record.specification.hasFixedCPUs { return withDeclaredRunTime(entry, for: record) }
        guard let deadline = record.deadline ?? record.deadlineOfTasks, !record.specification.awaitsEstimate else {
            return entry
        }
        entry.deadline = deadline.seconds
        guard !record.isPaused, let demand = PlacementCandidate(record, now: now).work else { return entry }
        let usableVCPUs = min(
            demand.maximumVCPUs,
            record.fixedAllocation?.rawValue ?? .infinity,
            nodeCache.largestVCPUs
        )
        let idle = record.specification.estimate?.idleSeconds(after: record.runTime(at: now)) ?? 0
        entry.expectedDuration = min(entry.duration, demand.work / usableVCPUs + idle)
        entry.hasAdmittedDeadline = record.hasAdmittedDeadline
        entry.isPreemptible = entry.isPreemptible && entry.expectedDuration < ReservationPlan.horizon.inSeconds / 2
        if entry.expectedDuration <= demand.deadline {
            entry.duration = min(entry.duration, (deadline - now).inSeconds)
        }
        return entry
    }

    /// Adds a job's guaranteed vCPUs to its entry, and allocates them while `guaranteesHoldCPUs` is set.
    func holdingGuaranteedCPUs(_ entry: QueueEntry, of record: JobRecord) -> QueueEntry {
        guard !entry.holdsCPU,
            record.role.hasCPUGuarantee
                || guaranteesHoldCPUs && (entry.hasAdmittedDeadline || record.resources.pinnedAllocation != nil)
        else {
            return entry
        }
        var held = entry
        held.guaranteedMilliCPUs = guaranteedMilliCPUs(of: record, entry)
        guard guaranteesHoldCPUs else { return held }
        held.size.milliCPUs = held.guaranteedMilliCPUs
        held.holdsCPU = true
        held.expectedDuration = entry.duration
        return held
    }

    /// The CPU that a job's deadline or service is guaranteed, or its whole request if a quota or licence limits it.
    func guaranteedMilliCPUs(of record: JobRecord, _ entry: QueueEntry) -> Int64 {
        let milliCPUs = ResourceVector(Amounts(vcpus: PlacementCandidate(record, in: state, now: now).rate)).milliCPUs
        return takesCPUOrQuota(record) ? max(entry.size.milliCPUs, milliCPUs) : milliCPUs
    }

    private mutating func accountIndex(of account: AccountID) -> Int {
        if let number = accountIndices[account] { return number }
        let rules = state.shares.effectiveSettings(of: account)
        let number = queue.addAccount(weight: rules.weight, quota: ResourceVector(rules.quota))
        accountIndices[account] = number
        for agreement in rules.sites ?? [] where agreement.hasLimit {
            queue.setQuota(ResourceVector(agreement.quota), of: number, at: nodeCache.siteIndex(of: agreement.site))
        }
        // Load the first account's usage too, because `sync` does not load usage while there is only one account.
        for (name, other) in accountIndices where other == 0 || other == number { readUsage(of: name, other) }
        return number
    }

    private mutating func readUsage(of account: AccountID, _ number: Int) {
        let used = state.usage.used(by: account, at: now)
        let gpus = used.gpus * Double(GPURequest.unitsPerDevice)
        queue.setUsage(Usage(milliCPUs: used.vcpus * 1000, memoryBytes: used.memory, gpus: gpus), of: number)
    }

    /// Updates the average run times of a completed job's account and array.
    private mutating func recordRunTime(from record: JobRecord) {
        guard let ended = record.ended, let started = record.firstStarted, record.incarnation.rawValue == 1,
            record.role.countsAsJob
        else {
            return
        }
        // Add about a tenth of a second for creating and removing the container.
        let seconds = max(0, (ended - started).inSeconds) + 0.1
        queue.recordRunTime(seconds, of: accountIndex(of: record.shareAccount))
        guard let array = record.parent, let average = arrayRunTimes[array] else { return }
        arrayRunTimes[array] = 0.8 * (average ?? seconds) + 0.2 * seconds
    }
}

extension JobRecord {
    /// Whether the job waits for dedicated vCPUs instead of sharing a node's.
    ///
    /// This applies to array tasks, function calls, gangs and exclusive jobs. It also applies to a job without a
    /// deadline that sets a scheduling option or `requiredCPUs`, and to a service instance that sets `requiredCPUs`.
    var holdsCPU: Bool {
        guard specification.hasContainer else { return false }
        guard !role.hasCPUGuarantee else { return specification.requiredCPUs != nil }
        return role.isTask || specification.array != nil || specification.function != nil
            || specification.hasFixedCPUs || specification.isExclusive
            || specification.plannedObjective == nil
                && (specification.scheduling != SchedulingOptions() || specification.requiredCPUs != nil)
    }
}

extension ShareAccount {
    /// Whether a quota limits what the account's jobs hold, in the whole cluster or at a site.
    var hasQuota: Bool { ResourceVector(quota) != .unlimited || sites?.contains(where: \.hasLimit) == true }
}

extension ResourceVector {
    init(_ amounts: Amounts) {
        func whole(_ amount: Double) -> Int64 { Int64(min(amount.rounded(), 0x1p52)) }
        self.init(
            milliCPUs: whole(amounts.vcpus * 1000),
            memoryBytes: whole(amounts.memory),
            gpus: whole(amounts.gpus * Double(GPURequest.unitsPerDevice)),
            jobs: whole(amounts.jobs)
        )
    }

    init(_ quota: Quota) {
        self = .unlimited
        if let vcpus = quota.vcpus { milliCPUs = ResourceVector(Amounts(vcpus: vcpus.rawValue)).milliCPUs }
        memoryBytes = min(memoryBytes, quota.memory?.rawValue ?? .max)
        if let limit = quota.gpus { gpus = ResourceVector(Amounts(gpus: limit)).gpus }
        jobs = min(jobs, Int64(quota.jobs ?? .max))
    }
}
