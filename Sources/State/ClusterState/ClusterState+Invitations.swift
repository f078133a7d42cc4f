package import JobModel

extension Invitation {
    /// Whether an invitation can still be redeemed, and why not.
    package enum Condition: String, Sendable {
        case open, used, expired, revoked
    }

    /// The URI SAN of the certificate that this invitation grants to a node or user.
    package func uri(of name: String) -> String {
        switch grant {
        case .nodes(let site, _), .ownedNodes(let site): "spiffe://\(cluster)/site/\(site)/node/\(name)"
        case .user(let user, _): uri(ofUser: user)
        }
    }

    fileprivate func uri(ofUser user: UserID) -> String { "spiffe://\(cluster)/user/\(user)" }
}

// The rules for redeeming invitations, the join tokens with which nodes and users get their first certificate.
extension ClusterState {
    /// Whether an invitation can be redeemed at a time.
    ///
    /// An invitation also counts as revoked if its creator or its invitee is revoked or disabled.
    package func condition(of invitation: Invitation, at time: Timestamp) -> Invitation.Condition {
        var users = [invitation.by]
        if case .user(let name, _) = invitation.grant { users.append(name) }
        if users.contains(where: { self.users[$0]?.isDisabled == true }) { return .revoked }
        if invitation.isRevoked
            || users.contains(where: { isRevokedSince(invitation.uri(ofUser: $0), invitation.created) })
        {
            return .revoked
        }
        if invitation.uses.count >= invitation.useLimit { return .used }
        return time < invitation.expires ? .open : .expired
    }

    /// Whether an invitation that is still listed and not revoked has certified a key for this user and role.
    package func hasInvited(_ user: UserID, as role: UserRole, key: String, at time: Timestamp) -> Bool {
        let grant = Invitation.Grant.user(name: user, role: role.rawValue)
        return invitations.all.contains { invitation in
            guard invitation.grant == grant, invitation.use(by: user.rawValue, key: key) != nil else { return false }
            let end: Timestamp = invitation.expires + InvitationTable.retention
            return time < end && condition(of: invitation, at: time) == .used
        }
    }

    /// The role of each user's single sign-on or latest invitation, where the state still shows it.
    ///
    /// The state has no record of certificates, so their holders appear only for a day after they were invited.
    package func knownRoles(at time: Timestamp) -> [UserID: UserRole] {
        var roles: [UserID: UserRole] = [:]
        var granted: [(time: Timestamp, user: UserID, role: UserRole)] = []
        for key in users.keys(at: time) where key.isRenewable {
            granted.append((time: key.created, user: key.user, role: key.role))
        }
        for invitation in invitations.all {
            guard case .user(let name, let text) = invitation.grant, let role = UserRole(rawValue: text) else {
                continue
            }
            if condition(of: invitation, at: time) == .open { roles[name] = role }
            // An older use may have been followed by an invitation with a lesser role that is forgotten by now.
            guard let use = invitation.uses.last, time < use.time + InvitationTable.retention,
                !isRevokedSince(invitation.uri(ofUser: name), use.time)
            else { continue }
            granted.append((time: use.time, user: name, role: role))
        }
        for grant in granted.sorted(by: { $0.time < $1.time }) { roles[grant.user] = grant.role }
        for record in users.records.values {
            if let membership = record.membership { roles[record.name] = users.role(of: membership) }
        }
        return roles
    }

    /// Why the creator of an invitation now lacks the role that it requires; nil if they still have that role.
    ///
    /// The leader checks this before it proposes. Checking in `apply` would change the outcome of commands that are
    /// already in stored logs.
    package func refusal(forCreatorOf invitation: Invitation) -> Refusal? {
        let needed: UserRole = if case .ownedNodes = invitation.grant { .submit } else { .admin }
        if users.permissionLimit(of: invitation.by).allowRequests(of: needed.permissions) { return nil }
        return Refusal(
            .conflict,
            "This invitation needs the role \(needed), which the login of user \(invitation.by) does not have now. Ask "
                + "an administrator for a new one."
        )
    }

    /// Whether the state mentions a user of this name, or has an open invitation for one.
    ///
    /// The state has no list of users with certificates, so this searches jobs, secrets and the audit log.
    package func knows(user: UserID, at time: Timestamp) -> Bool {
        let isInvited = invitations.all.contains { invitation in
            guard case .user(user, _) = invitation.grant else { return false }
            return condition(of: invitation, at: time) == .open
        }
        return isInvited || users[user] != nil || secrets.all.contains { $0.owner == user }
            || jobs.contains { $0.submitter == user }
            || audit.contains { $0.by == user.rawValue }
    }

