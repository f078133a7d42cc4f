import MachineRules

/// The runtime state of a machine class: machine counts, measured boot times, backoff and spending.
struct MachineClassState: Sendable {
    /// The spending against one budget in its current period.
    struct Spending {
        let budget: Budget
        var amount = 0.0
        /// The end of the current period.
        var periodEnd = -Double.infinity
        var hasWarned = false

        var remaining: Double { budget.amount - amount }
    }

    /// The longest backoff in seconds, unless the class's initial backoff is longer.
    static var backoffLimit: Double { 900 }
    /// A machine that is lost within this many seconds of joining counts as flapping.
    static var flapWindow: Double { 3600 }

    /// The indices of the class's machines in the fleet.
    let machines: Range<Int>
    /// The expected seconds to boot a new machine; `wakeSeconds` is the same for resuming a suspended machine.
    var bootSeconds: Double
    var wakeSeconds: Double
    /// The CPU allocated to jobs on the class's machines.
    var allocatedMilliCPUs: Int64 = 0
    /// The number of machines that are neither off nor suspended.
    private(set) var paidCount = 0
    /// The number of machines that are on.
    private(set) var onCount = 0
    /// The number of machines that are booting or stopping.
    private(set) var transitioningCount = 0
    /// The number of pilots (nodes that run as batch jobs) that still wait in their batch queue.
    private var queuedCount = 0
    private let hasPilots: Bool
    var scaleUpDisabledCount = 0
    var spendings: [Spending]
    var backoffUntil = -Double.infinity
    /// The number of failed start rounds since a machine last joined; starts that fail together count as one round.
    var failureCount = 0
    /// The number of rounds in which machines flapped, since a machine last stopped normally or outlived `flapWindow`.
    var flapCount = 0
    private var lastFailure = -Double.infinity
    private var chargedUntil: Double
    private var isMeasured = (boot: false, wake: false)

    init(_ settings: MachineClass, machines: Range<Int>, now: Double) {
        self.machines = machines
        bootSeconds = settings.bootSeconds
        wakeSeconds = settings.wakeSeconds ?? settings.bootSeconds
        chargedUntil = now
        spendings = settings.budgets.map { Spending(budget: $0) }
        hasPilots = settings.hasPilots
    }

    /// The machines that cost money now.
    var billedCount: Int { paidCount - queuedCount }

    /// Loads the stored history of the class.
    mutating func restore(_ history: ClassHistory) {
        bootSeconds = history.boot ?? bootSeconds
        wakeSeconds = history.wake ?? history.boot ?? wakeSeconds
        backoffUntil = history.pausedUntil
        lastFailure = history.lastFailure
        failureCount = history.failureCount
        flapCount = history.flapCount
        chargedUntil = history.chargedUntil ?? chargedUntil
        for (index, stored) in zip(spendings.indices, history.spendings) {
            spendings[index].amount = stored.amount
            spendings[index].periodEnd = stored.end
            spendings[index].hasWarned = stored.hasWarned
        }
    }

    /// Saves the fields that `restore` loads.
    func write(into history: inout ClassHistory) {
        if isMeasured.boot { history.boot = bootSeconds }
        if isMeasured.wake { history.wake = wakeSeconds }
        history.pausedUntil = max(0, backoffUntil)
        history.lastFailure = max(0, lastFailure)
        history.failureCount = failureCount
        history.flapCount = flapCount
        history.chargedUntil = chargedUntil
        history.spendings = spendings.map {
            .init(amount: $0.amount, end: max(0, $0.periodEnd), hasWarned: $0.hasWarned)
        }
    }

    /// Adds a machine in the given power state to the counts, or removes it if `times` is -1.
    mutating func adjustCounts(_ power: PowerState, times: Int = 1) {
        switch power {
        case .off, .suspended: return
        case .on: onCount += times
        case .booting, .stopping: transitioningCount += times
        case .draining: break
        }
        paidCount += times
        if hasPilots, power == .booting { queuedCount += times }
    }

    /// Adds the cost since the previous call to each budget.
    ///
    /// Call it before the number of billed machines changes.
    mutating func charge(price: Double, until now: Double) {
        for index in spendings.indices {
            var seconds = max(0, now - chargedUntil)
            if now >= spendings[index].periodEnd {
                let period = spendings[index].budget.period(at: now)
                spendings[index] = Spending(budget: spendings[index].budget, periodEnd: period.upperBound)
                seconds = min(seconds, now - period.lowerBound)
            }
            spendings[index].amount += Double(billedCount) * price * seconds / 3600
        }
        chargedUntil = max(chargedUntil, now)
    }

    /// Records a failure and backs off exponentially.
    ///
    /// Machines that were requested before the previous failure belong to the same round, and do not extend the
    /// backoff.
    mutating func recordFailure(isFlap: Bool, since: Double, initialBackoff: Double, now: Double) {
        guard since > lastFailure else { return }
        if isFlap { flapCount += 1 } else { failureCount += 1 }
        let doublings = min(failureCount + flapCount - 1, 30)
        lastFailure = now
        backoffUntil = now + min(initialBackoff * Double(1 << doublings), max(initialBackoff, Self.backoffLimit))
    }

    /// Updates the moving average of the boot or wake time, in which the new sample has a weight of one third.
    mutating func recordBootTime(_ seconds: Double, wasSuspended: Bool) {
        if wasSuspended {
            wakeSeconds += (seconds - wakeSeconds) / 3
        } else {
            bootSeconds += (seconds - bootSeconds) / 3
        }
        if wasSuspended { isMeasured.wake = true } else { isMeasured.boot = true }
        failureCount = 0
    }
}
