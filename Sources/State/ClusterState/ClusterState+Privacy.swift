package import JobModel

// The visibility and isolation rules of the `privacy` security setting.
extension ClusterState {
    /// The problems whose messages never name a job; restricted viewers see other cluster problems only by their code.
    private static let publicProblems: Set<Reason.Code> = [
        .replicaStopped, .snapshotTooLarge, .prerequisiteMissing, .tooFewVoters, .ownCertificateExpiring, .peerRefused,
        .siteProblem, .networkProblem, .autoscalingProblem, .outputKept, .noUserNamespaces, .storageFailed,
        .datasetStorage, .dataLost, .unknownData, .volumesStranded, .moreProblems, .gpuUnhealthy,
    ]

    /// Audit entries that are about nodes and never name a job.
    private static let publicEvents: Set<Reason.Code> = [
        .nodeRegistered, .nodeCordoned, .nodeDraining, .nodeUncordoned, .leaderElected,
    ]

    /// Loopback and link-local networks, and the IPv6 network of EC2's metadata service.
    private static let localNetworks = [
        "0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "::/127", "fe80::/10", "fd00:ec2::/32",
    ].compactMap { IPPrefix($0) }

    /// Applies an access command; enforcing `privacy` also isolates earlier jobs that have not started yet.
    mutating func accept(_ command: AccessCommand) throws(Refusal) -> Acceptance {
        let wasPrivate = context.isPrivate
        let before = access
        if case .setOwnerRule(let rule, _, _, _) = command, let account = rule.account?.rawValue, !isDNSLabel(account),
            isSchedulingName(account), !has(.schedulingNames)
        {
            throw upgradeNeeded(to: StateFeature.schedulingNames.version)
        }
        var acceptance = try access.apply(command, audit: &auditLog)
        if has(.trash), case .setRecordRetention(_, _, let time) = command {
            access.keepRecords(for: before.effectiveRetention(at: time), until: time + TrashItem.lifetime)
        }
        if case .setOwnerRule = command {
            acceptance.changedNodes = nodes.map(\.node).filter { syncLabelsAndQueues($0) }
        }
        guard !wasPrivate, context.isPrivate, case .setGates(_, _, let user?, let time, _) = command else {
            return acceptance
        }
        // Administrators' jobs are not isolated. Jobs do not record their owner's role, and the state does not know the
        // roles in certificates, so this exempts only the administrators whom the state knows.
        let administrators = Set(
            [user] + users.keys(at: time).filter { $0.role == .admin }.map(\.user)
                + users.records.values.filter { $0.membership.flatMap(users.role) == .admin }.map(\.name)
        )
        isolateUnstartedJobs(at: time, into: &acceptance) { !administrators.contains($0.submitter) }
        return acceptance
    }

    mutating func isolateUnstartedJobs(
        at time: Timestamp,
        into acceptance: inout Acceptance,
        where isSelected: (JobRecord) -> Bool
    ) {
        let before = self
        jobTable.isolateUnstartedJobs(
            at: time,
            in: context,
            into: &acceptance,
            addressing: { before.assignsAddress(to: $0.specification, of: $0.submitter) },
            where: isSelected
        )
    }

    /// Whether an isolated job gets its own address in the cluster network.
    ///
    /// A portable job of a user who may own nodes gets none. User-owned nodes are outside the cluster network, so an
    /// address would keep the job from running there.
    package func assignsAddress(to job: JobSpecification, of user: UserID) -> Bool {
        network.settings != nil && !(job.isPortable && access.owner(user) != nil)
    }

    /// The rules for which users' and accounts' work a viewer may see.
    package func visibility(for viewer: Viewer) -> Visibility {
        Visibility(of: viewer, shares: shares, isPrivate: access.isEnforced(.privacy))
    }

    /// Whether a message stored with `job` may name `other`, which requires that everyone who sees `job` also sees
    /// `other`.
    package func mayDisclose(_ other: JobRecord, to job: JobRecord) -> Bool {
        guard access.isEnforced(.privacy) else { return true }
        let account = shares.account(job.shareAccount)
        let isSameAccount = other.shareAccount == job.shareAccount
        if account?.sharesWork == true { return isSameAccount }
        return other.submitter == job.submitter && (isSameAccount || account?.teachers == nil)
    }