    /// The addresses of up to five agents that an invitee is likely to reach.
    ///
    /// Invited users get agents of the site `home`.
    package func addresses(for grant: Invitation.Grant, home: SiteID) -> [String] {
        guard case .nodes(let site, let role) = grant else { return seeds(at: home) }
        let siteSeeds = seeds(at: site)
        guard siteSeeds.isEmpty || role == .gateway else { return siteSeeds }
        let gateways = nodes.filter { $0.state == .active && $0.role == .gateway && $0.site != site }
        let found = (siteSeeds.prefix(3) + gateways.map(\.address)).prefix(5)
        return found.isEmpty ? seeds(at: home) : Array(found)
    }

    mutating func accept(_ command: InvitationCommand) throws(Refusal) -> Acceptance {
        switch command {
        case .createInvitation(let invitation):
            if case .ownedNodes = invitation.grant, let refusal = refusal(ofOwner: invitation.by) { throw refusal }
            for name in invitation.origins where name.hasPrefix("token/") {
                let id = String(name.trimmingPrefix("token/"))
                if users.effectiveKey(id) == nil { throw Refusal(.conflict, "Token \(id) has been revoked.") }
            }
            try invitations.add(invitation, audit: &auditLog)
        case .redeemInvitation(let id, let use): try redeem(id, use)
        case .revokeInvitation(let id, let user, let time):
            try invitations.revoke(id, by: user, at: time, audit: &auditLog)
        }
        return Acceptance()
    }

    private mutating func redeem(_ id: InvitationID, _ use: Invitation.Use) throws(Refusal) {
        func refusal(_ why: String) -> Refusal {
            Refusal(.conflict, "Invitation \(id) \(why). Ask an administrator for a new one.")
        }
        guard let invitation = invitations[id] else { throw refusal("is not known to this cluster") }
        let condition = condition(of: invitation, at: use.time)
        guard condition != .revoked else { throw refusal("was revoked") }
        if let earlier = invitation.use(by: use.name, key: use.key) {
            guard isRevokedSince(invitation.uri(of: use.name), earlier.time) else { return }
            throw refusal("granted a certificate that has been revoked")
        }
        if condition == .used, case .user = invitation.grant {
            throw Refusal(
                .conflict,
                "Invitation \(id) has been used up. If you accepted it in a browser, open your personal link. "
                    + "Otherwise ask an administrator for a new one."
            )
        }
        guard condition != .used else { throw refusal("has been used up") }
        guard condition != .expired else { throw refusal("expired at \(invitation.expires)") }
        switch invitation.grant {
        case .nodes: try requireUnusedName(NodeID(rawValue: use.name), for: use.key)
        case .ownedNodes:
            let name = NodeID(rawValue: use.name)
            guard name.owner == invitation.by else { throw refusal("is for nodes called \(invitation.by)--NAME") }
            if let refusal = self.refusal(ofOwner: invitation.by) { throw refusal }
            try requireUnusedName(name, for: use.key)
        case .user(let name, let role):
            guard use.name == name.rawValue else { throw refusal("is for user \(name)") }
            if let granted = UserRole(rawValue: role) { users.endRenewals(of: name, exceeding: granted) }
        }
        invitations.record(use, of: id, audit: &auditLog)
    }

    private func requireUnusedName(_ name: NodeID, for key: String) throws(Refusal) {
        guard isDNSLabel(name.rawValue) else { throw Refusal(.invalid, "The name of a node must be a DNS label.") }
        let remedy = "Choose another name with --name"
        let record = node(name)
        if let record, record.state != .left {
            throw Refusal(
                .conflict,
                "The cluster has a node \(name) already. \(remedy), or run `godwit node remove \(name)` if this "
                    + "machine replaces it."
            )
        }
        if let owner = machines.classes.first(where: { $0.nodes.isEmpty && $0.number(of: name) != nil }) {
            throw Refusal(.conflict, "The name \(name) belongs to machine class \(owner.name). \(remedy).")
        }
        // A machine that has redeemed an invitation has no node record until its agent starts, so check those names
        // too.
        let left = record?.since ?? .epoch
        let holder = invitations.all.first { other in
            if case .user = other.grant { return false }
            return !other.isRevoked
                && other.uses.contains { $0.name == name.rawValue && $0.key != key && $0.time >= left }
        }
        guard let holder else { return }
        throw Refusal(
            .conflict,
            "Another machine has taken the name \(name) and has not started its agent yet. \(remedy), or run "
                + "`godwit invite revoke \(holder.id)` if that machine is gone."
        )
    }

    /// Whether an identity was revoked at or after the given time.
    private func isRevokedSince(_ uri: String, _ time: Timestamp) -> Bool {
        revocation(of: .identity(uri)).map { $0.time >= time } ?? false
    }
}
