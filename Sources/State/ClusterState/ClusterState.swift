import JobModel

/// The replicated state machine of a cluster: jobs, checkpoints, nodes, users and trust.
///
/// It changes only through `apply(_:)`, which uses neither a clock nor randomness, so the same commands give the same
/// state on every node. A refused command changes nothing.
package struct ClusterState: Sendable, Equatable {
    /// The newest version of commands and stored state that this program knows; `init(from:)` refuses newer ones.
    package static let newestVersion = StateVersion.newest
    /// The first version that supported more than one node.
    package static let oldestVersion = StateVersion.oldest
    /// Versions of the stored form that `init(from:)` reads.
    static let readVersions = 1...newestVersion

    /// The version of commands and stored state that every node knows, so that a cluster is upgraded node by node.
    ///
    /// It is the lowest version among the live nodes, and never falls. See `StateFeature`.
    package internal(set) var version = oldestVersion
    /// The newest version that an agent may use; a single node need not wait for others.
    package var usableStateVersion: Int { setsOwnVersion ? Self.newestVersion : version }
    var replayCache = ReplayCache()
    var jobTable = JobTable()
    var nodeTable = NodeTable()
    /// The settings of sites and of the links between them.
    package internal(set) var sites = SiteTable()
    /// The address assignments of the cluster network.
    package internal(set) var network = NetworkTable()
    /// Firewall rules and VPN clients.
    package internal(set) var networkPolicy = NetworkPolicy()
    var trustRecords = TrustRecords()
    /// Security settings and allowlists.
    package internal(set) var access = AccessPolicy()
    /// Accounts, queues and reservations.
    package internal(set) var shares = ShareTable()
    /// Autoscaled machines and their classes.
    package internal(set) var machines = MachineTable()
    var keys = CheckpointKeys()
    var sealing = SealingRecords()
    /// Users' encrypted secrets.
    package internal(set) var secrets = SecretTable()
    /// Invitations, with which new nodes and users get their first certificate.
    package internal(set) var invitations = InvitationTable()
    /// Login providers, their users, and the keys of tokens and sessions.
    package internal(set) var users = UserTable()
    /// Datasets, with their versions and grants.
    package internal(set) var datasets = DatasetTable()
    /// Users' volumes, and their storage.
    package internal(set) var volumes = VolumeTable()
    /// What users have removed or overwritten, and can still restore.
    package internal(set) var trash = TrashTable()
    var auditLog = AuditLog()
    /// The last recovery from a lost quorum; nil if there was none.
    package internal(set) var recovery: Recovery?
    /// The parts that a view was built from; nil in the full state.
    var viewParts: SortedMap<ViewKey, ViewPart>?
    /// What a worker knows about the network and about its neighbours; empty in the full state.
    package internal(set) var networkView = NetworkView()
    var featureTables = FeatureTables()

    /// An empty state, with the commands, tables and attachments of features.
    package init(with features: StateExtension = .none) { featureTables = FeatureTables(of: features) }

    /// Applies a command and all of its consequences, or refuses it and changes nothing.
    package mutating func apply(_ command: Command) -> Outcome {
        let before = version
        let required = command.requiredVersion
        // Once the version is raised, older agents can no longer join.
        if setsOwnVersion, required >= StateVersion.firstRaisedByCommands { version = max(version, required) }
        // Refuse a command that needs a newer version. Old logs contain such commands, because earlier leaders did not
        // check the version before they proposed.
        guard required <= version else { return .refused(upgradeNeeded(to: required)) }
        do throws(Refusal) {
            let lastEntry = auditLog.last
            let newDatasets = try admitDatasets(of: command)
            try requireLicences(for: command)
            try requireTrashCapacity(for: command)
            var acceptance = try accept(command)
            notifyFeatureTables(of: command, into: &acceptance)
            if auditLog.last > lastEntry {
                if let code = command.auditCode { auditLog.classify(after: lastEntry, as: code) }
                if !has(.storedReasons) { auditLog.removeReasons(after: lastEntry) }
            }
            if !StateFeature.workEstimates.exists(in: before), has(.workEstimates) {
                jobTable.runHistory = jobTable.historyOfEndedJobs()
            }
            if case .attributed = command { return .accepted(acceptance) }
            endTokenIfRevoked(into: &acceptance)
            updateAccessLocks(after: command, from: before, into: &acceptance)
            chargeMirroredJob(after: command, acceptance)
            if has(.parentJobs), let time = command.time {
                jobTable.propagateChanges(&acceptance, at: time, in: context, reconcilesGangs: !command.isMeasurement)
            }
            // A stack may just have moved a service to a version with another account.
            if count(of: .stacks) > 0, acceptance.changed.contains(where: { job($0)?.role == .stack }) {
                updateAccessLocks(after: command, from: version, into: &acceptance)
            }
            if !command.isMeasurement { releaseHeldOutputs(after: acceptance) }
            reconcileDatasets(after: command, creating: newDatasets, into: &acceptance)
            if !command.isMeasurement { collectRemovedWork(after: &acceptance) }
            recordTaughtActivities(of: &acceptance)
            return .accepted(acceptance)
        } catch {
            version = before
            return .refused(error)
        }
    }

    private mutating func accept(_ command: Command) throws(Refusal) -> Acceptance {
        switch command {
        case .attributed(let command): try accept(command)
        case .job(let command): try accept(withNodeNetwork(command))
        case .flow(let command): try jobTable.apply(command, in: context)
        case .service(let command): try accept(command)
        case .function(let command): try accept(command)
        case .doubt(let command): try accept(command)
        case .trash(let command): try accept(command)
        case .gang(let command): try jobTable.apply(command, in: context)
        case .checkpoint(let command): try accept(command)
        case .copy(let command): try jobTable.apply(command, in: context)
        case .steer(let command): try jobTable.apply(command, shares: shares, in: context)
        case .share(let command): try accept(command)
        case .machine(let command): try accept(command)
        case .migration(let command): try accept(command)
        case .site(let command): try accept(command)
        case .network(let command): try accept(command)
        case .networkPolicy(let command): try accept(command)
        case .sealing(let command): try accept(command)
        case .secret(let command): try accept(command)
        case .node(let command): try accept(command)
        case .invitation(let command): try accept(command)
        case .access(let command): try accept(command)
        case .trust(let command): try accept(command)
        case .user(let command): try accept(command)
        case .dataset(let command): try accept(command)
        case .volume(let command): try accept(command)
        case .memory(let command): try accept(command)
        case .feature(let command): try accept(command)
        }
    }

    private mutating func accept(_ command: MigrationCommand) throws(Refusal) -> Acceptance {
        try requireAgreement(for: command)
        return try jobTable.apply(command, in: context)
    }

    private mutating func accept(_ command: TrustCommand) throws(Refusal) -> Acceptance {
        var acceptance = try trustRecords.apply(
            command,
            keys: &keys,
            neededKeys: { [jobTable, allSecrets] in jobTable.neededKeys().union(allSecrets.map(\.key)) },
            audit: &auditLog
        )
        revokeKeys(after: command, into: &acceptance)
        return acceptance
    }

    private mutating func accept(_ command: JobCommand) throws(Refusal) -> Acceptance {
        var acceptance = try jobTable.apply(command, in: context)
        // Other expired records are pruned together with the jobs.
        if case .prune(let time) = command {
            replayCache.prune(at: time)
            shares.prune(at: time)
            invitations.prune(at: time)
            users.prune(at: time)
            jobTable.usage.prune(at: time)
            nodeTable.prune(after: limits.endedRetention, at: time, into: &acceptance)
            trustRecords.pruneRevocations(at: time, into: &acceptance)
        }
        return acceptance
    }
}

