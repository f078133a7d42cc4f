package import ClusterModel
package import Queueing

/// A pool of identical machines and its autoscaling settings.
///
/// Durations are in seconds. Prices and budgets share one currency.
package struct MachineClass: Sendable, Equatable {
    /// The class name; its machines are called `NAME-1`, `NAME-2` and so on by default.
    package var name: String
    /// Explicit machine names, of which there may be more than `maximum`.
    package var names: [String]?
    /// Whether machines of this class can currently be requested.
    package var isAvailable = true
    /// Whether autoscaling is paused, so that demand, minimum, spare capacity and budgets have no effect.
    package var isPaused = false
    /// Whether the machines are pilots: nodes that run as jobs of a batch system such as Slurm.
    ///
    /// Their boot time is the wait in the batch queue, which is free.
    package var hasPilots = false
    /// The resources of one machine, with a nonzero amount of CPU.
    package var capacity: ResourceVector
    /// The memory of each GPU, which simulations need for jobs that share GPUs.
    package var gpuMemory: ByteCount?
    /// The number of machines that stay on regardless of cost.
    package var minimum = 0
    /// The most machines that are paid for at any time.
    package var maximum: Int
    /// The number of spare machines that are kept running in addition to those that the jobs need.
    package var spareMachines = 0
    /// The spare CPU that is kept available in addition to the CPU that the jobs need.
    package var spareMilliCPUs: Int64 = 0
    /// The idle timeout; by default the restart time, and at least a minute.
    package var idleTimeout: Double?
    /// The initial estimate of the time from requesting a machine until it takes jobs.
    package var bootSeconds: Double
    /// The initial estimate of the time to resume a machine, or nil if machines are destroyed instead of suspended.
    package var wakeSeconds: Double?
    /// The time until a machine can be requested, because its site's gateway must start first.
    package var startDelay = 0.0
    /// The boot timeout; by default three times `bootSeconds`, and at least ten minutes.
    package var bootTimeout: Double?
    /// The time after which an unfinished stop order is repeated.
    package var shutdownTimeout = 300.0
    /// The initial backoff after a failure, which doubles with each further failure.
    package var initialBackoff = 30.0
    /// The hourly price of one machine, charged from its request until it has stopped.
    package var price = 0.0
    /// The suffix for amounts in messages, including its leading space.
    package var currency = ""
    /// Spending limits for the whole class.
    package var budgets: [Budget] = []

    package init(name: String, capacity: ResourceVector, maximum: Int, bootSeconds: Double) {
        self.name = name
        self.capacity = capacity
        self.maximum = maximum
        self.bootSeconds = bootSeconds
    }

    /// How long a machine may take to join.
    package var effectiveBootTimeout: Double { bootTimeout ?? max(600, 3 * bootSeconds) }

    /// Whether a job's memory and GPUs fit on one machine; a job can run on fewer vCPUs than it requests.
    package func fits(_ size: ResourceVector) -> Bool {
        ResourceVector(memoryBytes: size.memoryBytes, gpus: size.gpus).fits(capacity)
    }
}

/// A spending limit per period.
package struct Budget: Sendable, Equatable {
    /// The limit for each period; the unspent part does not carry over.
    package var amount: Double
    /// The period in seconds, aligned to the epoch, or nil for calendar months in UTC.
    package var period: Double?

    package init(amount: Double, period: Double?) {
        self.amount = amount
        self.period = period
    }

    /// The period that contains a time.
    func period(at moment: Double) -> Range<Double> {
        guard let period else {
            let month = Timestamp(seconds: moment).calendarMonth
            return month.lowerBound.seconds..<month.upperBound.seconds
        }
        let count = (moment / period).rounded(.down)
        return count * period..<(count + 1) * period
    }
}
