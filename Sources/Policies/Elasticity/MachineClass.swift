package import ClusterModel
package import Queueing

/// Machines that are alike, and the rules by which they come and go.
///
/// Lengths are seconds. Prices and budgets are in any one currency.
package struct MachineClass: Sendable, Equatable {
    /// Its machines are `NAME-1`, `NAME-2`, and so on.
    package var name: String
    /// Its machines, where they are called otherwise; they may be more than its maximum.
    package var names: [String]?
    /// Whether machines can be had at all.
    package var isAvailable = true
    /// Whether nothing is started or stopped for jobs, minimum, spare or budgets.
    package var isFrozen = false
    /// Whether its machines are pilots, whose boot is a wait in a queue and costs nothing.
    package var hasPilots = false
    /// What one machine has; it has some vCPUs.
    package var capacity: ResourceVector
    /// The memory of each of its GPUs, for replays of shares.
    package var gpuMemory: ByteCount?
    /// So many are on, whatever that costs.
    package var minimum = 0
    /// No more are paid for at any moment.
    package var maximum: Int
    /// So many more than the jobs need are kept on.
    package var spare = 0
    /// So many vCPUs more than the jobs need are kept on, in thousandths.
    package var spareMilliCPUs: Int64 = 0
    /// A machine goes after so long without a job; nil: after as long as it takes to come back, a minute at least.
    package var idle: Double?
    /// From the order until a new machine takes jobs; holds until one has been timed.
    package var boot: Double
    /// The same for one that was suspended; nil: machines are destroyed, not suspended.
    package var wake: Double?
    /// A machine that has not joined after so long has failed; nil: three times `boot`, ten minutes at least.
    package var bootLimit: Double?
    /// An order to stop that is not carried out after so long is given again.
    package var shutdownLimit = 300.0
    /// No machine is started for so long after a failure; twice as long after each further one.
    package var pause = 30.0
    /// Of one machine for an hour, from the order to start until it has stopped.
    package var price = 0.0
    /// Stands behind amounts, with its space.
    package var currency = ""
    /// What all its machines may cost together.
    package var budgets: [Budget] = []

    package init(name: String, capacity: ResourceVector, maximum: Int, boot: Double) {
        self.name = name
        self.capacity = capacity
        self.maximum = maximum
        self.boot = boot
    }

    /// How long a machine may take to join.
    package var effectiveBootLimit: Double { bootLimit ?? max(600, 3 * boot) }

    /// Whether a job of this size can run on one of its machines, if need be on fewer vCPUs than it can use.
    package func fits(_ size: ResourceVector) -> Bool { ResourceVector(memoryBytes: size.memoryBytes, gpus: size.gpus).fits(capacity) }
}

/// So much money for each period.
package struct Budget: Sendable, Equatable {
    /// For each period anew; what is left of one is lost.
    package var amount: Double
    /// Seconds, at whose multiples periods begin; nil: the months of the calendar, in UTC.
    package var period: Double?

    package init(amount: Double, period: Double?) {
        self.amount = amount
        self.period = period
    }

    /// The period in which a moment lies.
    func period(at moment: Double) -> Range<Double> {
        guard let period else {
            let month = Timestamp(seconds: moment).calendarMonth
            return month.lowerBound.seconds..<month.upperBound.seconds
        }
        let count = (moment / period).rounded(.down)
        return count * period..<(count + 1) * period
    }
}
