package import JobModel
package import StateCore

// Resolves a job's scheduling options, and checks them against its account, queue and reservation.
extension ShareTable {
    /// Checks a job's scheduling options, and fills in the default account, queue and time limit.
    ///
    /// For an update, `before` has the previous options, which are not checked again.
    package func admit(
        _ specification: JobSpecification,
        of user: UserID,
        isAdministrator: Bool,
        before: SchedulingOptions? = nil,
        at time: Timestamp
    ) throws(Refusal) -> JobSpecification {
        var options = specification.scheduling
        try check(priority: options.priority, timeLimit: options.timeLimit)
        let isNewAccount = before == nil || before?.account != options.account
        if isNewAccount { options.account = try choose(options.account, for: user, isAdministrator: isAdministrator) }
        let rules = rules(of: options.account ?? AccountID(rawValue: user.rawValue))
        if isNewAccount { try requireCapacity(for: specification, in: rules) }
        if !isAdministrator, options.priority > max(rules.highestPriority, isNewAccount ? 0 : before?.priority ?? 0) {
            throw Refusal(
                .invalid,
                "Account '\(rules.name)' allows priorities up to \(rules.highestPriority). Ask for less, or have an "
                    + "administrator run `godwit account set \(rules.name) --highest-priority \(options.priority)`."
            )
        }
        // If the account's highest priority is negative, the default priority is lowered instead of refused.
        if !isAdministrator, isNewAccount { options.priority = min(options.priority, rules.highestPriority) }
        let isNewQueue = isNewAccount || before?.queue != options.queue
        if isNewQueue {
            options.queue = options.queue ?? queues.first(where: \.isDefault)?.name
            if let name = options.queue { try requireQueue(name, openTo: isAdministrator ? nil : rules.name) }
        }
        // An administrator may give one job a longer time limit than its account allows.
        let isNewRun = before?.timeLimit != options.timeLimit
        if specification.type.servesRequests {
            // A service never ends. Enforcing a time limit would kill its instances, and ignoring the limit would let
            // anybody evade it, so the service is refused.
            if isNewQueue, !isAdministrator, let (_, whose) = timeLimit(of: options, by: rules) {
                throw Refusal(
                    .invalid,
                    "A service cannot run in \(whose), which has a time limit. Choose another, or have an administrator "
                        + "remove the limit with `--time-limit none`."
                )
            }
        } else if before != nil && isNewRun ? !isAdministrator : isNewQueue {
            try applyTimeLimit(&options, by: rules)
        }
        if let name = options.reservation, isNewAccount || before?.reservation != name {
            try requireReservation(name, for: specification, openTo: isAdministrator ? nil : rules.name, at: time)
        }
        if before == nil, let run = options.timeLimit, case .cpuTime(let work, _) = specification.objective {
            let least = specification.declaredRunTime ?? work / specification.resources.cpus.rawValue
            try require(
                least <= run,
                specification.declaredRunTime == nil
                    ? "Its CPU time takes at least \(least.text), and its time limit is \(run.text). Give it more time or vCPUs."
                    : "It runs for \(least.text), and its time limit is \(run.text). Give it more time."
            )
        }
        var admitted = specification
        admitted.scheduling = options
        return admitted
    }

    private func choose(_ wanted: AccountID?, for user: UserID, isAdministrator: Bool) throws(Refusal) -> AccountID? {
        let own = AccountID(rawValue: user.rawValue)
        let usable = accounts.lazy.filter { $0.hasMember(user) }.map(\.name)
        guard let wanted else {
            if usable.contains(own) { return own }
            // If a group account has the user's name, a job without an account would be charged to that group. Check it
            // like an explicit choice.
            guard usable.isEmpty, account(own) != nil else { return usable.first }
            return try choose(own, for: user, isAdministrator: false)
        }
        // A member of an account gets no personal account, which would evade the quota.
        if usable.contains(wanted) || (wanted == own && usable.isEmpty && account(own) == nil) { return wanted }
        guard account(wanted) != nil else { throw .unknown("account", wanted, among: accounts.map(\.name)) }
        try require(wanted != ShareAccount.standard, "No job can be charged to 'default'. Leave `account` out.")
        try require(
            isAdministrator && account(wanted)?.excludes(user) != true,
            "\(user) is not a member of account '\(wanted)'. Have an administrator run `godwit account set \(wanted) "
                + "--add-member \(user)`."
        )
        return wanted
    }

    private func requireCapacity(for job: JobSpecification, in rules: ShareAccount) throws(Refusal) {
        try require(
            rules.quota.memory == nil || job.resources.memory != nil,
            "Account '\(rules.name)' has a quota of memory. Say what the job needs with `resources.memory`."
        )
        guard let limit = rules.quota.exceeded(by: Amounts(job.resources).ofMembers(job.memberCount)) else { return }
        throw Refusal(
            .invalid,
            "The job could never start: account '\(rules.name)' may have \(limit) at once. Ask for less, or have an "
                + "administrator raise that with `godwit account set \(rules.name)`."
        )
    }

    private func requireQueue(_ name: QueueID, openTo account: AccountID?) throws(Refusal) {
        guard let queue = queue(name) else { throw .unknown("queue", name, among: queues.map(\.name)) }
        guard let account, !queue.admits(account) else { return }
        throw Refusal(.invalid, "Queue '\(name)' is not for account '\(account)'. Choose one of `godwit queue list`.")
    }

    /// The shorter of the account's and the queue's time limit.
    private func timeLimit(of options: SchedulingOptions, by rules: ShareAccount) -> (most: Duration, whose: String)? {
        var bounds = rules.quota.timeLimit.map { [($0, "account '\(rules.name)'")] } ?? []
        if let queue = options.queue.flatMap(queue), let most = queue.timeLimit {
            bounds.append((most, "queue '\(queue.name)'"))
        }
        return bounds.min { $0.0 < $1.0 }
    }

    private func applyTimeLimit(_ options: inout SchedulingOptions, by rules: ShareAccount) throws(Refusal) {
        guard let (most, whose) = timeLimit(of: options, by: rules) else { return }
        let wanted = options.timeLimit ?? most
        try require(wanted <= most, "The time limit of \(whose) is \(most.documentText). Ask for that or less.")
        options.timeLimit = wanted
    }

    private func requireReservation(
        _ name: ReservationID,
        for job: JobSpecification,
        openTo account: AccountID?,
        at time: Timestamp
    ) throws(Refusal) {
        guard let reserved = reservation(name), reserved.end > time else {
            throw .unknown("reservation", name, among: reservations.filter { $0.end > time }.map(\.name))
        }
        if let account, !reserved.accounts.contains(account) {
            throw Refusal(.invalid, "Reservation '\(name)' is not for account '\(account)'. Leave `reservation` out.")
        }
        try require(
            reserved.each.map(Amounts(job.resources).fits) ?? true,
            "The job asks for more than reservation '\(name)' has of a node. `godwit queue list` shows how much that is."
        )
    }
}
