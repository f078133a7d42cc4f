import JobModel
import Elasticity
import Queueing

/// A cloud provider with each class's delays and failure rates, which does its own billing.
struct SimulatedProvider {
    /// A future event of a machine, which is dropped if the machine is recreated first.
    struct ProviderEvent {
        var machine: Int
        var generation: Int
        var event: Machine.Event
    }

    let classes: [SimulatedClass]
    private var random: SeededGenerator
    private var generations: [Int]
    private var classIndices: [Int: Int] = [:]
    /// When billing began for each machine.
    private(set) var paidSince: [Double?]
    /// The number of billed machines in each class.
    private(set) var counts: [Int]
    /// The billed seconds of each class's stopped machines.
    private(set) var paidSeconds: [Double]

    init(_ classes: [SimulatedClass], machineCount: Int, seed: UInt64) {
        self.classes = classes
        random = SeededGenerator(seed: seed)
        generations = Array(repeating: 0, count: machineCount)
        paidSince = Array(repeating: nil, count: machineCount)
        counts = classes.map { _ in 0 }
        paidSeconds = classes.map { _ in 0 }
    }

    /// Begins to charge for a machine.
    mutating func startBilling(_ machine: Int, classIndex: Int, now: Double) {
        precondition(paidSince[machine] == nil, "machine \(machine) is started twice")
        paidSince[machine] = now
        classIndices[machine] = classIndex
        counts[classIndex] += 1
    }

    /// Executes an order, and returns the resulting event and its time, if there is one.
    mutating func execute(_ order: ScalingOrder, classIndex: Int, now: Double) -> (answer: ProviderEvent, time: Double)?
    {
        let machine = order.machine
        let simulated = classes[classIndex]
        func answer(_ event: Machine.Event) -> ProviderEvent {
            ProviderEvent(machine: machine, generation: generations[machine], event: event)
        }
        switch order.action {
        case .start, .wake:
            guard counts[classIndex] < simulated.quota else { return (answer(.refused), now) }
            startBilling(machine, classIndex: classIndex, now: now)
            let meanDelay = order.action == .wake ? simulated.settings.wakeSeconds ?? 0 : simulated.settings.bootSeconds
            let seconds = max(0, meanDelay + simulated.bootJitter * (2 * random.unit() - 1))
            return random.unit() < simulated.failureRate ? nil : (answer(.joined), now + seconds)
        case .suspend, .destroy:
            return random.unit() < simulated.failureRate ? nil : (answer(.stopped), now + simulated.shutdownSeconds)
        case .drain, .undrain: return nil
        }
    }

    /// Picks a random failure time for a machine that has just joined, up to twice its class's mean lifetime.
    mutating func randomFailure(of machine: Int, classIndex: Int, now: Double) -> (answer: ProviderEvent, time: Double)?
    {
        guard let lifetime = classes[classIndex].lifetime else { return nil }
        return (
            ProviderEvent(machine: machine, generation: generations[machine], event: .lost),
            now + 2 * lifetime * random.unit()
        )
    }

    /// Applies an event, and returns false if it is stale.
    mutating func deliver(_ answer: ProviderEvent, classIndex: Int, now: Double) -> Bool {
        guard answer.generation == generations[answer.machine] else { return false }
        if answer.event == .stopped, let since = paidSince[answer.machine].take() {
            paidSeconds[classIndex] += now - since
            counts[classIndex] -= 1
            generations[answer.machine] += 1
        }
        return true
    }

    /// When billing began for each machine of a class that has not stopped.
    func openBillingStarts(of classIndex: Int) -> [Double] {
        paidSince.indices.filter { classIndices[$0] == classIndex }.compactMap { paidSince[$0] }
    }

    /// Whether a class has more machines than its minimum and its spare capacity require.
    func hasSurplus(_ classIndex: Int, keepsSpare: Bool) -> Bool {
        let settings = classes[classIndex].settings
        let slots = Int((settings.spareMilliCPUs + settings.capacity.milliCPUs - 1) / settings.capacity.milliCPUs)
        return counts[classIndex] > max(settings.minimum, keepsSpare ? max(settings.spareMachines, slots) : 0)
    }
}
