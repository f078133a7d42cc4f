import ClusterModel

/// An action to take on one machine, with its reason.
package struct ScalingOrder: Sendable, Equatable {
    /// An idempotent operation on a machine.
    package enum Action: String, Sendable {
        case start, wake, suspend, destroy
        /// Stop placing jobs on the machine.
        case drain
        /// Resume placing jobs on the machine.
        case undrain
    }

    /// Why an order was given, with durations in seconds.
    package enum Reason: Sendable, Equatable {
        /// The machine is ready in `ready` seconds, and `count` jobs then start on it.
        case jobs(first: String, count: Int, ready: Double)
        /// No existing node can meet the job's deadline.
        case deadline(job: String, ready: Double)
        /// The machine replaces a pilot (a node that runs as a batch job) whose allocation ends before this job does.
        case succession(job: String, of: String)
        /// The pilot is still in its batch queue, and no job needs it.
        case unneeded
        case minimum, spare
        /// The class is above its maximum.
        case maximum
        /// The machine's certificate is due for renewal.
        case renewal
        /// The provider is reclaiming the machine.
        case reclaimed
        case failed
        case idle(Double)
        case notJoined(Double)
        case lost
        case notStopped(Double)
        case budgetSpent, budgetRenewed
        /// The machine is the gateway of a site in which this other machine runs or starts.
        case gateway(for: String)
        /// An administrator requested the action.
        case asked
        /// The scheduler of an external class needs the machine.
        case held
        /// That scheduler does not need the machine.
        case released
    }

    /// The machine's index in the fleet.
    package var machine: Int
    package var action: Action
    package var reason: Reason

    package init(machine: Int, action: Action, reason: Reason) {
        self.machine = machine
        self.action = action
        self.reason = reason
    }
}

/// The result of a reconcile pass.
package struct FleetPlan: Sendable {
    /// The orders, which can be executed in parallel.
    package var orders: [ScalingOrder] = []
    /// Budget warnings, each issued once per period.
    package var warnings: [BudgetWarning] = []
    /// When the next pass is due if no event occurs, or infinity if none is needed.
    package var nextPassTime = Double.infinity

    package init() {}
}

extension Fleet {
    /// Describes an order with its reason and the machine's price.
    package func message(for order: ScalingOrder) -> String {
        let machine = machines[order.machine]
        let settings = classes[machines[order.machine].classIndex]
        let why =
            switch order.reason {
            case .jobs(let first, let count, let ready):
                "job \(first)\(count > 1 ? " and \(count - 1) more" : "") would still wait when it is ready, in \(text(ready))"
            case .deadline(let job, let ready):
                "job \(job) needs it to meet its deadline, and it is ready in \(text(ready))"
            case .succession(let job, let other): "job \(job) outlasts the allocation of \(other)"
            case .unneeded: "it is still in the queue, and no job needs it any more"
            case .maximum: "\(settings.name) has a maximum of \(settings.maximum)"
            case .renewal: "its certificate is to be renewed"
            case .reclaimed: settings.hasPilots ? "its allocation ends" : "its provider reclaims it"
            case .failed: "its provider says that it has failed"
            case .minimum: "\(settings.name) has a minimum of \(settings.minimum)"
            case .spare: "\(settings.name) keeps spare capacity"
            case .idle(let seconds): "it has had no job for \(text(seconds))"
            case .notJoined(let seconds): "it has not joined within \(text(seconds))"
            case .lost: "it is lost"
            case .notStopped(let seconds): "it has not stopped within \(text(seconds))"
            case .budgetSpent: "the budget of \(settings.name) is spent"
            case .budgetRenewed: "the budget of \(settings.name) allows it again"
            case .gateway(let other): "\(other) needs a gateway"
            case .asked: "an administrator asked for it"
            case .held: "its scheduler holds it"
            case .released: "its scheduler does not hold it"
            }
        let verb = order.action.rawValue
        let price = settings.price > 0 ? " (\(settings.price.documentText)\(settings.currency) an hour)" : ""
        return "\(verb.prefix(1).uppercased())\(verb.dropFirst()) \(machine.name)\(price): \(why)."
    }

    func text(_ seconds: Double) -> String { Duration.seconds(saturating: seconds).text }
}

/// A warning that a machine class is running out of budget.
package struct BudgetWarning: Sendable, Equatable {
    /// The name of the machine class.
    package var className: String
    /// The text, which begins with the class name.
    package var message: String
}
