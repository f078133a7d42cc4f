import JobModel

// Applies token and login commands, and updates the affected accounts, Unix users and schedules.
extension ClusterState {
    mutating func accept(_ command: UserCommand) throws(Refusal) -> Acceptance {
        // Work on a copy, because a command changes several tables and may be refused after the first change.
        var changed = self
        var acceptance = Acceptance()
        try changed.execute(command, into: &acceptance)
        // Revoke the keys and job tokens of all users who have lost access in a single pass over the jobs.
        let table = changed.users
        if table.records != users.records || table.providers != users.providers {
            changed.revokeKeys(into: &acceptance) { table[$0.user].map(table.hasAccess) == false }
        }
        self = changed
        return acceptance
    }

    private mutating func execute(_ command: UserCommand, into acceptance: inout Acceptance) throws(Refusal) {
        switch command {
        case .createKey(let key):
            guard try users.add(key) else { return }
            if has(.credentialOrigins), isRevoked(key) { throw Refusal(.conflict, "Your credential has been revoked.") }
            let message = "Created \(key.kind) \(key.id) with the role \(key.role), valid until \(key.expires)."
            auditLog.add(message, reason: Reason(.tokenChanged), by: key.user.rawValue, at: key.created)
        case .revokeKey(let id, let user, let time):
            guard let key = users.revoke(id) else { return }
            revokeKeys(madeWith: .token(id: id), into: &acceptance)
            // A repeated acceptance of the invitation would register the same token again.
            if key.isRenewable { invitations.revoke(redeemedBy: key.user) }
            let message = "Revoked \(key.kind) \(id) of user \(key.user)."
            auditLog.add(message, reason: Reason(.tokenChanged), by: user.rawValue, at: time)
        case .renewKey(let id, let time):
            guard let key = try users.renew(id, at: time) else { return }
            let message = "Renewed token \(id) until \(key.expires)."
            auditLog.add(message, reason: Reason(.tokenChanged), by: key.user.rawValue, at: time)
        case .openSession(let link, let hash, let time):
            let key = try users.openSession(link: link, keyHash: hash, at: time)
            let message = "Opened session \(key.id) with link \(UserKey.id(of: link))."
            auditLog.add(message, reason: Reason(.userLoggedIn), by: key.user.rawValue, at: time)
        case .setLoginProvider(let provider, let user, let time):
            try set(provider, by: user, at: time)
            try reconcileAll(by: user, at: time, into: &acceptance)
        case .removeLoginProvider(let name, let user, let time):
            try users.removeProvider(name)
            auditLog.add("Login provider \(name) is removed.", by: user.rawValue, at: time)
            try reconcileAll(by: user, at: time, into: &acceptance)
        case .logIn(let login): try logIn(login, into: &acceptance)
        case .lapseMemberships(let time):
            for name in users.usersWithExpiredMembership(at: time) {
                users[name]?.membership?.isLapsed = true
                addAuditEntry("The membership of user \(name) has lapsed.", by: Self.leader, at: time)
                try reconcile(name, by: Self.leader, at: time, into: &acceptance)
            }
        case .disableUser(let name, let isDisabled, let user, let time):
            guard try set(name, isDisabled: isDisabled, by: user) else { return }
            addAuditEntry("User \(name) is \(isDisabled ? "disabled" : "enabled").", by: user, at: time)
            try reconcile(name, by: user, at: time, into: &acceptance)
        case .finishSetup(let name, let result, let time):
            guard users[name]?.membership?.setup == .pending else { return }
            users[name]?.membership?.setup = result
            let outcome = if case .submitted(let job) = result { "is job \(job)" } else { "was refused" }
            addAuditEntry("The set-up job of user \(name) \(outcome).", by: Self.leader, at: time)
        case .transferData(let name, let successor, let names, let user, let time):
            try transferData(of: name, to: successor, only: names, by: user, at: time)
        case .removeUser(let removal): try remove(removal, into: &acceptance)
        case .recordRequests(let notes, let node): try auditLog.add(notes, from: node)
        }
    }

