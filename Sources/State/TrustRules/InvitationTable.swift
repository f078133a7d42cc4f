package import JobModel
package import StateCore

/// Creates, redeems and revokes invitations.
///
/// Needs state format 10.
package enum InvitationCommand: SubsystemCommand {
    /// Creates an invitation, unless one with this key exists, so that the request can be repeated.
    case createInvitation(Invitation)
    /// Redeems an invitation.
    ///
    /// Repeating this with the same name and key does nothing, so a retry after a lost reply does not count as another
    /// use.
    case redeemInvitation(id: InvitationID, use: Invitation.Use)
    case revokeInvitation(id: InvitationID, by: UserID, time: Timestamp)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case createInvitation, redeemInvitation, revokeInvitation
    }

    package var requiredVersion: Int {
        guard case .createInvitation(let invitation) = self else { return 10 }
        if case .user(_, "call") = invitation.grant { return 11 }
        return invitation.origins.isEmpty ? 10 : 11
    }

    package var time: Timestamp? {
        switch self {
        case .createInvitation(let invitation): invitation.created
        case .redeemInvitation(_, let use): use.time
        case .revokeInvitation(_, _, let time): time
        }
    }
}

/// Allows whoever holds a token to get the certificate of a new node, or of one user.
package struct Invitation: Sendable, Codable, Equatable {
    /// The identity that the issued certificates get.
    package enum Grant: Sendable, Codable, Equatable {
        /// Node certificates, for which each machine chooses its own name.
        case nodes(site: SiteID, role: NodeRole)
        /// Nodes that belong to the user who invites them.
        case ownedNodes(site: SiteID)
        /// A user certificate, whose `role` is `read`, `call`, `submit` or `admin`.
        case user(name: UserID, role: String)
    }

    /// One certificate that was granted.
    package struct Use: Sendable, Codable, Equatable {
        /// The name of the node or user.
        package var name: String
        /// A hash of the public key that is certified.
        package var key: String
        /// The IP address from which the certificate was requested; empty if unknown.
        package var address: String
        package var time: Timestamp

        package init(name: String, key: String, address: String, time: Timestamp) {
            self.name = name
            self.key = key
            self.address = address
            self.time = time
        }
    }

    /// SHA-256 of the token's public key, 64 hexadecimal digits.
    package var keyHash: String
    package var cluster: ClusterID
    /// The fingerprint of the root CA that the token names.
    package var authority: String
    package var grant: Grant
    /// How many certificates it may grant.
    package var useLimit: Int
    package var by: UserID
    package var created: Timestamp
    package var expires: Timestamp
    package fileprivate(set) var uses: [Use] = []
    /// A revoked invitation grants no more certificates.
    package fileprivate(set) var isRevoked = false
    /// The names of the tokens, certificate and CA with which the invitation was created.
    ///
    /// Revoking any of them revokes the invitation.
    @OmitEmpty package var origins: [String] = []

    /// Does not validate the values; the table does.
    package init(
        keyHash: String,
        cluster: ClusterID,
        authority: String,
        grant: Grant,
        useLimit: Int,
        by: UserID,
        created: Timestamp,
        expires: Timestamp
    ) {
        self.keyHash = keyHash
        self.cluster = cluster
        self.authority = authority
        self.grant = grant
        self.useLimit = useLimit
        self.by = by
        self.created = created
        self.expires = expires
    }

    /// Its name in lists and in the audit log.
    package var id: InvitationID { InvitationID(keyHash: keyHash) }

    /// The redemption of this invitation for the given name and public key; nil if there was none.
    package func use(by name: String, key: String) -> Use? { uses.first { $0.name == name && $0.key == key } }
}

