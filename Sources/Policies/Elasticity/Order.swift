import ClusterModel

/// What is to be done with one machine, and why.
package struct Order: Sendable, Equatable {
    /// Each can be carried out twice without harm.
    package enum Action: String, Sendable {
        case start, wake, suspend, destroy
        /// It gets no more jobs.
        case drain
        /// It gets jobs again.
        case undrain
    }

    /// Lengths are seconds.
    package enum Reason: Sendable, Equatable {
        /// So many jobs start on it the moment it is ready, after so long.
        case jobs(first: String, count: Int, ready: Double)
        /// No node that is there keeps the deadline of this job.
        case deadline(job: String, ready: Double)
        /// This job outlasts the allocation of another pilot.
        case succession(job: String, of: String)
        /// It is a pilot in the queue, and no job waits for it.
        case unneeded
        case minimum, spare
        /// Its class may not have so many.
        case maximum
        /// Its certificate is to be renewed.
        case renewal
        /// Its provider takes it back.
        case reclaimed
        case failed
        case idle(Double)
        case notJoined(Double)
        case lost
        case notStopped(Double)
        case budgetSpent, budgetRenewed
        /// Somebody else has decided.
        case asked
    }

    /// By its number in the fleet.
    package var machine: Int
    package var action: Action
    package var reason: Reason

    package init(machine: Int, action: Action, reason: Reason) {
        self.machine = machine
        self.action = action
        self.reason = reason
    }
}

/// What a look at the fleet came to.
package struct Plan: Sendable {
    /// None waits for another.
    package var orders: [Order] = []
    /// Sentences for administrators; each is said once.
    package var warnings: [BudgetWarning] = []
    /// When to look again although nothing has happened; infinity when there is no need.
    package var deadline = Double.infinity

    package init() {}
}

extension Fleet {
    /// An order with its reason and its price, as one sentence.
    package func message(for order: Order) -> String {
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
            case .asked: "an administrator asked for it"
            }
        let verb = order.action.rawValue
        let price = settings.price > 0 ? " (\(settings.price.documentText)\(settings.currency) an hour)" : ""
        return "\(verb.prefix(1).uppercased())\(verb.dropFirst()) \(machine.name)\(price): \(why)."
    }

    func text(_ seconds: Double) -> String { Duration.seconds(saturating: seconds).text }
}

/// Says that a machine class is running out of budget.
package struct BudgetWarning: Sendable, Equatable {
    /// The class.
    package var className: String
    /// Begins with the name of the class.
    package var message: String
}
