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
        if before == nil { try licences.admit(specification.resources.licences) }
        let isNewAccount = before == nil || before?.account != options.account
        if isNewAccount {
            options.account = try chooseAccount(
                options.account.map(storedName),
                for: user,
                isAdministrator: isAdministrator
            )
        }
        let settings = effectiveSettings(of: options.account ?? AccountID(rawValue: user.rawValue))
        if isNewAccount { try requireCapacity(for: specification, in: settings) }
        if !isAdministrator, options.priority > max(settings.highestPriority, isNewAccount ? 0 : before?.priority ?? 0)
        {
            throw Refusal(
                .invalid,
                "Account '\(settings.name)' allows priorities up to \(settings.highestPriority). Ask for less, or have an "
                    + "administrator run `godwit account set \(settings.name) --highest-priority \(options.priority)`."
            )
        }
        // If the account's highest priority is negative, the default priority is lowered instead of refused.
        if !isAdministrator, isNewAccount { options.priority = min(options.priority, settings.highestPriority) }
        let isNewQueue = isNewAccount || before?.queue != options.queue
        if isNewQueue {
            options.queue = options.queue ?? queues.first(where: \.isDefault)?.name
            if let name = options.queue { try requireQueue(name, openTo: isAdministrator ? nil : settings.name) }
        }
        // An administrator may give one job a longer time limit than its account allows.
        let isNewTimeLimit = before?.timeLimit != options.timeLimit
        if specification.type.servesRequests {
            // A service never ends. Enforcing a time limit would kill its instances, and ignoring the limit would let
            // anybody evade it, so the service is refused.
            if isNewQueue, !isAdministrator, let (_, source) = timeLimit(of: options, by: settings) {
                throw Refusal(
                    .invalid,
                    "A service cannot run in \(source), which has a time limit. Choose another, or have an administrator "
                        + "remove the limit with `--time-limit none`."
                )
            }
        } else if before != nil && isNewTimeLimit ? !isAdministrator : isNewQueue {
            try applyTimeLimit(&options, by: settings)
        }
        if let name = options.reservation, isNewAccount || before?.reservation != name {
            try requireReservation(name, for: specification, openTo: isAdministrator ? nil : settings.name, at: time)
        }
        if before == nil, let runTimeLimit = options.timeLimit, case .cpuTime(let work, _) = specification.objective {
            let minimumRunTime = specification.declaredRunTime ?? work / specification.resources.cpus.rawValue
            try require(
                minimumRunTime <= runTimeLimit,
                specification.declaredRunTime == nil
                    ? "Its CPU time takes at least \(minimumRunTime.text), and its time limit is \(runTimeLimit.text). Give it more time or vCPUs."
                    : "It runs for \(minimumRunTime.text), and its time limit is \(runTimeLimit.text). Give it more time."
            )
        }
        var admitted = specification
        admitted.scheduling = options
        return admitted
    }

    /// The account of a user's work that names none; nil for a personal account that has no record.
    package func defaultAccount(of user: UserID) -> AccountID? {
        try? chooseAccount(nil, for: user, isAdministrator: false)
    }

    /// The account that a job means; as in Slurm, its case does not matter.
    private func storedName(_ name: AccountID) -> AccountID {
        guard account(name) == nil else { return name }
        let wanted = name.rawValue.lowercased()
        return accounts.first { $0.name.rawValue.lowercased() == wanted }?.name ?? name
    }

    private func chooseAccount(
        _ requested: AccountID?,
        for user: UserID,
        isAdministrator: Bool
    ) throws(Refusal) -> AccountID? {
        let personalAccount = AccountID(rawValue: user.rawValue)
        let usableAccounts = accounts.lazy.filter { $0.hasMember(user) }.map(\.name)
        guard let requested else {
            if usableAccounts.contains(personalAccount) { return personalAccount }
            // A job without an account is charged to the account with the user's name. If that name belongs to a group
            // account, check the user's access as if the user had chosen that account.
            guard usableAccounts.isEmpty, account(personalAccount) != nil else { return usableAccounts.first }
            return try chooseAccount(personalAccount, for: user, isAdministrator: false)
        }
        // A member of an account gets no personal account, which would evade the quota.
        if usableAccounts.contains(requested)
            || (requested == personalAccount && usableAccounts.isEmpty && account(personalAccount) == nil)
        {
            return requested
        }
        guard account(requested) != nil else { throw .unknown("account", requested, among: accounts.map(\.name)) }
        try require(requested != ShareAccount.defaultName, "No job can be charged to 'default'. Leave `account` out.")
        try require(
            isAdministrator && account(requested)?.excludes(user) != true,
            "\(user) is not a member of account '\(requested)'. Have an administrator run `godwit account set \(requested) "
                + "--add-member \(user)`."
        )
        return requested
    }

    private func requireCapacity(for job: JobSpecification, in settings: ShareAccount) throws(Refusal) {
        try settings.requireSite(for: job)
        try require(
            settings.quota.memory == nil || job.resources.memory != nil,
            "Account '\(settings.name)' has a quota of memory. Say what the job needs with `resources.memory`."
        )
        guard let limit = settings.quota.limitExceeded(by: Amounts(job.resources).totalForGang(job.memberCount)) else {
            return
        }
        throw Refusal(
            .invalid,
            "The job could never start: account '\(settings.name)' may have \(limit) at once. Ask for less, or have an "
                + "administrator raise that with `godwit account set \(settings.name)`."
        )
    }

    private func requireQueue(_ name: QueueID, openTo account: AccountID?) throws(Refusal) {
        guard let queue = queue(name) else { throw .unknown("queue", name, among: queues.map(\.name)) }
        guard let account, !queue.admits(account) else { return }
        throw Refusal(.invalid, "Queue '\(name)' is not for account '\(account)'. Choose one of `godwit queue list`.")
    }

    /// The shorter of the account's and the queue's time limit.
    private func timeLimit(
        of options: SchedulingOptions,
        by settings: ShareAccount
    ) -> (maximum: Duration, source: String)? {
        var bounds = settings.quota.timeLimit.map { [($0, "account '\(settings.name)'")] } ?? []
        if let queue = options.queue.flatMap(queue), let maximum = queue.timeLimit {
            bounds.append((maximum, "queue '\(queue.name)'"))
        }
        return bounds.min { $0.0 < $1.0 }
    }

    private func applyTimeLimit(_ options: inout SchedulingOptions, by settings: ShareAccount) throws(Refusal) {
        guard let (maximum, source) = timeLimit(of: options, by: settings) else { return }
        let requested = options.timeLimit ?? maximum
        try require(
            requested <= maximum,
            "The time limit of \(source) is \(maximum.documentText). Ask for that or less."
        )
        options.timeLimit = requested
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
            "The job asks for more than reservation '\(name)' reserves per node. `godwit queue list` shows how much that is."
        )
    }
}
