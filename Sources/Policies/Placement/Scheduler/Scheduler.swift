package import JobModel
package import ClusterState
import QoS
import Queueing

/// Keeps a `Line` in step with the replicated state, and says which jobs start where.
///
/// It remembers only to be fast: a look costs what has changed since the last one.
package struct Scheduler: Sendable {
    /// Waiting jobs whose stories say why, which costs a look at every node; others are told when somebody asks.
    private var explainedLimit: Int { min(64, 1 + 4000 / max(1, roster.present.count)) }

    @Boxed private(set) var state = ClusterState()
    private(set) var now = Timestamp.epoch
    var line = Line()
    var roster = Roster()
    /// A job that is only tried.
    @Rare var probe: JobRecord?
    private(set) var accounts: [AccountID: Int] = [:]
    /// Jobs that the line has otherwise than their records say; the next look reads them again.
    var unsettled: [JobID] = []
    /// Jobs that are read again at some moment: that of a next try, a reservation or a deadline.
    private(set) var alarms: [JobID: Timestamp] = [:]
    private var nextAlarm = Timestamp(rawValue: .max)
    /// The live arrays and functions, with the seconds that their tasks or calls have taken.
    private(set) var arrays: [JobID: Double?] = [:]
    /// Those of them whose deadlines were admitted.
    private(set) var promisedArrays: Set<JobID> = []
    /// Those of them that have become ready, and whose deadlines are still to be judged.
    var unjudgedArrays: Set<JobID> = []
    /// The gangs and GPU jobs with run times that lack only capacity, and whether their deadlines were admitted.
    private(set) var waitingGangs: [JobID: Bool] = [:]
    /// Whether the line counts the vCPUs that deadlines and services need, since arrays and gangs plan with the rest.
    private var promisesHoldCPUs = false
    private(set) var explained: Set<JobID> = []
    /// Those of them whose reason may be news.
    var untold: Set<JobID> = []
    /// Jobs whose deadlines were never judged, and that no node keeps.
    var unkept: Set<JobID> = []
    /// Made when a job's reason to wait first needs it after a look.
    var absentMachines: AbsentMachines?
    private var lastTold = Timestamp.epoch
    /// When the next reservation comes near, or ends.
    private var validUntil = Timestamp.epoch

    /// Knows nothing yet.
    package init() {}

    /// Jobs that could start if there were room.
    package var waitingCount: Int { line.waitingCount }

    /// Takes in what has changed.
    ///
    /// - Parameters:
    ///   - new: any state; it should have what was proposed of the last plan.
    ///   - suspects: nodes that gossip suspects or that the leader does not hear from.
    ///   - moment: the present.
    package mutating func look(at new: ClusterState, suspects: Set<NodeID> = [], now moment: Timestamp) {
        // The pools of jobs that wait depend on whose nodes there are.
        let hasNewOwners = new.nodes != roster.records && Roster.owners(among: new.nodes) != roster.owners
        // The tickets of waiting shares are fractions of the largest GPU.
        let hasOtherGPUs = new.nodes != roster.records && Roster.mostGPUMemory(among: new.nodes) != roster.mostGPUMemory
        // Jobs that have shared a pool may differ in a mount that has just failed.
        let hasNewFaults =
            new.nodes != roster.records && !Roster.faultyMounts(among: new.nodes).isSubset(of: roster.faultyMounts)
        let mindsPilots = new.machines.classes.contains { $0.timeLimit != nil }
        let isAnew =
            hasNewOwners || mindsPilots != roster.mindsPilots || new.shares != state.shares || moment >= validUntil
            || line.isCluttered || hasOtherGPUs || hasNewFaults
        if isAnew {
            self = Scheduler()
            roster.mindsPilots = mindsPilots
            let moments = new.shares.reservations.flatMap { [$0.start - ReservationPlan.horizon, $0.end] }
            validUntil = moments.filter { $0 > moment }.min() ?? Timestamp(rawValue: .max)
        }
        let old = state
        state = new
        now = moment
        var changed = new.changedJobs(since: old) + unsettled
        unsettled = []
        // Instances take their guarantee from their service.
        if new.count(of: .services) > 0 { changed += changed.flatMap { new.service($0)?.instances.map(\.id) ?? [] } }
        if suspects != roster.suspects || new.nodes != roster.records || now >= roster.poolsValidUntil {
            roster.update(new.nodes, suspects: suspects, shares: new.shares, line: &line, now: now)
            if !isAnew {
                let affected = new.jobs(in: .active).filter { $0.state == .queued || $0.hasUnknownGPUs }
                changed += affected.map(\.id) + explained.sorted()
            }
        }
        if nextAlarm <= now {
            changed += alarms.filter { $0.value <= now }.keys.sorted()
            nextAlarm = alarms.values.filter { $0 > now }.min() ?? Timestamp(rawValue: .max)
        }
        if !changed.isEmpty, now - lastTold > .seconds(10) { (untold, lastTold) = (explained, now) }
        if new.machines.revision != old.machines.revision { untold = explained }
        absentMachines = nil
        var promises: [JobRecord] = []
        for id in changed {
            let record = new.job(id)
            if let record, record.state == .completed, old.job(id)?.state != .completed { learn(from: record) }
            if let record, record.deadline != nil { promises.append(record) } else { read(id, record) }
        }
        // Their order depends on who was there first.
        for record in promises.sorted(by: { $0.mark < $1.mark }) { read(record.id, record) }
        updateHeldCPUs()
        line.halfLife = new.usage.halfLife.inSeconds
        if accounts.count > 1 { for (account, number) in accounts { readUsage(of: account, number) } }
    }

    /// Reads the running deadlines and services again if `promisesHoldCPUs` has to change.
    mutating func updateHeldCPUs() {
        let holds =
            !promisedArrays.isEmpty
            || !waitingGangs.isEmpty && (line.hasPossibleGang || waitingGangs.values.contains(true))
        guard holds != promisesHoldCPUs else { return }
        promisesHoldCPUs = holds
        for record in state.jobs(in: .active)
        where record.hasAdmittedDeadline || record.pinnedAllocation != nil || record.role.hasCPUGuarantee {
            if line.isRunning(record.id) { read(record.id, record) }
        }
    }

    mutating func read(_ id: JobID, _ record: JobRecord?) {
        CurrentJob.$id.withValue(id) { update(id, record) }
    }

    private mutating func update(_ id: JobID, _ record: JobRecord?) {
        let nodes = record.map(occupiedNodes) ?? []
        let before = line.waiting(id)
        line.remove(id)
        roster.remove(id)
        explained.remove(id)
        promisedArrays.remove(id)
        alarms[id] = nil
        waitingGangs[id] = nil
        guard let record, !record.state.isFinal else {
            arrays.removeValue(forKey: id)
            return
        }
        if record.role.queuesChildren, arrays[id] == nil { arrays[id] = .some(nil) }
        if record.tasks != nil, record.hasAdmittedDeadline { promisedArrays.insert(id) }
        if record.tasks != nil, awaitsAdmission(record) { unjudgedArrays.insert(id) }
        if let deadline = record.deadline, deadline > now { wake(id, at: deadline) }
        guard nodes.isEmpty else { return run(record, on: nodes) }
        guard isReady(record) else { return }
        if record.isGang || record.hasAdmittedDeadline && record.specification.hasFixedCPUs {
            waitingGangs[id] = record.hasAdmittedDeadline
        }
        if record.assignment != nil || !record.role.isSummarizedByParent && explained.count < explainedLimit {
            explained.insert(id)
            untold.insert(id)
        }
        if let moment = earliestStart(of: record) { return wake(id, at: moment) }
        line.add(ticket(for: record), like: before)
        noteIfHomeless(record)
    }

    /// Gives a job room.
    mutating func run(_ record: JobRecord, on nodes: [NodeID], gpus: [[String]]? = nil) {
        let ticket = holdingPromisedCPUs(ticket(for: record), of: record)
        let since = ticket.length != Ticket.unknownLength ? now : record.incarnationStarted ?? now
        let parts = roster.add(record, to: nodes, gpus: gpus, in: state, now: now)
        line.run(ticket, on: parts, gpus: gpus ?? heldGPUs(of: record, on: parts), since: since.seconds)
    }

    /// The devices of a placed job; all of its node until that has said which it chose.
    func heldGPUs(of record: JobRecord, on parts: [Int]) -> [[String]]? {
        guard record.specification.resources.gpus > 0 else { return nil }
        return parts.map(roster.node).map { node -> [String] in
            record.gpus(on: node)?.ids ?? (state.node(node)?.gpuDevices ?? []).map(\.id)
        }
    }

    /// Whether a job lacks nothing but its moment and room; one that waits for a lost node was told so then.
    func isReady(_ record: JobRecord) -> Bool {
        record.state == .queued && !record.isGated && !record.isOnHold && state.absentHolders(for: record).isEmpty
            && (!record.isGang || state.members(of: record.id).allSatisfy { state.absentHolders(for: $0).isEmpty })
    }

    /// The moment of a job's next try or of its reservation, while that is to come.
    func earliestStart(of record: JobRecord) -> Timestamp? {
        let reservation = record.specification.scheduling.reservation.flatMap(state.shares.reservation)
        let moment = max(record.notBefore ?? now, reservation?.start ?? now)
        return moment > now ? moment : nil
    }

    private mutating func wake(_ id: JobID, at moment: Timestamp) {
        alarms[id] = moment
        nextAlarm = min(nextAlarm, moment)
    }

    /// What a job holds where it has not begun and cannot stay counts against nobody.
    func occupiedNodes(_ job: JobRecord) -> [NodeID] {
        // A member is not placed again by itself.
        if !job.role.hasOwnLifecycle { return job.occupiedNodes }
        guard job.state == .queued else { return job.state.mayHaveContainer ? job.occupiedNodes : [] }
        guard let node = job.assignedNode, !roster.suspects.contains(node), let record = state.node(node),
            record.acceptsAssignments, !UnschedulableReason.isRefused(job.specification, by: record),
            !UnschedulableReason.isDiskFull(record), record.admits(job),
            job.resumption == nil || PlacementCandidate(job, now: now).platformObstacle(on: record) == nil
        else { return [] }
        return [node]
    }

    // MARK: Tickets

    mutating func ticket(for record: JobRecord) -> Ticket {
        var ticket = Ticket(id: record.id, size: Room(record.demand))
        if ticket.size.gpus > 0, let request = record.specification.resources.gpuRequest {
            ticket.size.gpus = request.units(of: roster.mostGPUMemory)
        }
        ticket.array = record.arrayID ?? record.specification.array.map { _ in record.id }
        if record.specification.function != nil { ticket.array = record.parent ?? record.id }
        ticket.account = number(of: record.shareAccount)
        ticket.pool = roster.pool(
            of: representative(of: record),
            avoiding: state.exhaustedNodes(for: record),
            line: &line,
            now: now
        )
        ticket.priority = state.shares.priority(of: record.specification)
        ticket.rank.weight = record.specification.weight
        ticket.rank.submitted = record.submitted.rawValue
        ticket.rank.index = record.index ?? 0
        ticket.holdsCPU = record.holdsCPU
        ticket.isExclusive = record.specification.isExclusive
        ticket.neverEnds = record.role.runsUntilStopped
        ticket.makesWay =
            record.specification.scheduling.timeLimit == nil && !ticket.holdsCPU && ticket.size.gpus == 0
            && (record.specification.checkpoint.recovery == .restore || record.role.isReplacedByParent)
        if !record.isPaused, let left = record.runTimeLeft(at: now) {
            ticket.length = max(0.001, left.inSeconds)
            ticket.expected = ticket.length
        }
        if let array = ticket.array, case let usual?? = arrays[array] { ticket.expected = min(ticket.length, usual) }
        if let gang = record.specification.gang { return gangTicket(ticket, for: record, gang) }
        if record.specification.hasFixedCPUs { return withDeclaredRunTime(ticket, for: record) }
        guard let deadline = record.deadline ?? record.deadlineOfTasks else { return ticket }
        ticket.deadline = deadline.seconds
        guard !record.isPaused, let demand = PlacementCandidate(record, now: now).work else { return ticket }
        let width = min(demand.limit, record.heldAllocation?.rawValue ?? .infinity, roster.mostVCPUs)
        ticket.expected = min(ticket.length, demand.work / width)
        ticket.isPromised = record.hasAdmittedDeadline
        ticket.makesWay = ticket.makesWay && ticket.expected < ReservationPlan.horizon.inSeconds / 2
        if ticket.expected <= demand.deadline { ticket.length = min(ticket.length, (deadline - now).inSeconds) }
        return ticket
    }

    /// Lets a job hold the vCPUs that it must have while an array or a gang counts on the rest.
    func holdingPromisedCPUs(_ ticket: Ticket, of record: JobRecord) -> Ticket {
        guard !ticket.holdsCPU,
            record.role.hasCPUGuarantee || promisesHoldCPUs && (ticket.isPromised || record.pinnedAllocation != nil)
        else {
            return ticket
        }
        var held = ticket
        let millis = Room(Amounts(vcpus: PlacementCandidate(record, in: state, now: now).rate)).millis
        // A quota counts all that it asks for.
        held.guaranteedMillis = isCounted(record) ? max(ticket.size.millis, millis) : millis
        guard promisesHoldCPUs else { return held }
        held.size.millis = held.guaranteedMillis
        held.holdsCPU = true
        held.expected = ticket.length
        return held
    }

    private mutating func number(of account: AccountID) -> Int {
        if let number = accounts[account] { return number }
        let rules = state.shares.rules(of: account)
        let number = line.addAccount(weight: rules.weight, quota: Room(rules.quota))
        accounts[account] = number
        // That of the only account was of no interest.
        for (name, other) in accounts where other == 0 || other == number { readUsage(of: name, other) }
        return number
    }

    private mutating func readUsage(of account: AccountID, _ number: Int) {
        let used = state.usage.used(by: account, at: now)
        let gpus = used.gpus * Double(GPURequest.unitsPerDevice)
        line.setUsage(Usage(millis: used.vcpus * 1000, bytes: used.memory, gpus: gpus), of: number)
    }

    /// Takes note of how long a job had its room.
    private mutating func learn(from record: JobRecord) {
        guard let ended = record.ended, let started = record.firstStarted, record.incarnation.rawValue == 1,
            record.role.countsAsJob
        else {
            return
        }
        // Making and removing its container takes about a tenth of a second.
        let seconds = max(0, (ended - started).inSeconds) + 0.1
        line.learn(seconds, of: number(of: record.shareAccount))
        guard let array = record.parent, let usual = arrays[array] else { return }
        arrays[array] = 0.8 * (usual ?? seconds) + 0.2 * seconds
    }
}