    /// Deletes the tokens and sessions that an accepted revocation invalidates.
    mutating func revokeKeys(after command: TrustCommand, into acceptance: inout Acceptance) {
        switch command {
        case .trust(let added) where added.fingerprint == users.removedAuthority?.fingerprint:
            users.removedAuthority = nil
        case .distrust(let fingerprint, _, let time):
            if has(.credentialOrigins) {
                users.removedAuthority = RemovedUserAuthority(fingerprint: fingerprint, at: time)
            }
            revokeKeys(madeWith: .authority(fingerprint: fingerprint), into: &acceptance)
        case .revoke(let revocation):
            switch revocation.subject {
            case .certificate(let serial, _): revokeKeys(madeWith: UserKey.Origin(serial: serial), into: &acceptance)
            case .identity(let uri):
                revokeKeys(into: &acceptance) { uri.hasSuffix("/user/\($0.user)") }
                guard has(.accessLocks), let name = user(inURI: uri) else { break }
                var record = users[name] ?? UserRecord(name: name)
                record.revoked = max(revocation.time, record.revoked ?? .epoch)
                users[name] = record
            }
        default: break
        }
    }

    /// Revokes a new job's token if the submitter's credential was revoked between authentication and this commit.
    mutating func endTokenIfRevoked(into acceptance: inout Acceptance) {
        guard let id = acceptance.submitted, let token = job(id)?.token, isRevoked(token) else { return }
        revokeKeys(into: &acceptance) { $0 == token }
    }

    private func isRevoked(_ token: UserKey) -> Bool {
        if let record = users[token.user], !users.hasAccess(record) { return true }
        for case .token(let id) in token.origins where users.effectiveKey(id) == nil { return true }
        if let removed = users.removedAuthority, token.created < removed.until,
            token.origins.contains(.authority(fingerprint: removed.fingerprint))
        {
            return true
        }
        return revocations.contains { revocation in
            switch revocation.subject {
            case .certificate(let serial, _): return token.origins.contains(UserKey.Origin(serial: serial))
            case .identity where !has(.credentialOrigins): return false
            case .identity(let uri):
                return user(inURI: uri) == token.user && token.authenticated ?? token.created <= revocation.time
            }
        }
    }

    /// The user of this cluster whom an identity names.
    private func user(inURI uri: String) -> UserID? {
        let parts = uri.split(separator: "/").map(String.init)
        guard parts.count == 4, parts[2] == "user", isDNSLabel(parts[3]) else { return nil }
        return clusterID == nil || clusterID?.rawValue == parts[1] ? UserID(rawValue: parts[3]) : nil
    }

    private mutating func revokeKeys(madeWith origin: UserKey.Origin, into acceptance: inout Acceptance) {
        revokeKeys(into: &acceptance) { $0.origins.contains(origin) }
        invitations.revoke(madeWith: origin.name)
    }

    private mutating func revokeKeys(into acceptance: inout Acceptance, where shouldRevoke: (UserKey) -> Bool) {
        users.removeKeys(where: shouldRevoke)
        jobTable.revokeJobTokens(into: &acceptance, where: shouldRevoke)
        acceptance.changed = Set(acceptance.changed).sorted()
    }

    private static let leader = UserID(rawValue: "leader")

    mutating func addAuditEntry(_ message: String, by user: UserID, at time: Timestamp) {
        auditLog.add(message, reason: Reason(.userChanged), by: user.rawValue, at: time)
    }

    // MARK: Providers and disabled users

    private mutating func set(_ provider: LoginProvider, by user: UserID, at time: Timestamp) throws(Refusal) {
        let before = users.providers.first { $0.name == provider.name }?.mappings ?? []
        try users.set(provider)
        auditLog.add("Login provider \(provider.name) is set: issuer \(provider.issuer).", by: user.rawValue, at: time)
        for mapping in provider.mappings where !before.contains(mapping) {
            if let name = mapping.account, shares.account(name) == nil || name == ShareAccount.defaultName {
                throw Refusal(
                    .notFound,
                    "There is no account '\(name.rawValue.prefix(70))' that can have members. Create one with "
                        + "`godwit account set`."
                )
            }
            let account = mapping.account.map { " and the account \($0)" } ?? ""
            let message = "Group '\(mapping.group)' of \(provider.name) has the role \(mapping.role)\(account)."
            auditLog.add(message, by: user.rawValue, at: time)
        }
        for mapping in before where provider.mappings(of: [mapping.group]).isEmpty {
            auditLog.add("Group '\(mapping.group)' of \(provider.name) has no role.", by: user.rawValue, at: time)
        }
    }

