package import JobModel

// Owned nodes are machines that a user brings into the cluster. They are not trusted, so these rules limit who may have
// them and what they may report.
extension ClusterState {
    /// The user and the account whose jobs run on a user's owned nodes.
    package func owner(_ user: UserID) -> NodeOwner { access.owner(user) ?? NodeOwner(user: user) }

    /// Why a user may have no owned nodes now; nil when they may.
    package func refusal(ofOwner user: UserID) -> Refusal? {
        if access.ownerRule(for: user) == nil {
            return Refusal(
                .conflict,
                "User \(user) may not bring nodes. An administrator allows it with `godwit access owners add \(user)`."
            )
        }
        guard let record = users[user], !users.hasAccess(record) else { return nil }
        return Refusal(.conflict, "User \(user) is disabled or has to log in again, so their nodes are refused.")
    }

    /// Checks an owned node, given its certificate's issue time; nil if the node is accepted.
    package func refusal(ofOwned node: NodeID, in cluster: ClusterID, issued: Timestamp) -> Refusal? {
        guard let user = node.owner, self.node(node).map({ $0.owner != nil || $0.state == .left }) != false else {
            return Refusal(.conflict, "The name \(node) belongs to another node. Join with another name.")
        }
        guard let revoked = revocation(of: .identity("spiffe://\(cluster)/user/\(user)")), issued <= revoked.time else {
            return refusal(ofOwner: user)
        }
        return Refusal(.conflict, "User \(user) was revoked, and node \(node) with them. It needs a new invitation.")
    }

    /// Checks the registration of an owned node and adds its owner's account; other registrations are unchanged.
    func validatedRegistration(_ registration: NodeRegistration) throws(Refusal) -> NodeRegistration {
        guard let user = registration.owner?.user else { return registration }
        guard registration.isProperlyOwned else {
            throw Refusal(.invalid, "Node \(registration.node) claims more than an owned node may.")
        }
        if let refusal = refusal(ofOwner: user) { throw refusal }
        if node(registration.node)?.state ?? .left == .left {
            let others = nodes.filter { $0.owner != nil && $0.state != .left }
            let limit = access.ownerRule(for: user)?.nodeLimit ?? 0
            guard others.count(where: { $0.owner?.user == user }) < limit, others.count < OwnerRule.totalNodeLimit
            else {
                throw Refusal(
                    .exhausted,
                    "User \(user) may have \(limit) nodes, and all users together \(OwnerRule.totalNodeLimit). Remove "
                        + "one with `godwit node remove`, or ask an administrator for a higher --limit."
                )
            }
        }
        var admitted = registration
        admitted.owner = owner(user)
        return admitted
    }

    /// Refuses an owned node's checkpoint or migration report for a job whose checkpoints that node may not hold.
    func require(_ command: Command, ofOwned node: NodeRecord) throws(Refusal) {
        let id: JobID
        switch command {
        case .checkpoint(.checkpointRecorded(let job, _, _)), .migration(.handOver(let job, _, _, _)): id = job
        default: return
        }
        guard let record = job(id), !node.mayHoldCheckpoints(of: record) else { return }
        throw Refusal(.invalid, "An owned node checkpoints only its owner's jobs with `checkpoint.portable: true`.")
    }
}

extension Command {
    /// The maximum clock skew between an owned node and the leader.
    private static let clockTolerance = Duration.seconds(300)

    /// Why an owned node may never send this command, regardless of its jobs; nil if it may.
    package func refusal(fromOwned node: NodeID, at site: SiteID, now: Timestamp) -> Refusal? {
        // A timestamp in the future would expire other users' records and timers early.
        if let time, time > now + Self.clockTolerance {
            return Refusal(.invalid, "The clock of node \(node) is ahead of the leader's by minutes. Set it.")
        }
        if case .node(.registerNode(let registration)) = self, registration.time < now - Self.clockTolerance {
            return Refusal(.invalid, "The clock of node \(node) is behind the leader's by minutes. Set it.")
        }
        let isAllowed =
            switch self {
            case .node(.registerNode(let registration)): registration.owner != nil && registration.site == site
            case .network, .networkPolicy, .trust, .service, .user, .feature: false
            default: true
            }
        return isAllowed && mayBeSent(from: node)
            ? nil : Refusal(.invalid, "Node \(node) is owned, and may report only on itself and on its own jobs.")
    }
}
