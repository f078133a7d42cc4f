import JobModel

// Locks jobs, so that they cannot start, when their owner loses access or an account or queue membership.
// `reconcileDatasets` makes the corresponding check for dataset grants.
extension ClusterState {
    /// A warning that a lost node may not learn of a revocation; empty if no node is lost.
    package var revocationWarnings: [String] {
        members.filter { $0.state == .lost }.prefix(1).map {
            "Node \($0.node) is lost. If its agent still runs, it answers read requests with this credential."
        }
    }

    /// Updates the jobs' access locks, in the same log entry that changes a job or its owner's permissions.
    ///
    /// Runs, calls, tasks and instances created later in that entry need no check, because they copy a checked record.
    mutating func updateAccessLocks(after command: Command, from oldVersion: Int, into acceptance: inout Acceptance) {
        let isUpgrade = !StateFeature.accessLocks.exists(in: oldVersion)
        // A single node's command to raise the state version has no timestamp, so use that of the last audit entry.
        guard has(.accessLocks), let time = command.time ?? (isUpgrade ? audit.last?.time : nil) else { return }
        var changes: [(job: JobID, lock: AccessLock?)] = []
        if isUpgrade || command.mayChangePermissions {
            let before = self
            shares.updateAccounts { before.markIfGroup(&$0, at: time) }
            visit(.live) { job in
                if case let lock = lock(for: job), lock != job.blockers.lock { changes.append((job.id, lock)) }
                return true
            }
        } else if !command.isMeasurement, !users.records.isEmpty || !shares.accounts.isEmpty || !shares.queues.isEmpty {
            for job in acceptance.changed.lazy.compactMap(job) where !job.state.isFinal {
                if case let lock = lock(for: job), lock != job.blockers.lock { changes.append((job.id, lock)) }
            }
        }
        guard !changes.isEmpty else { return }
        for (job, lock) in changes { jobTable.setLock(lock, of: job, at: time, in: context, into: &acceptance) }
        if command.time == nil { jobTable.propagateChanges(&acceptance, at: time, in: context) }
        acceptance.changed = Set(acceptance.changed).sorted()
    }

    private func lock(for job: JobRecord) -> AccessLock? {
        // A gang member's lock is set through its gang, and a GPU server's through its client.
        guard job.role.hasOwnLifecycle, !job.isGPUServer else { return job.blockers.lock }
        if let owner = users[job.submitter] {
            if owner.isDisabled { return .ownerDisabled }
            if let revoked = owner.revoked, admissionTime(of: job) <= revoked { return .ownerRevoked }
        }
        if shares.account(job.shareAccount)?.excludes(job.submitter) == true { return .membershipEnded }
        let queue = job.specification.scheduling.queue.flatMap(shares.queue)
        if queue?.formerAccounts.contains(job.shareAccount) == true { return .queueClosed }
        return awaitsImageScan(job) ? .imageScan : nil
    }

    private func admissionTime(of job: JobRecord) -> Timestamp {
        max(job.parent.flatMap(self.job).map(admissionTime) ?? job.submitted, job.blockers.readmitted ?? .epoch)
    }

    /// Fills in the fields of an account or queue that clients may not set: its former members, and whether it is a
    /// group.
    func recordingMembers(of command: ShareCommand) -> ShareCommand {
        if has(.accessLocks), case .setQueue(var queue, let user, let time) = command,
            let old = shares.queue(queue.name)
        {
            var former = Set(old.formerAccounts)
            visit(.live) { job in
                if job.specification.scheduling.queue == old.name, old.admits(job.shareAccount) {
                    former.insert(job.shareAccount)
                }
                return true
            }
            former = former.filter { !queue.admits($0) }
            queue.formerAccounts = former.sorted()
            return .setQueue(queue, by: user, time: time)
        }
        guard has(.accessLocks), case .setAccountShare(var account, let user, let time) = command else {
            return command
        }
        let old = shares.account(account.name)
        account.isGroup = old?.isGroup
        markIfGroup(&account, at: time)
        let former = Set(old?.members ?? []).union(old?.formerMembers ?? []).subtracting(account.members)
        account.formerMembers = former.sorted()
        return .setAccountShare(account, by: user, time: time)
    }

    /// Marks an account as a group once it has a member or a teacher.
    ///
    /// An existing user with the account's name becomes an explicit member, and so keeps access.
    private func markIfGroup(_ account: inout ShareAccount, at time: Timestamp) {
        guard account.isGroup == nil, !account.members.isEmpty || account.teachers?.isEmpty == false else { return }
        account.isGroup = true
        let user = UserID(rawValue: account.name.rawValue)
        if knows(user: user, at: time) { account.members = Set(account.members + [user]).sorted() }
    }

    /// The live top-level jobs, arrays, workflows, schedules, services and functions that match a condition.
    package func topLevelJobs(where isSelected: (JobRecord) -> Bool) -> [JobRecord] {
        var found: [JobRecord] = []
        visit(.live) { job in
            if job.parent == nil, isSelected(job) { found.append(job) }
            return true
        }
        return found
    }
}

extension Command {
    fileprivate var mayChangePermissions: Bool {
        switch self {
        case .user(.createKey), .user(.revokeKey), .user(.openSession), .user(.recordRequests): false
        case .user, .share(.setAccountShare), .share(.removeAccountShare), .share(.setQueue), .trust(.revoke): true
        case .steer(.steer(let control, _)): control.verb == .release && control.isAdministrator
        default: false
        }
    }
}