    /// Disables or enables a user, and returns whether that changed anything.
    private mutating func set(_ name: UserID, isDisabled: Bool, by user: UserID) throws(Refusal) -> Bool {
        guard isDNSLabel(name.rawValue) else {
            throw Refusal(.invalid, "A user's name must be 1 to 63 characters of a-z, 0-9 and -.")
        }
        guard name != user || !isDisabled else {
            throw Refusal(.conflict, "You cannot disable yourself. Ask another administrator.")
        }
        var record = users[name] ?? UserRecord(name: name)
        guard record.isDisabled != isDisabled || (!isDisabled && record.revoked != nil) else { return false }
        if users[name] == nil { try requireBelowUserLimit() }
        record.isDisabled = isDisabled
        if !isDisabled {
            record.revoked = nil
            record.isRemoved = false
        }
        users[name] = record
        return true
    }

    private func requireBelowUserLimit() throws(Refusal) {
        guard users.records.values.count(where: { !$0.isRemoved }) >= UserTable.userLimit else { return }
        throw Refusal(.exhausted, "The cluster has \(UserTable.userLimit) users. `godwit user remove` makes room.")
    }

    // MARK: Logins

    private mutating func logIn(_ login: Login, into acceptance: inout Acceptance) throws(Refusal) {
        guard let provider = users.provider(issuer: login.issuer) else {
            throw Refusal(.conflict, "This provider has been removed. Ask an administrator.")
        }
        // A retried login has already created its key, possibly under an earlier leader.
        guard users.key(hash: login.keyHash, at: login.time) == nil else { return }
        let known = users.user(issuer: login.issuer, subject: login.subject)
        let role = UserRole(mappings: provider.mappings(of: login.groups))
        guard known != nil || role != nil, known?.isRemoved != true else { return }
        try users.markUsed(login)
        var record = if let known { known } else { try createUser(login, provider) }
        record.membership?.groups = login.groups
        record.membership?.email = login.email
        record.membership?.confirmed = login.time
        record.membership?.isLapsed = false
        if case .refused = record.membership?.setup { record.membership?.setup = .pending }
        users[record.name] = record
        try reconcile(record.name, by: Self.leader, at: login.time, into: &acceptance)
        guard let role, !record.isDisabled else {
            let why = record.isDisabled ? "the user is disabled" : "no group has a role"
            return addAuditEntry("User \(record.name) was refused at login: \(why).", by: record.name, at: login.time)
        }
        let key = UserKey(
            hash: login.keyHash,
            kind: login.isSession ? .session : .login,
            user: record.name,
            role: role,
            created: login.time,
            expires: login.time + provider.loginLifetime
        )
        try users.add(key)
        // Ignore a failure, so that the limit on volumes cannot block a login. The first job that mounts the home
        // volume tries again to create it.
        if role.permissions.contains(.run) { try? createHome(of: record.name, at: login.time) }
        let origin = login.address.isEmpty ? "" : " from \(login.address)"
        let message = "Logged in at \(provider.name)\(origin) with the role \(role), as \(key.kind) \(key.id)."
        auditLog.add(message, reason: Reason(.userLoggedIn), by: record.name.rawValue, at: login.time)
    }

    private mutating func createUser(_ login: Login, _ provider: LoginProvider) throws(Refusal) -> UserRecord {
        try requireBelowUserLimit()
        guard let name = provider.userNames(for: login.name).first(where: { !isTaken($0, at: login.time) }) else {
            throw Refusal(.exhausted, "No user name is free. Ask an administrator.")
        }
        var record = UserRecord(name: name)
        record.membership = LoginMembership(issuer: login.issuer, subject: login.subject, time: login.time)
        if provider.setupJob != nil { record.membership?.setup = .pending }
        addAuditEntry(
            "User \(name) is created for subject '\(login.subject)' of \(provider.name).",
            by: name,
            at: login.time
        )
        let mappings = provider.mappings(of: login.groups)
        if let quota = mappings.compactMap(\.quota).first {
            var account = shares.effectiveSettings(of: AccountID(rawValue: name.rawValue))
            let timeLimit = account.quota.timeLimit
            account.quota = quota
            account.quota.timeLimit = timeLimit
            _ = try accept(ShareCommand.setAccountShare(account, by: Self.leader, time: login.time))
        }
        if let range = provider.unixUsers {
            let uid = try unixID(for: login, in: range, claim: provider.uidClaim)
            record.assignedUID = uid
            let account = UnixUser(uid: uid, gid: mappings.compactMap(\.unixGroup).first ?? uid)
            _ = try access.apply(.setAccount(account, user: name, by: Self.leader, time: login.time), audit: &auditLog)
        }
        return record
    }