/// The invitations of a cluster, oldest first.
package struct InvitationTable: Sendable, Codable, Equatable {
    /// The maximum number of stored invitations, and of uses per invitation.
    package static let limit = 1024
    /// For user-owned nodes, the maximum number of invitations per user, and of uses per invitation.
    package static let ownedLimit = 32
    /// The maximum lifetime of an invitation.
    package static let lifetimeLimit = Duration.seconds(30 * 86_400)
    /// How long an expired invitation is kept, so that its holder is told why it fails and can repeat a request.
    package static let retention = Duration.seconds(86_400)

    package private(set) var all: [Invitation] = []

    package init() {}

    /// The invitation with an ID; nil when there is none.
    package subscript(id: InvitationID) -> Invitation? { position(of: id).map { all[$0] } }

    private func position(of id: InvitationID) -> Int? { all.firstIndex { $0.id == id } }

    /// Stores a new invitation.
    package mutating func add(_ invitation: Invitation, audit: inout AuditLog) throws(Refusal) {
        let recipients = try Self.check(invitation)
        if let existing = self[invitation.id] {
            guard existing.keyHash != invitation.keyHash else { return }
            throw Refusal(.conflict, "Another invitation has the ID \(existing.id). Run the command again.")
        }
        var prunedTable = self
        prunedTable.prune(at: invitation.created)
        if case .ownedNodes = invitation.grant,
            prunedTable.all.count >= Self.limit / 2
                || prunedTable.all.count(where: { $0.by == invitation.by }) >= Self.ownedLimit
        {
            throw Refusal(
                .exhausted,
                "A user has at most \(Self.ownedLimit) invitations and the cluster \(Self.limit / 2), each until a day "
                    + "after it expires. Use one of those, or wait."
            )
        }
        guard prunedTable.all.count < Self.limit else {
            throw Refusal(
                .exhausted,
                "The cluster stores at most \(Self.limit) invitations, each until a day after it expires. Wait, or "
                    + "issue the certificate with `godwit ca issue`."
            )
        }
        all = prunedTable.all + [invitation]
        audit.add(
            "Created invitation \(invitation.id) for \(recipients), valid until \(invitation.expires).",
            by: invitation.by.rawValue,
            at: invitation.created
        )
    }

    /// Validates an invitation, and returns a description of its recipients for the audit log.
    private static func check(_ invitation: Invitation) throws(Refusal) -> String {
        func require(_ condition: Bool, _ message: String) throws(Refusal) {
            guard condition else { throw Refusal(.invalid, message) }
        }
        let hash = invitation.keyHash
        let lifetime = invitation.expires - invitation.created
        try require(
            hash.utf8.count == 64 && hash.allSatisfy("0123456789abcdef".contains),
            "The hash of an invitation's key has 64 hexadecimal digits."
        )
        try require(lifetime >= .seconds(1) && lifetime <= lifetimeLimit, "An invitation is valid for 1s to 30d.")
        let nameFormat = "1 to 63 of a-z, 0-9 and -, and does not begin or end with -."
        switch invitation.grant {
        case .nodes(let site, let role):
            try require(isDNSLabel(site.rawValue), "The name of a site has \(nameFormat)")
            try require((1...limit).contains(invitation.useLimit), "An invitation has 1 to \(limit) uses.")
            return "\(invitation.useLimit) \(role.rawValue)\(invitation.useLimit == 1 ? "" : "s") at site \(site)"
        case .ownedNodes(let site):
            try require(isDNSLabel(site.rawValue), "The name of a site has \(nameFormat)")
            try require((1...ownedLimit).contains(invitation.useLimit), "An invitation has 1 to \(ownedLimit) uses.")
            return "\(invitation.useLimit) owned node\(invitation.useLimit == 1 ? "" : "s") at site \(site)"
        case .user(let name, let role):
            try require(isDNSLabel(name.rawValue), "The name of a user has \(nameFormat)")
            try require(invitation.useLimit == 1, "The invitation of a user has one use.")
            return "user \(name) with the role \(role)"
        }
    }

    /// Records a use that the caller has checked.
    package mutating func record(_ use: Invitation.Use, of id: InvitationID, audit: inout AuditLog) {
        guard let position = position(of: id) else { return }
        all[position].uses.append(use)
        let isUser = if case .user = all[position].grant { true } else { false }
        let origin = use.address.isEmpty ? "" : " from \(use.address)"
        audit.add(
            "\(isUser ? "User" : "Node") \(use.name) redeemed invitation \(id)\(origin).",
            by: isUser ? use.name : "node:\(use.name)",
            at: use.time
        )
    }

    /// Makes an invitation unusable; certificates that it has granted stay valid.
    package mutating func revoke(
        _ id: InvitationID,
        by user: UserID,
        at time: Timestamp,
        audit: inout AuditLog
    ) throws(Refusal) {
        guard let position = position(of: id) else {
            throw Refusal(.notFound, "No invitation has this ID. `godwit invite list` shows them all.")
        }
        guard !all[position].isRevoked else { return }
        all[position].isRevoked = true
        audit.add("Revoked invitation \(id).", by: user.rawValue, at: time)
    }

    /// Revokes all invitations that were created with this credential and still have uses left.
    package mutating func revoke(madeWith origin: String) {
        for (index, invitation) in all.enumerated() where invitation.origins.contains(origin) {
            if invitation.uses.count < invitation.useLimit { all[index].isRevoked = true }
        }
    }

    /// Revokes the invitations that a user has redeemed, so that the redemptions cannot be repeated.
    package mutating func revoke(redeemedBy user: UserID) {
        for (index, invitation) in all.enumerated() where !invitation.uses.isEmpty {
            if case .user(let name, _) = invitation.grant, name == user { all[index].isRevoked = true }
        }
    }

    /// Forgets invitations that expired more than ``retention`` ago.
    package mutating func prune(at time: Timestamp) {
        guard all.contains(where: { $0.expires + Self.retention <= time }) else { return }
        all.removeAll { $0.expires + Self.retention <= time }
    }
}
