import JobModel
import ClusterState
import Elasticity

/// Tells the owners of arrays when the machines that their deadlines count on do not come.
///
/// Tasks wait in the line, so machines come for them as for any job; nothing is started here.
struct ArrayDeadlines: Sendable {
    /// Arrays that one look rehearses; the others have their turns in the next ones.
    private static let limit = 4
    /// How often they are rehearsed while a machine is overdue.
    private static let period = Duration.seconds(10)

    private var nextCheck = Timestamp.epoch
    private var nextReview = Timestamp.epoch
    /// What has happened last, and the arrays that were not rehearsed since; the earliest deadline is the last.
    private var (cause, unchecked) = ("", [JobID]())
    /// Those that know that they are late.
    private var warned: Set<JobID> = []

    /// The warnings that are due after the orders of a look; `arrays` are all that have not ended.
    mutating func warnings(for arrays: some Sequence<JobID>, _ demand: Demand, _ pass: ScalingPass) -> [Command] {
        let state = pass.inventory.state
        let now = pass.inventory.now
        let failure = pass.failures.min { $0.key < $1.key }?.value
        if let newCause = failure ?? (now >= nextCheck && unchecked.isEmpty ? Self.delay(in: pass.inventory) : nil) {
            warned.formIntersection(arrays)
            let due = arrays.filter { !warned.contains($0) }.compactMap { id in
                state.job(id)?.deadlineOfTasks.map { (deadline: $0, id: id) }
            }
            (cause, unchecked, nextCheck) = (newCause, due.sorted { $0 > $1 }.map(\.id), now + Self.period)
        }
        let batch = unchecked.suffix(Self.limit).compactMap(state.job)
        unchecked = unchecked.dropLast(Self.limit)
        return batch.compactMap { warning(for: $0, demand, pass.inventory) } + withdrawals(demand, pass.inventory)
    }

    /// Ends the promises that are past, or for whose held vCPUs no node comes: their tasks would wait for ever.
    private mutating func withdrawals(_ demand: Demand, _ inventory: MachineInventory) -> [Command] {
        guard inventory.now >= nextReview else { return [] }
        nextReview = inventory.now + Self.period
        return inventory.state.jobs(in: .admittedArrays).compactMap { array in
            let isPast = array.deadlineOfTasks ?? inventory.now <= inventory.now
            let runs = inventory.state.jobs(in: .children(of: array.id)).contains { !$0.occupiedNodes.isEmpty }
            // These end by themselves, or by a word.
            let isHalted =
                inventory.classes.indices.contains { inventory.fleet.isBackingOff($0, now: inventory.now.seconds) }
                || array.specification.scheduling.queue.flatMap(inventory.state.shares.queue)?.isStopped == true
            guard isPast || !runs && !isHalted && inventory.projection(of: array, demand)?.end == .infinity else {
                return nil
            }
            let cause = isPast ? "Its deadline has passed" : "No node with the vCPUs for a task is running or booting"
            let sentence = "\(cause); its tasks are queued like any others."
            return .machine(.withdrawPromise(job: array.id, sentence: sentence, end: nil, time: inventory.now))
        }
    }

    private mutating func warning(for array: JobRecord, _ demand: Demand, _ inventory: MachineInventory) -> Command? {
        guard let deadline = array.deadlineOfTasks, deadline > inventory.now,
            let end = inventory.projection(of: array, demand)?.end, end > deadline.seconds
        else { return nil }
        warned.insert(array.id)
        let event = JobEvent.arrayLate(end: end < 9e9 ? Timestamp(seconds: end) : nil, deadline: deadline, after: cause)
        return .job(.note([event.decision(for: array.id, at: inventory.now)]))
    }

    private static func delay(in inventory: MachineInventory) -> String? {
        let now = inventory.now.seconds
        return inventory.records.indices.first {
            inventory.records[$0].power == .booting && inventory.fleet.readyTime(of: $0, now: now) < now
        }.map { "Machine \(inventory.records[$0].name) takes longer than expected." }
    }
}

extension MachineInventory {
    /// How long a wait may really take: boots differ, and the leader has to look and the provider to answer first.
    static func withSafetyMargin(_ seconds: Double) -> Double { 1.1 * seconds + 3 }

    /// How the tasks of an array fare that lack only room; nil when the whole array waits for something else.
    func projection(of array: JobRecord, _ demand: Demand) -> Fleet.Projection? {
        let waiting = state.jobs(in: .children(of: array.id)).filter {
            $0.state == .queued && $0.assignment == nil && !$0.isOnHold && $0.notBefore ?? now <= now
        }
        let count = waiting.count + (array.tasks?.implicitCount ?? 0)
        // A promise holds also while its own tasks fill all places of the array, or its quota.
        let isDue = array.hasAdmittedDeadline && array.mayQueueChildren && count > 0
        guard isDue || waiting.contains(where: { RescuePlan.lacksOnlyCapacity($0, state, now: now) }) else { return nil }
        return fleet.projection(of: array.id, tasks: count, demand, now: now.seconds)
    }

    /// Such as "two more `large`, about 1.10 EUR", for machines that are paid for so long.
    func costSummary(_ machines: [(machine: Int, seconds: Double)]) -> String {
        let words = ["one", "two", "three", "four", "five", "six", "seven", "eight", "nine"]
        let byClass = Dictionary(grouping: machines) { fleet.machines[$0.machine].classIndex }
        return byClass.sorted { $0.key < $1.key }.map { classIndex, machines in
            let settings = classes[classIndex]
            let count = machines.count
            let cost = settings.price * machines.reduce(0) { $0 + $1.seconds } / 3600
            return "\(count <= words.count ? words[count - 1] : "\(count)") more `\(settings.name)`"
                + (cost > 0 ? ", about \(settings.money(cost))" : "")
        }.joined(separator: " and ")
    }
}
