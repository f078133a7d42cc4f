package import ClusterModel
package import StateCore

/// A removed CA, whose certificates may no longer create tokens.
package struct RemovedUserAuthority: Sendable, Codable, Equatable {
    /// The fingerprint of its certificate.
    package let fingerprint: String
    /// By then every agent's handshakes refuse it.
    package let until: Timestamp

    package init(fingerprint: String, at time: Timestamp) {
        self.fingerprint = fingerprint
        until = time + .seconds(60)
    }
}

/// Login providers, users and their keys.
package struct UserTable: Sendable, Codable, Equatable {
    /// The most users.
    package static let userLimit = 10_000
    /// The most keys of all users together.
    package static let keyLimit = 50_000
    /// The most keys of one kind that a user has.
    package static let keyLimitPerUser = 64
    private static let providerLimit = 8
    private static let originLimit = 8

    /// By name.
    package private(set) var providers: [LoginProvider] = []
    /// By name.
    package private(set) var records: [String: UserRecord] = [:]
    /// By ID; expired ones stay until they are pruned.
    private var keys: [String: UserKey] = [:]
    /// The hashes of ID tokens that were used, until they expire.
    private var usedTokens: [String: Timestamp] = [:]
    /// The CA that was removed last, for requests that were checked just before; version 11.
    package var removedAuthority: RemovedUserAuthority?

    package init() {}

    // MARK: Users

    /// The record of a user; nil when there is none.
    package subscript(user: UserID) -> UserRecord? {
        get { records[user.rawValue] }
        set { records[user.rawValue] = newValue }
    }

    /// The keys of one user, by which that user's own agent knows them.
    package func restricted(to user: UserID) -> UserTable {
        var table = UserTable()
        table[user] = self[user]
        table.keys = keys.filter { $0.value.user == user }
        return table
    }

    /// The provider with an issuer; nil when there is none.
    package func provider(issuer: String) -> LoginProvider? { providers.first { $0.issuer == issuer } }

    /// The user whom a provider knows by a subject; nil before the first login.
    package func user(issuer: String, subject: String) -> UserRecord? {
        records.values.first {
            $0.membership?.issuer == issuer && $0.membership?.subject.utf8.elementsEqual(subject.utf8) == true
        }
    }

    /// The mappings that apply to a member now.
    package func mappings(of membership: LoginMembership) -> [GroupMapping] {
        provider(issuer: membership.issuer)?.mappings(of: membership.groups) ?? []
    }

    /// The role that a member's groups give; nil if none has a mapping.
    package func role(of membership: LoginMembership) -> UserRole? { UserRole(mappings: mappings(of: membership)) }

    /// When a membership lapses without another login; nil when its provider was removed.
    package func lapse(of membership: LoginMembership) -> Timestamp? {
        provider(issuer: membership.issuer).map { membership.confirmed + $0.membershipLifetime }
    }

    /// Whether a user may have keys and running schedules.
    package func hasAccess(_ record: UserRecord) -> Bool {
        !record.isDisabled && record.membership.map { !$0.isLapsed && role(of: $0) != nil } ?? true
    }

    /// The users whose memberships are to lapse at a time, by name.
    package func lapsing(at time: Timestamp) -> [UserID] {
        records.values.filter { record in
            guard let membership = record.membership, !membership.isLapsed else { return false }
            return lapse(of: membership).map { $0 <= time } ?? false
        }.map(\.name).sorted()
    }

    /// Creates or replaces a provider.
    package mutating func set(_ provider: LoginProvider) throws(Refusal) {
        try provider.check()
        let others = providers.filter { $0.name != provider.name }
        if let twin = others.first(where: { $0.issuer == provider.issuer }) {
            throw Refusal(.conflict, "Provider \(twin.name) has this issuer already. Change that one.")
        }
        guard others.count < Self.providerLimit else {
            throw Refusal(.exhausted, "There are \(Self.providerLimit) providers already. Remove one first.")
        }
        providers = (others + [provider]).sorted { $0.name < $1.name }
    }

    /// Removes a provider; its users keep their names.
    package mutating func removeProvider(_ name: String) throws(Refusal) {
        guard providers.contains(where: { $0.name == name }) else {
            throw Refusal(.notFound, "There is no such provider. `godwit access login show` lists them.")
        }
        providers.removeAll { $0.name == name }
    }

    /// Remembers an ID token, and refuses one that was used before.
    package mutating func spend(_ login: Login) throws(Refusal) {
        guard usedTokens[login.tokenHash] == nil else {
            throw Refusal(.conflict, "This ID token has been used already. Log in again.")
        }
        prune(at: login.time)
        guard usedTokens.count < Self.keyLimit else {
            throw Refusal(.exhausted, "Too many logins have come at once. Try again in ten minutes.")
        }
        usedTokens[login.tokenHash] = login.tokenExpires
    }

    // MARK: Keys

    /// A key with its role and expiry limited by its owner's membership; nil if it has ended permanently.
    package func current(_ id: String) -> UserKey? { keys[id].flatMap(limited) }

    /// Limits a key by its owner's membership; jobs' tokens, which are stored elsewhere, use this too.
    package func limited(_ key: UserKey) -> UserKey? {
        var key = key
        guard let membership = self[key.user]?.membership else { return key }
        guard let role = role(of: membership), let lapse = lapse(of: membership) else { return nil }
        if !role.permissions.allowRequests(of: key.role.permissions) { key.role = role }
        key.expires = min(key.expires, lapse)
        return key
    }

    /// The limited key with a hash, if it is valid at a time.
    package func key(hash: String, at time: Timestamp) -> UserKey? {
        current(UserKey.id(of: hash)).flatMap { $0.hash == hash && time < $0.expires ? $0 : nil }
    }

    /// The keys that are valid at a time, in no order.
    package func keys(at time: Timestamp) -> [UserKey] { keys.keys.compactMap(current).filter { time < $0.expires } }

    /// The given tokens of jobs and then the table's keys, as far as they are valid, with what their holders may do.
    ///
    /// Every token, link, session and login gets its permissions here: those that its role, the credential that made it
    /// and its user's present role all allow.
    package func credentials(
        at time: Timestamp,
        jobTokens: [UserKey] = []
    ) -> [(key: UserKey, permissions: UserPermissions)] {
        (jobTokens + Array(keys.values)).compactMap { stored in
            guard let key = limited(stored), time < key.expires else { return nil }
            var permissions = stored.role.permissions.intersection(permissionLimit(of: key.user))
            if stored.role == .read, !makerSeesAll(stored) { permissions.remove(.viewAll) }
            return (key, permissions)
        }
    }

    /// The most that a user may pass on now; only a membership sets a limit, as certificates are not in the state.
    package func permissionLimit(of user: UserID) -> UserPermissions {
        guard let membership = self[user]?.membership else { return .admin }
        return membership.isLapsed ? [] : role(of: membership)?.permissions ?? []
    }

    private func makerSeesAll(_ key: UserKey) -> Bool {
        if let recorded = key.makerSeesAll { return recorded }
        var makers: [UserRole?] = []
        for case .token(let id) in key.origins { makers.append(keys[id]?.role) }
        // Before version 11 the role of a certificate was not recorded, so it may have been a submitter's.
        return !makers.contains(.submit) && (makers.contains(.admin) || self[key.user]?.membership != nil)
    }

    /// Registers a key; the oldest link, session or login makes room when its user has too many.
    ///
    /// - Returns: false when it was there already.
    @discardableResult
    package mutating func add(_ key: UserKey) throws(Refusal) -> Bool {
        try check(key)
        if let known = keys[key.id] {
            guard known.hash != key.hash || known.user != key.user else { return false }
            throw Refusal(.conflict, "Another key has the ID \(key.id). Run the command again.")
        }
        let own = keys.values.filter { $0.user == key.user && $0.kind == key.kind && $0.expires > key.created }
        let isFull = own.count >= Self.keyLimitPerUser
        guard !isFull || key.kind != .token else {
            throw Refusal(
                .exhausted,
                "A user has at most \(Self.keyLimitPerUser) tokens. Revoke one with `godwit token revoke`."
            )
        }
        guard isFull || keys.values.count(where: { $0.expires > key.created }) < Self.keyLimit else {
            throw Refusal(
                .exhausted,
                "The cluster has \(Self.keyLimit) tokens and sessions. An administrator can revoke some."
            )
        }
        prune(at: key.created)
        if isFull, let oldest = own.min(by: { ($0.created, $0.id) < ($1.created, $1.id) }) { keys[oldest.id] = nil }
        keys[key.id] = key
        return true
    }

    private func check(_ key: UserKey) throws(Refusal) {
        try require(
            key.hash.utf8.count == 64 && key.hash.allSatisfy("0123456789abcdef".contains),
            "The hash of a key has 64 hexadecimal digits."
        )
        try require(
            key.name.utf8.count <= 100 && isPrintable(key.name),
            "The name of a token has at most 100 bytes, and no control characters."
        )
        try require(
            key.expires > key.created && key.expires - key.created <= UserKey.lifetimeLimit,
            "A token is valid for 1s to 366d."
        )
        try require(
            key.origins.count <= Self.originLimit,
            "Too many tokens were made one with another. Use a certificate or a login."
        )
        guard self[key.user].map(hasAccess) ?? true else {
            throw Refusal(.conflict, "User \(key.user) has no access now. `godwit user show` says why.")
        }
        for case .token(let id) in key.origins where keys[id] == nil {
            throw Refusal(.conflict, "Token \(id) has been revoked.")
        }
    }

    /// Replaces a link by a session, and returns that.
    package mutating func openSession(link: String, keyHash: String, at time: Timestamp) throws(Refusal) -> UserKey {
        guard var session = key(hash: link, at: time), let expires = session.sessionExpires, time < expires else {
            throw Refusal(.conflict, "This link has been used or has expired. Ask for a new one.")
        }
        session.hash = keyHash
        session.kind = .session
        session.sessionExpires = nil
        session.created = time
        session.expires = expires
        guard try add(session) else { throw Refusal(.invalid, "A session needs a new key.") }
        keys[UserKey.id(of: link)] = nil
        return session
    }

    /// Deletes a key with those that were made with it, and returns it; nil when there is none.
    package mutating func revoke(_ id: String) -> UserKey? {
        guard let key = keys.removeValue(forKey: id) else { return nil }
        removeKeys(madeWith: .token(id: id))
        return key
    }

    /// Deletes the keys that go back to something that was revoked.
    package mutating func removeKeys(madeWith origin: UserKey.Origin) { removeKeys { $0.origins.contains(origin) } }

    /// Deletes the keys that fulfil a condition.
    package mutating func removeKeys(where condition: (UserKey) -> Bool) {
        if keys.values.contains(where: condition) { keys = keys.filter { !condition($0.value) } }
    }

    /// Forgets expired keys and ID tokens.
    package mutating func prune(at time: Timestamp) {
        removeKeys { $0.expires <= time }
        if usedTokens.values.contains(where: { $0 <= time }) { usedTokens = usedTokens.filter { $0.value > time } }
    }
}