// MARK: The stored form

extension ClusterState: Codable {
    private enum CodingKeys: String, CodingKey {
        case formatVersion, limits, lastDecision, jobs
        case nodes, lastMember, trust, audit
        case checkpointKeys
        case access, sealing, sites
        case replayCache = "spentStamps"
        case shares, usage, machines, network, secrets
        case networkPolicy = "perimeter"
        case users, lastJobNumber, datasets, volumes
        case runNumbers, handledObjects, invitations
        case addressLeases, freedAddresses
        case runHistory, remoteSpending
        case trash
        // Present only after a recovery. An agent that is too old to know this key is then rejected by the other nodes.
        case recovery
        // Present only after a job has been archived.
        case lastArchived
        // Present only in a view.
        case viewParts, networkView
    }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        let version = try container.decode(Int.self, forKey: .formatVersion)
        guard Self.readVersions.contains(version) else {
            throw DecodingError.dataCorruptedError(
                forKey: .formatVersion,
                in: container,
                debugDescription:
                    "the state has format \(version), and this program reads formats up to \(Self.newestVersion); "
                    + "start the version of godwitd that wrote it"
            )
        }
        self.version = max(version, Self.oldestVersion)
        jobTable = JobTable(
            try container.decode([JobRecord].self, forKey: .jobs),
            limits: try container.decode(StateLimits.self, forKey: .limits),
            lastDecision: try container.decode(UInt64.self, forKey: .lastDecision),
            lastArchived: try container.decodeIfPresent(UInt64.self, forKey: .lastArchived) ?? 0
        )
        nodeTable = NodeTable(
            try container.decodeIfPresent([NodeRecord].self, forKey: .nodes) ?? [],
            lastMember: try container.decodeIfPresent(UInt64.self, forKey: .lastMember) ?? 0
        )
        sites = try container.decodeIfPresent(SiteTable.self, forKey: .sites) ?? SiteTable()
        network = try container.decodeIfPresent(NetworkTable.self, forKey: .network) ?? NetworkTable()
        networkPolicy = try container.decodeIfPresent(NetworkPolicy.self, forKey: .networkPolicy) ?? NetworkPolicy()
        replayCache = try container.decodeIfPresent(ReplayCache.self, forKey: .replayCache) ?? ReplayCache()
        trustRecords = try container.decodeIfPresent(TrustRecords.self, forKey: .trust) ?? TrustRecords()
        access = try container.decodeIfPresent(AccessPolicy.self, forKey: .access) ?? AccessPolicy()
        shares = try container.decodeIfPresent(ShareTable.self, forKey: .shares) ?? ShareTable()
        jobTable.lastNumber = try container.decodeIfPresent(Int.self, forKey: .lastJobNumber) ?? 0
        jobTable.usage = try container.decodeIfPresent(UsageLedger.self, forKey: .usage) ?? UsageLedger()
        jobTable.runNumbers = try container.decodeIfPresent(RunNumbers.self, forKey: .runNumbers) ?? RunNumbers()
        jobTable.runHistory = try container.decodeIfPresent(RunHistory.self, forKey: .runHistory) ?? RunHistory()
        jobTable.addressLeases = try container.decodeIfPresent([AddressLease].self, forKey: .addressLeases) ?? []
        jobTable.freedAddresses =
            try container.decodeIfPresent(FreedAddresses.self, forKey: .freedAddresses) ?? FreedAddresses()
        jobTable.remoteSpending =
            try container.decodeIfPresent(RemoteSpending.self, forKey: .remoteSpending) ?? RemoteSpending()
        let handled = try container.decodeIfPresent([String: HandledObjects].self, forKey: .handledObjects)
        for (function, objects) in handled ?? [:] { jobTable.handledObjects[JobID(rawValue: function)] = objects }
        machines = try container.decodeIfPresent(MachineTable.self, forKey: .machines) ?? MachineTable()
        auditLog = try container.decodeIfPresent(AuditLog.self, forKey: .audit) ?? AuditLog()
        keys = CheckpointKeys(try container.decodeIfPresent([CheckpointKey].self, forKey: .checkpointKeys) ?? [])
        sealing = try container.decodeIfPresent(SealingRecords.self, forKey: .sealing) ?? SealingRecords()
        secrets = try container.decodeIfPresent(SecretTable.self, forKey: .secrets) ?? SecretTable()
        invitations = try container.decodeIfPresent(InvitationTable.self, forKey: .invitations) ?? InvitationTable()
        users = try container.decodeIfPresent(UserTable.self, forKey: .users) ?? UserTable()
        datasets = try container.decodeIfPresent(DatasetTable.self, forKey: .datasets) ?? DatasetTable()
        volumes = try container.decodeIfPresent(VolumeTable.self, forKey: .volumes) ?? VolumeTable()
        trash = try container.decodeIfPresent(TrashTable.self, forKey: .trash) ?? TrashTable()
        recovery = try container.decodeIfPresent(Recovery.self, forKey: .recovery)
        let parts = try container.decodeIfPresent([ViewPart].self, forKey: .viewParts)
        viewParts = parts?.reduce(into: SortedMap<ViewKey, ViewPart>()) { $0[$1.key] = $1 }
        networkView = try container.decodeIfPresent(NetworkView.self, forKey: .networkView) ?? NetworkView()
        featureTables = try FeatureTables(from: decoder)
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        // Features newer than the cluster's version are still unused, so older agents can read the snapshot.
        try container.encode(version, forKey: .formatVersion)
        try container.encode(limits, forKey: .limits)
        try container.encode(lastDecision, forKey: .lastDecision)
        if lastArchived > 0 { try container.encode(lastArchived, forKey: .lastArchived) }
        if lastJobNumber > 0 { try container.encode(lastJobNumber, forKey: .lastJobNumber) }
        try container.encode(jobs, forKey: .jobs)
        try container.encode(nodes, forKey: .nodes)
        if sites != SiteTable() { try container.encode(sites, forKey: .sites) }
        if network != NetworkTable() { try container.encode(network, forKey: .network) }
        if networkPolicy != NetworkPolicy() { try container.encode(networkPolicy, forKey: .networkPolicy) }
        try container.encode(nodeTable.lastMember, forKey: .lastMember)
        if replayCache != ReplayCache() { try container.encode(replayCache, forKey: .replayCache) }
        try container.encode(trustRecords, forKey: .trust)
        if access != AccessPolicy() { try container.encode(access, forKey: .access) }
        if shares != ShareTable() { try container.encode(shares, forKey: .shares) }
        if usage != UsageLedger() { try container.encode(usage, forKey: .usage) }
        if jobTable.runNumbers != RunNumbers() { try container.encode(jobTable.runNumbers, forKey: .runNumbers) }
        if jobTable.runHistory.count > 0 { try container.encode(jobTable.runHistory, forKey: .runHistory) }
        if !addressLeases.isEmpty { try container.encode(addressLeases, forKey: .addressLeases) }
        if jobTable.freedAddresses != FreedAddresses() {
            try container.encode(jobTable.freedAddresses, forKey: .freedAddresses)
        }
        if jobTable.remoteSpending != RemoteSpending() {
            try container.encode(jobTable.remoteSpending, forKey: .remoteSpending)
        }
        let handled = Dictionary(uniqueKeysWithValues: jobTable.handledObjects.map { ($0.rawValue, $1) })
        if !handled.isEmpty { try container.encode(handled, forKey: .handledObjects) }
        if machines != MachineTable() { try container.encode(machines, forKey: .machines) }
        try container.encode(auditLog, forKey: .audit)
        if !keys.all.isEmpty { try container.encode(keys.all, forKey: .checkpointKeys) }
        if sealing != SealingRecords() { try container.encode(sealing, forKey: .sealing) }
        if secrets != SecretTable() { try container.encode(secrets, forKey: .secrets) }
        if invitations != InvitationTable() { try container.encode(invitations, forKey: .invitations) }
        if users != UserTable() { try container.encode(users, forKey: .users) }
        if datasets != DatasetTable() { try container.encode(datasets, forKey: .datasets) }
        if volumes != VolumeTable() { try container.encode(volumes, forKey: .volumes) }
        if trash != TrashTable() { try container.encode(trash, forKey: .trash) }
        try container.encodeIfPresent(recovery, forKey: .recovery)
        try container.encodeIfPresent(viewParts?.map(\.value), forKey: .viewParts)
        if networkView != NetworkView() { try container.encode(networkView, forKey: .networkView) }
        try featureTables.encode(to: encoder)
    }
}