    /// Whether a viewer may see a job; a job that is no longer in the state is hidden from restricted viewers.
    package func isVisible(_ job: JobID, to viewer: Visibility) -> Bool {
        !viewer.isRestricted || (self.job(job) ?? implicitTask(job)).map(viewer.includes) == true
    }

    /// Whether a viewer may see an audit entry, which is true for their own requests, visible jobs and node events.
    package func isVisible(_ entry: AuditEntry, to viewer: Visibility) -> Bool {
        guard viewer.isRestricted else { return true }
        if entry.origin != nil, entry.by == viewer.user?.rawValue { return true }
        if case .job(let id, _, _) = entry.subject { return isVisible(id, to: viewer) }
        return entry.reason.map { Self.publicEvents.contains($0.code) } == true
    }

    /// Why a node may not connect to an IP address for the isolated work of a user; nil if it may.
    ///
    /// This prevents request forgery: a node can reach node-local services, cloud metadata and other containers, which
    /// an isolated container must not. `localAddresses` are the addresses of the node's interfaces.
    package func refusal(
        ofConnectionTo text: String,
        port: UInt16,
        for owner: PeerGroup,
        on node: NodeID,
        localAddresses: [String]
    ) -> String? {
        func refusal(_ suffix: String) -> String { "a node may not connect to \(text) for an isolated job\(suffix)" }
        // An IPv6 socket can connect to an IPv4 address.
        guard let address = IPAddress(String(text.trimmingPrefix("::ffff:"))) else { return refusal("") }
        let clusterNetworks = network.settings.map { [IPPrefix($0.range), $0.range6] } ?? []
        let isNodeAddress =
            localAddresses.contains { IPAddress($0) == address } || viewHasNode(at: address)
            || nodes.contains {
                $0.address.hasPrefix("\(address):") || $0.address.hasPrefix("[\(address)]:")
                    || network.attachment(of: $0.node)?.report.underlay == address
                    || network.attachment(of: $0.node)?.report.publicAddresses.contains(address) == true
            }
        guard isNodeAddress || (Self.localNetworks + clusterNetworks).contains(where: { $0.contains(address) }) else {
            return nil
        }
        guard let ipv4 = address.ipv4 else { return refusal("; use an IPv4 address") }
        if access.allowedAddresses.contains(where: { $0.covers(ipv4, port: port, from: node) }) { return nil }
        if mayReachContainer(at: ipv4, for: owner) { return nil }
        return refusal(
            ", because that address is link-local or belongs to a node or a container; an administrator allows it with "
                + "`godwit access addresses add \(address):\(port)`"
        )
    }

    /// Filters problems for a viewer, replacing the problems of hidden jobs with a count.
    package func problems(_ all: [Problem], for viewer: Visibility) -> [Problem] {
        guard viewer.isRestricted else { return all }
        let all = all.filter { !$0.isWorkloadProblem || $0.reason.job.map { isVisible($0, to: viewer) } ?? true }
        var shown: [Problem] = []
        for var problem in all where problem.reason.job.map({ isVisible($0, to: viewer) }) ?? true {
            if problem.reason.job == nil, !Self.publicProblems.contains(problem.reason.code) {
                problem.reason = Reason(problem.reason.code, node: problem.reason.node)
                problem.message = "There is a problem (\(problem.reason.code)); an administrator can see its details."
            }
            shown.append(problem)
        }
        guard case let count = all.count - shown.count, count > 0 else { return shown }
        let message =
            "Jobs of other users have \(count) problem\(count == 1 ? "" : "s"); an administrator can see which."
        return shown + [Problem(Reason(.jobProblem, numbers: ["problems": Double(count)]), message: message)]
    }
}

extension Reason.Code {
    /// A node cannot give containers a user namespace, and so runs no isolated jobs.
    package static let noUserNamespaces = Self(rawValue: "noUserNamespaces")
}
