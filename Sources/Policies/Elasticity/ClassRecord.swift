import MachineRules

/// What has been learnt about a class, and spent on it.
struct ClassRecord: Sendable {
    /// What is spent of one budget.
    struct Spending {
        let budget: Budget
        var amount = 0.0
        /// Of the present period.
        var end = -Double.infinity
        var hasWarned = false

        var left: Double { budget.amount - amount }
    }

    /// Seconds; pauses grow no further, unless the class's first one is longer.
    static var backoffLimit: Double { 900 }
    /// A machine that is lost within so many seconds of joining flaps.
    static var flapWindow: Double { 3600 }

    /// The numbers of its machines.
    let machines: Range<Int>
    var boot: Double
    var wake: Double
    /// What the jobs on its machines hold, in thousandths of a vCPU.
    var heldMilliCPUs: Int64 = 0
    private(set) var paidCount = 0
    /// Of those, how many are on, and how many boot or stop.
    private(set) var (onCount, changingCount) = (0, 0)
    /// Of those, how many are pilots that wait in their queue.
    private var queuedCount = 0
    private let hasPilots: Bool
    var scaleUpDisabledCount = 0
    var spendings: [Spending]
    var backoffUntil = -Double.infinity
    /// Rounds of failed starts since a machine last joined.
    var failureCount = 0
    /// Rounds of machines lost on probation since one last went in order.
    var flapCount = 0
    private var lastFailure = -Double.infinity
    private var chargedUntil: Double
    private var isTimed = (boot: false, wake: false)

    init(_ settings: MachineClass, machines: Range<Int>, now: Double) {
        self.machines = machines
        boot = settings.boot
        wake = settings.wake ?? settings.boot
        chargedUntil = now
        spendings = settings.budgets.map { Spending(budget: $0) }
        hasPilots = settings.hasPilots
    }

    /// The machines that cost money now.
    var billedCount: Int { paidCount - queuedCount }

    /// Goes on from what was stored.
    mutating func restore(_ history: ClassHistory) {
        (boot, wake) = (history.boot ?? boot, history.wake ?? history.boot ?? wake)
        backoffUntil = history.pausedUntil
        lastFailure = history.lastFailure
        failureCount = history.failureCount
        flapCount = history.flapCount
        chargedUntil = history.chargedUntil ?? chargedUntil
        for (index, stored) in zip(spendings.indices, history.spendings) {
            (spendings[index].amount, spendings[index].end) = (stored.amount, stored.end)
            spendings[index].hasWarned = stored.hasWarned
        }
    }

    /// Writes down what `take` reads.
    func write(into history: inout ClassHistory) {
        if isTimed.boot { history.boot = boot }
        if isTimed.wake { history.wake = wake }
        history.pausedUntil = max(0, backoffUntil)
        history.lastFailure = max(0, lastFailure)
        history.failureCount = failureCount
        history.flapCount = flapCount
        history.chargedUntil = chargedUntil
        history.spendings = spendings.map { .init(amount: $0.amount, end: max(0, $0.end), hasWarned: $0.hasWarned) }
    }

    /// Counts a machine in, or with -1 out.
    mutating func count(_ power: Power, times: Int = 1) {
        switch power {
        case .off, .suspended: return
        case .on: onCount += times
        case .booting, .stopping: changingCount += times
        case .draining: break
        }
        paidCount += times
        if hasPilots, power == .booting { queuedCount += times }
    }

    /// Adds what the machines have cost since the last time; due before their number changes.
    mutating func charge(price: Double, until now: Double) {
        for index in spendings.indices {
            var seconds = max(0, now - chargedUntil)
            if now >= spendings[index].end {
                let period = spendings[index].budget.period(at: now)
                spendings[index] = Spending(budget: spendings[index].budget, end: period.upperBound)
                seconds = min(seconds, now - period.lowerBound)
            }
            spendings[index].amount += Double(billedCount) * price * seconds / 3600
        }
        chargedUntil = max(chargedUntil, now)
    }

    /// Pauses the class; machines that were asked for before its last failure belong to that round.
    mutating func fail(isFlap: Bool, since: Double, pause: Double, now: Double) {
        guard since > lastFailure else { return }
        if isFlap { flapCount += 1 } else { failureCount += 1 }
        let doublings = min(failureCount + flapCount - 1, 30)
        lastFailure = now
        backoffUntil = now + min(pause * Double(1 << doublings), max(pause, Self.backoffLimit))
    }

    /// Takes the time of a start: the newest counts for a third.
    mutating func recordBootTime(_ seconds: Double, wasSuspended: Bool) {
        if wasSuspended { wake += (seconds - wake) / 3 } else { boot += (seconds - boot) / 3 }
        if wasSuspended { isTimed.wake = true } else { isTimed.boot = true }
        failureCount = 0
    }
}