    /// Whether a new user of this name would inherit jobs, secrets, an account, a Unix user, paths or host names.
    private func isTaken(_ name: UserID, at time: Timestamp) -> Bool {
        if volumes.all.contains(where: { $0.id.owner == name }) { return true }
        if has(.reservedGranteeNames), hasData(for: name) { return true }
        return users[name] != nil || knows(user: name, at: time) || access.unixUser(of: name) != nil
            || shares.accounts.contains { $0.name.rawValue == name.rawValue || $0.members.contains(name) }
            || datasets.all.contains { $0.owner == name }
            || access.paths.contains { $0.user == name } || access.routeClaims.contains { $0.user == name }
    }

    private func unixID(for login: Login, in range: ClosedRange<UInt32>, claim: String?) throws(Refusal) -> UInt32 {
        if let claim {
            if let uid = login.uid, range.contains(uid) { return uid }
            throw Refusal(
                .invalid,
                "The provider's claim '\(claim)' is missing or not within \(range.lowerBound)-\(range.upperBound). Ask "
                    + "an administrator to check `godwit access login show`."
            )
        }
        // Takes an ID above all assigned ones, because files of a removed user may still have that user's ID.
        let assignedUIDs = access.accounts.values.map(\.uid) + users.records.values.compactMap(\.assignedUID)
        let uid = assignedUIDs.filter(range.contains).max().map { $0 + 1 } ?? range.lowerBound
        guard range.contains(uid) else {
            throw Refusal(.exhausted, "No Unix user ID is free. Ask an administrator to widen --unix-users.")
        }
        return uid
    }

    // MARK: Reconciling accounts, keys and schedules

    private mutating func reconcileAll(
        by actor: UserID,
        at time: Timestamp,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        for name in users.records.values.map(\.name).sorted() {
            try reconcile(name, by: actor, at: time, into: &acceptance)
        }
    }

    /// Brings a user's accounts, keys and schedules in line with the record.
    private mutating func reconcile(
        _ name: UserID,
        by actor: UserID,
        at time: Timestamp,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        guard var record = users[name] else { return }
        if let membership = record.membership {
            let wanted = Set(users.mappings(of: membership).compactMap(\.account))
            for account in wanted.union(membership.accounts).sorted() {
                try set(name, isMember: wanted.contains(account), of: account, by: actor, at: time)
            }
            record.membership?.accounts = wanted.sorted()
        }
        let hasAccess = users.hasAccess(record)
        let schedules: [JobID]
        if hasAccess {
            schedules = record.heldSchedules.filter { job($0)?.blockers.hold != nil }
            record.heldSchedules = []
        } else {
            users.removeKeys { $0.user == name }
            let recurring = Array(jobs(in: .scheduled)) + jobs(in: .functions)
            schedules = recurring.filter { $0.submitter == name && $0.blockers.hold == nil }.map(\.id)
            record.heldSchedules += schedules
        }
        users[name] = record
        guard !schedules.isEmpty else { return }
        let control = JobControl(hasAccess ? .release : .hold, by: actor, isAdministrator: true, time: time)
        // Ignore a failure to hold the schedules, which must not block revoking their owner's access.
        guard let controlResult = try? jobTable.apply(.steer(control, jobs: schedules), shares: shares, in: context)
        else {
            return
        }
        acceptance.changed = Set(acceptance.changed + controlResult.changed).sorted()
        acceptance.decisions += controlResult.decisions
    }

    private mutating func set(
        _ user: UserID,
        isMember: Bool,
        of name: AccountID,
        by actor: UserID,
        at time: Timestamp
    ) throws(Refusal) {
        guard var account = shares.account(name), account.members.contains(user) != isMember else { return }
        account.members = (account.members.filter { $0 != user } + (isMember ? [user] : [])).sorted()
        do { _ = try accept(ShareCommand.setAccountShare(account, by: actor, time: time)) } catch {
            throw Refusal(
                .exhausted,
                "Account '\(name)' cannot take more members. An administrator can remove former ones with `godwit "
                    + "account set`, or map the group to a quota of each user's own."
            )
        }
    }
}
