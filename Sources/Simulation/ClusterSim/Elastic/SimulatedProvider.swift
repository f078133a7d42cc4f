import JobModel
import Elasticity
import Queueing

/// Carries out orders as badly as its classes say, and keeps books of its own.
struct SimulatedProvider {
    /// News of a machine, which holds unless the machine has begun another life by then.
    struct Answer {
        var machine: Int
        var life: Int
        var news: Machine.Event
    }

    let classes: [SimulatedClass]
    private var random: SeededGenerator
    private var lives: [Int]
    private var kinds: [Int: Int] = [:]
    /// By machine: since when it is paid for.
    private(set) var paidSince: [Double?]
    /// By class: the machines that are paid for now.
    private(set) var counts: [Int]
    /// By class: what the machines that have stopped were paid for.
    private(set) var paidSeconds: [Double]

    init(_ classes: [SimulatedClass], machineCount: Int, seed: UInt64) {
        self.classes = classes
        random = SeededGenerator(seed: seed)
        lives = Array(repeating: 0, count: machineCount)
        paidSince = Array(repeating: nil, count: machineCount)
        (counts, paidSeconds) = (classes.map { _ in 0 }, classes.map { _ in 0 })
    }

    /// Begins to charge for a machine.
    mutating func make(_ machine: Int, kind: Int, now: Double) {
        precondition(paidSince[machine] == nil, "machine \(machine) is started twice")
        paidSince[machine] = now
        kinds[machine] = kind
        counts[kind] += 1
    }

    /// What will come of an order, and when; nil when nothing does.
    mutating func carryOut(_ order: Order, kind: Int, now: Double) -> (answer: Answer, time: Double)? {
        let machine = order.machine
        let simulated = classes[kind]
        func answer(_ news: Machine.Event) -> Answer { Answer(machine: machine, life: lives[machine], news: news) }
        switch order.action {
        case .start, .wake:
            guard counts[kind] < simulated.quota else { return (answer(.refused), now) }
            make(machine, kind: kind, now: now)
            let usual = order.action == .wake ? simulated.settings.wake ?? 0 : simulated.settings.boot
            let seconds = max(0, usual + simulated.spread * (2 * random.unit() - 1))
            return random.unit() < simulated.failureRate ? nil : (answer(.joined), now + seconds)
        case .suspend, .destroy:
            return random.unit() < simulated.failureRate ? nil : (answer(.stopped), now + simulated.shutdown)
        case .drain, .undrain: return nil
        }
    }

    /// When a machine that has just joined will vanish: at any time up to twice its class's lifetime.
    mutating func loss(of machine: Int, kind: Int, now: Double) -> (answer: Answer, time: Double)? {
        guard let lifetime = classes[kind].lifetime else { return nil }
        return (Answer(machine: machine, life: lives[machine], news: .lost), now + 2 * lifetime * random.unit())
    }

    /// Lets an answer come true; false when it is of an earlier life.
    mutating func deliver(_ answer: Answer, kind: Int, now: Double) -> Bool {
        guard answer.life == lives[answer.machine] else { return false }
        if answer.news == .stopped, let since = paidSince[answer.machine].take() {
            paidSeconds[kind] += now - since
            counts[kind] -= 1
            lives[answer.machine] += 1
        }
        return true
    }

    /// Since when each machine of a class is paid for that has not stopped.
    func staying(of kind: Int) -> [Double] {
        paidSince.indices.filter { kinds[$0] == kind }.compactMap { paidSince[$0] }
    }

    /// Whether a class has more machines than it keeps without any job.
    func hasSurplus(_ kind: Int, keepsSpare: Bool) -> Bool {
        let settings = classes[kind].settings
        let slots = Int((settings.spareMilliCPUs + settings.capacity.milliCPUs - 1) / settings.capacity.milliCPUs)
        return counts[kind] > max(settings.minimum, keepsSpare ? max(settings.spare, slots) : 0)
    }
}
