package import ClusterModel
package import StateCore

/// A removed CA, whose certificates may no longer create tokens.
package struct RemovedUserAuthority: Sendable, Codable, Equatable {
    /// The fingerprint of its certificate.
    package let fingerprint: String
    /// The time by which every agent refuses this CA in TLS handshakes.
    package let until: Timestamp

    package init(fingerprint: String, at time: Timestamp) {
        self.fingerprint = fingerprint
        until = time + .seconds(60)
    }
}

/// Login providers, users and their keys.
package struct UserTable: Sendable, Codable, Equatable {
    /// The maximum number of users.
    package static let userLimit = 10_000
    /// The maximum number of keys of all users together.
    package static let keyLimit = 50_000
    /// The maximum number of keys of each kind per user.
    package static let keyLimitPerUser = 64
    private static let providerLimit = 8
    private static let originLimit = 8

    /// The login providers, sorted by name.
    package private(set) var providers: [LoginProvider] = []
    /// The users by name.
    package private(set) var records: [String: UserRecord] = [:]
    /// The keys by ID, including expired keys that are not pruned yet.
    private var keys: [String: UserKey] = [:]
    /// The hashes of ID tokens that were used, until they expire.
    private var usedTokens: [String: Timestamp] = [:]
    /// The most recently removed CA, kept to refuse requests that were authenticated just before its removal.
    package var removedAuthority: RemovedUserAuthority?

    package init() {}

    // MARK: Users

    /// The record of a user; nil when there is none.
    package subscript(user: UserID) -> UserRecord? {
        get { records[user.rawValue] }
        set { records[user.rawValue] = newValue }
    }

    /// A copy with only one user's record and keys, which lets the nodes that this user owns authenticate the user.
    package func restricted(to user: UserID) -> UserTable {
        var table = UserTable()
        table[user] = self[user]
        table.keys = keys.filter { $0.value.user == user }
        return table
    }

    /// The part that every worker needs: the login providers, and the names of the users whom it must refuse.
    ///
    /// It has no keys and no personal data, so logins and new tokens do not change it. An ended membership matters only
    /// to users who may own nodes.
    package func forWorkers(mayOwnNodes: (UserID) -> Bool) -> UserTable {
        var table = UserTable()
        table.providers = providers
        for index in providers.indices {
            table.providers[index].setupJob = nil
            table.providers[index].mappings = []
        }
        for record in records.values where record.isDisabled || mayOwnNodes(record.name) && !hasAccess(record) {
            var refused = UserRecord(name: record.name)
            refused.isDisabled = record.isDisabled
            if !record.isDisabled {
                refused.membership = LoginMembership(issuer: "", subject: "", time: .epoch)
                refused.membership?.isLapsed = true
            }
            table[record.name] = refused
        }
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
    package func expiry(of membership: LoginMembership) -> Timestamp? {
        provider(issuer: membership.issuer).map { membership.confirmed + $0.membershipLifetime }
    }

    /// Whether a user may have keys and running schedules.
    package func hasAccess(_ record: UserRecord) -> Bool {
        !record.isDisabled && record.membership.map { !$0.isLapsed && role(of: $0) != nil } ?? true
    }

    /// The users whose memberships have expired by this time but are not yet marked as lapsed, sorted by name.
    package func usersWithExpiredMembership(at time: Timestamp) -> [UserID] {
        records.values.filter { record in
            guard let membership = record.membership, !membership.isLapsed else { return false }
            return expiry(of: membership).map { $0 <= time } ?? false
        }.map(\.name).sorted()
    }

    /// Creates or replaces a provider.
    package mutating func set(_ provider: LoginProvider) throws(Refusal) {
        try provider.check()
        let others = providers.filter { $0.name != provider.name }
        if let duplicate = others.first(where: { $0.issuer == provider.issuer }) {
            throw Refusal(.conflict, "Provider \(duplicate.name) has this issuer already. Change that one.")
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
    package mutating func markUsed(_ login: Login) throws(Refusal) {
        guard usedTokens[login.tokenHash] == nil else {
            throw Refusal(.conflict, "This ID token has been used already. Log in again.")
        }
        prune(at: login.time)
        guard usedTokens.count < Self.keyLimit else {
            throw Refusal(.exhausted, "There were too many logins recently. Try again in ten minutes.")
        }
        usedTokens[login.tokenHash] = login.tokenExpires
    }

    // MARK: Keys

    /// The key with this ID, capped by its owner's membership; nil if it is unknown or its owner has no role.
    package func effectiveKey(_ id: String) -> UserKey? { keys[id].flatMap(cappedByMembership) }

    /// Caps a key's role and expiry at those of its owner's membership.
    ///
    /// This also applies to job tokens, which are stored in job records. The result is nil if the two roles have no
    /// permission in common.
    package func cappedByMembership(_ key: UserKey) -> UserKey? {
        var key = key
        guard let membership = self[key.user]?.membership else { return key }
        guard let role = role(of: membership), let expiry = expiry(of: membership) else { return nil }
        if role.permissions.isDisjoint(with: key.role.permissions) { return nil }
        if !role.permissions.allowRequests(of: key.role.permissions) { key.role = role }
        key.expires = min(key.expires, expiry)
        return key
    }

    /// The key with this hash, capped by its owner's membership; nil unless it is valid at the given time.
    package func key(hash: String, at time: Timestamp) -> UserKey? {
        effectiveKey(UserKey.id(of: hash)).flatMap { $0.hash == hash && time < $0.expires ? $0 : nil }
    }

    /// The keys that are valid at a time, in no order.
    package func keys(at time: Timestamp) -> [UserKey] {
        keys.keys.compactMap(effectiveKey).filter { time < $0.expires }
    }

    /// All valid keys with their effective permissions: first the given job tokens, then the table's own keys.
    ///
    /// The permissions of every token, link, session and login are computed here. They are the intersection of the
    /// key's role, the credential that created it, and its user's current role.
    package func credentials(
        at time: Timestamp,
        jobTokens: [UserKey] = []
    ) -> [(key: UserKey, permissions: UserPermissions)] {
        (jobTokens + Array(keys.values)).compactMap { stored in
            guard let key = cappedByMembership(stored), time < key.expires else { return nil }
            var permissions = stored.role.permissions.intersection(permissionLimit(of: key.user))
            if stored.role == .read, !creatorSeesAll(stored) { permissions.remove(.viewAll) }
            return (key, permissions)
        }
    }

    /// The maximum permissions that a user's keys may currently have.
    ///
    /// Only a login membership sets a limit, because certificates are not stored in the state.
    package func permissionLimit(of user: UserID) -> UserPermissions {
        guard let membership = self[user]?.membership else { return .admin }
        return membership.isLapsed ? [] : role(of: membership)?.permissions ?? []
    }

    private func creatorSeesAll(_ key: UserKey) -> Bool {
        if let recorded = key.makerSeesAll { return recorded }
        var creatorRoles: [UserRole?] = []
        for case .token(let id) in key.origins { creatorRoles.append(keys[id]?.role) }
        // Before state format 11 the creating certificate's role was not recorded, so assume that it was only `submit`.
        return !creatorRoles.contains(.submit) && (creatorRoles.contains(.admin) || self[key.user]?.membership != nil)
    }

    /// Registers a key.
    ///
    /// If the user has too many links, sessions or logins, the oldest of that kind is deleted.
    ///
    /// - Returns: false if the key is already registered.
    @discardableResult
    package mutating func add(_ key: UserKey) throws(Refusal) -> Bool {
        try check(key)
        if let existing = keys[key.id] {
            guard existing.hash != key.hash || existing.user != key.user else { return false }
            throw Refusal(.conflict, "Another key has the ID \(key.id). Run the command again.")
        }
        let userKeys = keys.values.filter { $0.user == key.user && $0.kind == key.kind && $0.expires > key.created }
        let isFull = userKeys.count >= Self.keyLimitPerUser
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
        if isFull, let oldest = userKeys.min(by: { ($0.created, $0.id) < ($1.created, $1.id) }) {
            keys[oldest.id] = nil
        }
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
            "The chain of tokens created from other tokens is too long. Use a certificate or a login."
        )
        guard self[key.user].map(hasAccess) ?? true else {
            throw Refusal(.conflict, "User \(key.user) has no access now. `godwit user show` says why.")
        }
        for case .token(let id) in key.origins where keys[id] == nil {
            throw Refusal(.conflict, "Token \(id) has been revoked.")
        }
    }

    /// Exchanges a login link for a session, and returns the session's key.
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

    /// Extends a renewable token and returns it; nil if no renewal is due.
    package mutating func renew(_ id: String, at time: Timestamp) throws(Refusal) -> UserKey? {
        guard var key = keys[id], key.isRenewable, time < key.expires else {
            throw Refusal(.conflict, "Token \(id) cannot be renewed. Ask an administrator for a new invitation.")
        }
        guard key.isDueForRenewal(at: time) else { return nil }
        key.expires = time + UserKey.lifetimeLimit
        key.grantLimit = key.expires
        keys[id] = key
        return key
    }

    /// Lets a user's tokens end on time if they permit more than the role that the user has now been invited with.
    package mutating func endRenewals(of user: UserID, exceeding role: UserRole) {
        for (id, key) in keys where key.user == user && key.isRenewable {
            if !role.permissions.isSuperset(of: key.role.permissions) { keys[id]?.isRenewable = false }
        }
    }

    /// Deletes a key and all keys derived from it, and returns the key; nil if it does not exist.
    package mutating func revoke(_ id: String) -> UserKey? {
        guard let key = keys.removeValue(forKey: id) else { return nil }
        removeKeys(madeWith: .token(id: id))
        return key
    }

    /// Deletes the keys that were derived from a revoked credential.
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
