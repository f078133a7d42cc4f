import JobModel
import ClusterState
import Elasticity

/// Warns arrays whose deadlines depend on machines that have failed or are overdue.
///
/// It starts no machines: tasks wait in the queue, so they cause scale-up like any other job.
struct ArrayDeadlines: Sendable {
    /// The most arrays that one pass simulates; the rest follow in later passes.
    private static let limit = 4
    /// The interval between checks while a machine is overdue.
    private static let period = Duration.seconds(10)

    private var nextCheck = Timestamp.epoch
    private var nextWithdrawalCheck = Timestamp.epoch
    /// The message about the latest failure or delay.
    private var cause = ""
    /// The arrays that have not been simulated since the latest failure or delay, with the earliest deadline last.
    private var uncheckedArrays = [JobID]()
    /// The arrays that have been warned already.
    private var warnedArrays: Set<JobID> = []

    /// The commands that warn late arrays or withdraw their guarantees after a pass.
    ///
    /// `arrays` lists all unfinished arrays.
    mutating func warnings(for arrays: some Sequence<JobID>, _ demand: Demand, _ pass: ScalingPass) -> [Command] {
        let state = pass.inventory.state
        let now = pass.inventory.now
        let failure = pass.failures.min { $0.key < $1.key }?.value
        if let newCause = failure
            ?? (now >= nextCheck && uncheckedArrays.isEmpty ? Self.delayMessage(in: pass.inventory) : nil)
        {
            warnedArrays.formIntersection(arrays)
            let due = arrays.filter { !warnedArrays.contains($0) }.compactMap { id in
                state.job(id)?.deadlineOfTasks.map { (deadline: $0, id: id) }
            }
            cause = newCause
            uncheckedArrays = due.sorted { $0 > $1 }.map(\.id)
            nextCheck = now + Self.period
        }
        let batch = uncheckedArrays.suffix(Self.limit).compactMap(state.job)
        uncheckedArrays = uncheckedArrays.dropLast(Self.limit)
        return batch.compactMap { warning(for: $0, demand, pass.inventory) } + withdrawals(demand, pass.inventory)
    }

    /// Withdraws an array's guarantee if its deadline has passed, or no node will have the vCPUs that a task reserves.
    ///
    /// The tasks would otherwise wait forever.
    private mutating func withdrawals(_ demand: Demand, _ inventory: MachineInventory) -> [Command] {
        guard inventory.now >= nextWithdrawalCheck else { return [] }
        nextWithdrawalCheck = inventory.now + Self.period
        return inventory.state.jobs(in: .admittedArrays).compactMap { array in
            let isPast = array.deadlineOfTasks ?? inventory.now <= inventory.now
            let hasPlacedTask = inventory.state.jobs(in: .children(of: array.id)).contains { !$0.occupiedNodes.isEmpty }
            // A backoff expires and a stopped queue can be resumed, so neither ends the guarantee.
            let isHalted =
                inventory.classes.indices.contains { inventory.fleet.isBackingOff($0, now: inventory.now.seconds) }
                || array.specification.scheduling.queue.flatMap(inventory.state.shares.queue)?.isStopped == true
            guard isPast || !hasPlacedTask && !isHalted && inventory.projection(of: array, demand)?.end == .infinity
            else {
                return nil
            }
            let cause = isPast ? "Its deadline has passed" : "No node with the vCPUs for a task is running or booting"
            let sentence = "\(cause); its tasks are queued like any others."
            return .machine(.withdrawGuarantee(job: array.id, sentence: sentence, end: nil, time: inventory.now))
        }
    }

    private mutating func warning(for array: JobRecord, _ demand: Demand, _ inventory: MachineInventory) -> Command? {
        guard let deadline = array.deadlineOfTasks, deadline > inventory.now,
            let end = inventory.projection(of: array, demand)?.end, end > deadline.seconds
        else { return nil }
        warnedArrays.insert(array.id)
        // A timestamp cannot represent much more than 9e9 seconds.
        let event = JobEvent.arrayLate(end: end < 9e9 ? Timestamp(seconds: end) : nil, deadline: deadline, after: cause)
        return .job(.note([event.decision(for: array.id, at: inventory.now)]))
    }

    private static func delayMessage(in inventory: MachineInventory) -> String? {
        let now = inventory.now.seconds
        return inventory.records.indices.first {
            inventory.records[$0].power == .booting && inventory.fleet.readyTime(of: $0, now: now) < now
        }.map { "Machine \(inventory.records[$0].name) takes longer than expected." }
    }
}

extension MachineInventory {
    /// Adds 10 % and 3 s to a predicted time, to cover varying boot times and the latency of the leader and provider.
    static func withSafetyMargin(_ seconds: Double) -> Double { 1.1 * seconds + 3 }

    /// Predicts the end of an array whose tasks wait only for capacity; nil if the array waits for something else.
    func projection(of array: JobRecord, _ demand: Demand) -> Fleet.Projection? {
        let waiting = state.jobs(in: .children(of: array.id)).filter {
            $0.state == .queued && $0.assignment == nil && !$0.isOnHold && $0.attempts.notBefore ?? now <= now
        }
        let count = waiting.count + (array.tasks?.implicitCount ?? 0)
        // A guarantee also applies while the array's own tasks exhaust its concurrency limit or quota.
        let hasGuaranteedTasks = array.hasAdmittedDeadline && array.mayQueueChildren && count > 0
        guard hasGuaranteedTasks || waiting.contains(where: { RescuePlan.lacksOnlyCapacity($0, state, now: now) })
        else {
            return nil
        }
        return fleet.projection(of: array.id, tasks: count, demand, now: now.seconds)
    }

    /// Describes machines and their cost for the given durations, such as "two more `large`, about 1.10 EUR".
    func costSummary(_ machines: [(machine: Int, seconds: Double)]) -> String {
        let numberNames = ["one", "two", "three", "four", "five", "six", "seven", "eight", "nine"]
        let byClass = Dictionary(grouping: machines) { fleet.machines[$0.machine].classIndex }
        return byClass.sorted { $0.key < $1.key }.map { classIndex, machines in
            let settings = classes[classIndex]
            let count = machines.count
            let cost = settings.price * machines.reduce(0) { $0 + $1.seconds } / 3600
            return "\(count <= numberNames.count ? numberNames[count - 1] : "\(count)") more `\(settings.name)`"
                + (cost > 0 ? ", about \(settings.formatMoney(cost))" : "")
        }.joined(separator: " and ")
    }
}
