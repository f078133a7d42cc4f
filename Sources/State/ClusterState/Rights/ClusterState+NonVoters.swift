package import JobModel

extension ClusterState {
    /// Why the leader must not log a command of a member without a vote; nil if it may.
    ///
    /// `site` and `role` come from the node's certificate. Its right to report on a job is checked when the command is
    /// applied.
    package func refusal(
        of command: Command,
        from node: NodeID,
        member: UInt64,
        site: SiteID,
        role: NodeRole
    ) -> Refusal? {
        if let refusal = versionRefusal(to: command) { return refusal }
        guard let record = self.node(node), record.state != .left, record.member == member else {
            return Refusal(.invalid, "node \(node) is not member \(member) of this cluster; join with --join")
        }
        var isAllowed = command.mayBeSent(from: node)
        if case .node(.registerNode(let registration)) = command {
            isAllowed = isAllowed && (registration.member, registration.site, registration.role) == (member, site, role)
        }
        guard !isAllowed else { return nil }
        return Refusal(
            .invalid,
            "node \(node) may not propose this: a node may only report on itself, as its certificate "
                + "describes it, and on its own jobs. Anything else requires a voter, which an administrator "
                + "allows with `godwit access voters`"
        )
    }
}