extension JobRecord {
    fileprivate var hasUnknownGPUs: Bool { specification.resources.gpus > 0 && assignment?.gpus == nil }

    /// Whether it waits for vCPUs of its own.
    ///
    /// Tasks, calls, gangs and exclusive jobs do, and jobs without a deadline that have any terms or require their
    /// CPUs; an instance of a service shares them, like a job with a deadline, unless it requires them.
    var holdsCPU: Bool {
        guard specification.hasContainer else { return false }
        guard !role.hasCPUGuarantee else { return specification.requiredCPUs != nil }
        return isTask || specification.array != nil || specification.function != nil
            || specification.hasFixedCPUs || specification.isExclusive
            || specification.objective == nil
                && (specification.scheduling != SchedulingOptions() || specification.requiredCPUs != nil)
    }
}

extension Room {
    init(_ amounts: Amounts) {
        func whole(_ amount: Double) -> Int64 { Int64(min(amount.rounded(), 0x1p52)) }
        self.init(
            millis: whole(amounts.vcpus * 1000),
            bytes: whole(amounts.memory),
            gpus: whole(amounts.gpus * Double(GPURequest.unitsPerDevice)),
            jobs: whole(amounts.jobs)
        )
    }

    init(_ quota: Quota) {
        self = .unlimited
        if let vcpus = quota.vcpus { millis = Room(Amounts(vcpus: vcpus.rawValue)).millis }
        bytes = min(bytes, quota.memory?.rawValue ?? .max)
        if let limit = quota.gpus { gpus = Room(Amounts(gpus: limit)).gpus }
        jobs = min(jobs, Int64(quota.jobs ?? .max))
    }
}
