import ClusterState
import JobModel

// Commands about everything but jobs and nodes.
extension RandomCluster {
    /// Creates what job files name, so that most of them are admitted.
    func setUp() throws {
        let user = UserID(rawValue: "ada")
        try propose(.job(.configure(limits())))
        try propose(.network(.setNetwork(NetworkSettings(), by: admin, time: now)))
        for node in permanentNodes { try register(node) }
        let commands: [Command] = [
            .trust(.nameCluster(ClusterID(rawValue: "c"), time: now)), .sealing(newKey()),
            .access(.setGates([.privacy], closed: !dice.oneIn(4), by: admin, time: now)),
            .share(
                .setAccountShare(ShareAccount(name: AccountID(rawValue: "a"), members: [user]), by: admin, time: now)
            ),
            .volume(newStorage()), .dataset(newDataset(DatasetID(rawValue: "a"), of: user)),
            .volume(.createVolume(change: volumeChange(VolumeID("a", of: user)), storage: nil)),
        ]
        for command in commands { try propose(command) }
    }

    func act() -> UserRequest {
        let origin = RequestOrigin(agent: permanentNodes[0], address: "", isProved: true)
        return UserRequest(
            user: admin,
            time: now,
            origin: origin,
            stamp: RequestStamp(time: now, nonce: UInt64(nextNumber()))
        )
    }

    func attributedCommand() -> AttributedCommand {
        if dice.oneIn(2), let command = jobCommand() { return .ofNode(node: anyNode, command: .job(command)) }
        return .handedOn(act: act(), subject: .node(name: anyNode), what: "Asked a node to leave.")
    }

    // MARK: Shares, sites and the network

    func shareCommand() -> ShareCommand {
        let name = dice.name
        let quota = Quota(
            vcpus: dice.value(nil, or: 0, 2, 1e9),
            memory: dice.value(nil, or: dice.bytes),
            gpus: dice.value(nil, or: 0, 0.5, 1e9),
            jobs: dice.value(nil, or: 0, 2, .max),
            timeLimit: dice.value(nil, or: dice.duration)
        )
        var account = ShareAccount(
            name: AccountID(rawValue: name),
            weight: dice.value(1, or: 0.01, 10000),
            quota: quota,
            members: [dice.user]
        )
        if state.has(.activities), dice.oneIn(2) { account.teachers = [dice.user] }
        var queue = JobQueue(name: QueueID(rawValue: name), priority: dice.priority)
        queue.isDefault = dice.oneIn(3)
        queue.isStopped = dice.oneIn(6)
        let start = dice.pick([now, now + dice.duration])
        let reservation = Reservation(
            name: ReservationID(rawValue: name),
            start: start,
            end: start + dice.duration,
            nodes: [anyNode],
            each: dice.pick([nil, Amounts(vcpus: dice.vcpus.rawValue)]),
            accounts: dice.pick([[], [account.name]])
        )
        guard dice.oneIn(3) else {
            return dice.pick([
                .setAccountShare(account, by: admin, time: now), .setQueue(queue, by: admin, time: now),
                .reserve(reservation, by: admin, time: now),
                .setLicence(name: "a", total: dice.pick([nil, 0, 2, 2, 5]), by: admin, time: now),
            ])
        }
        return dice.pick([
            .removeAccountShare(account.name, by: admin, time: now), .removeQueue(queue.name, by: admin, time: now),
            .unreserve(reservation.name, by: admin, time: now), .setHalfLife(dice.duration, by: admin, time: now),
            .labelNode(anyNode, labels: [Label(key: "rack", value: name)], by: admin, time: now),
        ])
    }

    func siteCommand() -> SiteCommand {
        var change = SiteChange(site: dice.site, by: admin, time: now)
        switch dice.below(5) {
        case 0: return .setCutOff(site: SiteID(rawValue: "south"), since: dice.pick([now, nil]), time: now)
        case 1: return .settlePartitionTimeout(site: dice.site, revision: UInt64(dice.below(3)))
        case 2: change.partitionTimeout = dice.duration
        case 3: change.link = LinkLimit(between: change.site, and: dice.site, megabits: dice.value(100, or: 0, 1, .max))
        default: change.policy = SitePolicy(preference: dice.value(1, or: -100, 100), price: dice.value(1, or: 0, 1e6))
        }
        return .setSite(change)
    }

    func networkCommand() -> NetworkCommand {
        var settings = NetworkSettings()
        settings.mtu = dice.value(1400, or: 0, 1280, .max)
        var change = SiteNetworkChange(site: dice.site)
        change.subnet = IPv4Prefix(dice.value("10.209.0.0/20", or: "0.0.0.0/0", "10.209.0.0/28", "10.209.0.0/32"))
        return dice.pick([.setNetwork(settings, by: admin, time: now), .setSiteNetwork(change, by: admin, time: now)])
    }

    func networkPolicyCommand() -> NetworkPolicyCommand {
        let parties: [FirewallRule.Party] = [.containers, .guests, .site(dice.site), .job("job-a", of: dice.user)]
        let rule = FirewallRule(
            from: dice.pick(parties),
            to: dice.pick(parties),
            ports: [.tcp(1...65535)],
            denies: dice.oneIn(2)
        )
        return dice.pick([
            .addSiteRule(rule, by: admin, time: now),
            .removeSiteRule(number: dice.value(1, or: 0, .max), by: admin, time: now), .expireVPNClients(time: now),
        ])
    }

    // MARK: Trust and users

    func trustCommand() -> TrustCommand {
        dice.pick([
            .revoke(
                Revocation(
                    .certificate(serial: "a1", issuer: dice.digest),
                    by: admin,
                    time: now,
                    expires: now + dice.duration
                )
            ),
            .revoke(Revocation(.identity("spiffe://c/user/bob"), by: admin, time: now)),
            .dropCheckpointKeys(numbers: state.surplusCheckpointKeys(at: now), time: now),
            .auditEntry(by: "root", what: "Made a backup.", time: now),
        ])
    }

    func accessCommand() -> AccessCommand {
        dice.pick([
            .setGates([dice.pick(SecuritySetting.allCases)], closed: dice.oneIn(2), by: admin, time: now),
            .setRequestRate(perSecond: dice.value(100, or: 0, .max), by: admin, time: now),
            .setRecordRetention(dice.duration, by: admin, time: now), .allowVoters([anyNode], by: admin, time: now),
        ])
    }

    private var newestKey: UInt64 { state.checkpointKeys.last?.number ?? 0 }

    private func newKey() -> SealingCommand {
        .addSealedKey(number: newestKey + 1, shares: [KeyShare(recipient: "a", box: "")], gossipKey: 1, time: now)
    }

    func sealingCommand() -> SealingCommand {
        let node = dice.pick(state.nodes)
        return dice.pick([
            newKey(), .publishSealingKey(node: node.node, member: node.member, publicKey: dice.name),
            .shareKey(number: newestKey, shares: [KeyShare(recipient: dice.name, box: "")]),
        ])
    }

    func secretCommand() -> SecretCommand {
        let secret = StoredSecret(owner: dice.user, name: "a", key: newestKey, box: dice.digest, time: now)
        if dice.oneIn(4) { return acmeCommand() }
        return dice.oneIn(3) ? .removeSecret("a", owner: dice.user, by: admin, time: now) : .setSecret(secret)
    }

    private func acmeCommand() -> SecretCommand {
        let order = CertificateOrder(host: "a.test", requester: dice.user, server: "https://ca.test", time: now)
        let certificate = StoredSecret(owner: .acme, name: order.host, key: newestKey, box: dice.digest, time: now)
        return dice.pick([
            .setACMEAccount(thumbprint: dice.digest, key: nil), .setCertificateOrder(order, certificate: nil),
            .setCertificateOrder(order, certificate: certificate), .removeCertificateOrder(host: order.host),
        ])
    }

    private var anyKey: UserKey? { dice.pickIfAny(state.users.keys(at: now).sorted { $0.id < $1.id }) }

    private func leaverCommand() -> UserCommand {
        var removal = UserRemoval(of: dice.user, by: admin, time: now)
        removal.successor = dice.pick([nil, dice.user])
        removal.deletesData = dice.oneIn(2)
        let note = AuditedRequest(.requestRefused, user: dice.user, address: "", what: "Refused.", time: now)
        return dice.pick([
            .removeUser(removal), .recordRequests([note], node: anyNode),
            .transferData(of: dice.user, to: dice.user, only: dice.pick([[], ["a"]]), by: admin, time: now),
            .revokeKey(id: anyKey?.id ?? "", by: admin, time: now),
            .disableUser(dice.user, isDisabled: dice.oneIn(2), by: admin, time: now),
        ])
    }

    func userCommand() -> UserCommand {
        // Little else happens while a user's work is locked.
        let locked = state.users.records.values.filter { $0.isDisabled || $0.revoked != nil }.map(\.name).min()
        if let locked, dice.oneIn(2) { return .disableUser(locked, isDisabled: false, by: admin, time: now) }
        if locked != nil || dice.oneIn(2) { return leaverCommand() }
        var key = UserKey(
            hash: dice.digest,
            kind: .token,
            user: dice.user,
            role: dice.pick(UserRole.allCases),
            created: now,
            expires: now + dice.duration
        )
        key.name = dice.name
        if key.role == .call { key.isRenewable = true }
        if let renewable = anyKey, renewable.isDueForRenewal(at: now) { return .renewKey(id: renewable.id, time: now) }
        if let maker = anyKey {
            key.user = maker.user
            key.origins = maker.origins + (maker.kind == .token ? [.token(id: maker.id)] : [])
            if key.role == .read { key.makerSeesAll = maker.role == .admin }
        }
        var provider = LoginProvider(name: "sso", issuer: "https://example.org", clientID: "godwit")
        provider.membershipLifetime = dice.duration
        provider.mappings = [GroupMapping(group: "a", role: dice.pick(UserRole.allCases))]
        provider.mappings[0].account = AccountID(rawValue: "a")
        var login = Login(
            issuer: provider.issuer,
            subject: dice.name,
            tokenHash: dice.digest,
            tokenExpires: now + dice.duration,
            keyHash: dice.digest,
            time: now
        )
        login.groups = [dice.name]
        return dice.pick([
            .createKey(key), .setLoginProvider(provider, by: admin, time: now), .logIn(login),
            .lapseMemberships(time: now),
            .removeLoginProvider(name: "sso", by: admin, time: now),
            .disableUser(dice.user, isDisabled: dice.oneIn(2), by: admin, time: now),
        ])
    }

    func invitationCommand() -> InvitationCommand {
        if dice.oneIn(2), let id = dice.pickIfAny(state.invitations.all)?.id {
            let use = Invitation.Use(name: dice.name, key: dice.digest, address: "", time: now)
            return dice.pick([.redeemInvitation(id: id, use: use), .revokeInvitation(id: id, by: admin, time: now)])
        }
        var invitation = Invitation(
            keyHash: dice.digest,
            cluster: ClusterID(rawValue: "c"),
            authority: dice.digest,
            grant: dice.pick([.nodes(site: dice.site, role: .worker), .user(name: dice.user, role: "submit")]),
            useLimit: dice.value(1, or: 0, 1024),
            by: admin,
            created: now,
            expires: now + dice.duration
        )
        invitation.origins = anyKey.map { [UserKey.Origin.token(id: $0.id).name] } ?? []
        return .createInvitation(invitation)
    }

    // MARK: Datasets and volumes

    func content() -> DatasetContent {
        DatasetContent(manifest: dice.digest, size: dice.bytes, fileCount: dice.value(3, or: 0, 1_000_000))
    }

    private func newDataset(_ name: DatasetID, of user: UserID) -> DatasetCommand {
        let dataset = Dataset(
            name: name,
            owner: user,
            created: now,
            sites: dice.pick([nil, [dice.site]]),
            replicas: dice.value(2, or: 1, 9)
        )
        return .createDataset(dataset, first: NewDatasetVersion(content(), holder: anyNode))
    }

    func datasetCommand() -> DatasetCommand {
        let name = DatasetID(rawValue: dice.name)
        let version = DatasetVersionID(name, dice.value(1 + dice.below(2), or: 0, .max))
        guard dice.oneIn(2) else {
            return dice.pick([
                newDataset(name, of: dice.user),
                .addDatasetVersion(NewDatasetVersion(content(), holder: anyNode), name: name, by: dice.user, time: now),
                .readDataset(version, by: dice.user, time: now), .expireDatasetGrants(time: now),
                .placeDataset(version, wanted: [anyNode], dropped: []), versionAdoption(of: content(), in: name),
                .holdDataset(version, node: anyNode, isHeld: !dice.oneIn(3)),
            ])
        }
        let grantee: DatasetGrant.Grantee = dice.pick([
            .user(name: dice.user), .account(name: AccountID(rawValue: "a")),
        ])
        let change: DatasetChange = dice.pick([
            .grant(DatasetGrant(.write, to: grantee)),
            .grant(DatasetGrant(.read, to: grantee, until: now + dice.duration)),
            .revoke(grantee), .release(version: version.number), .withdraw(versions: [version.number], successor: nil),
            .remove(version: dice.pick([version.number, nil])),
        ])
        return .manageDataset(change, name: name, by: dice.user, isAdministrator: dice.oneIn(2), time: now)
    }

    private func newStorage() -> VolumeCommand {
        var storage = VolumeStorage(name: "a", path: "/storage")
        storage.nodes.sites = [SiteID(rawValue: "north")]
        storage.userLimit = dice.bytes
        storage.homeQuota = dice.bytes
        return .setVolumeStorage(storage: storage, by: admin, time: now)
    }

    private func volumeChange(_ id: VolumeID) -> VolumeChange {
        VolumeChange(id, quota: dice.bytes, by: id.owner, isAdministrator: dice.oneIn(2), time: now)
    }

    func volumeCommand() -> VolumeCommand {
        if dice.oneIn(4), let job = anyJob(preferring: { $0.instance != nil && $0.state == .starting }) {
            let report = ImageVolumeReport(
                job: job.id,
                incarnation: job.incarnation,
                folders: [dice.pick(["/data", "/db"])],
                localPath: "/state",
                localLimit: dice.bytes,
                time: now
            )
            return .addImageVolumes(report: report)
        }
        if dice.oneIn(4), let job = anyJob(preferring: { $0.state == .running && !$0.specification.volumes.isEmpty }) {
            let name = dice.oneIn(3) ? nil : job.specification.volumes.first?.name
            return .volumeFilled(job: job.id, incarnation: job.incarnation, name: name, time: now)
        }
        let id = VolumeID(dice.pick(["a", "home"]), of: dice.user)
        let number = state.volumes[id]?.number ?? 0
        return dice.pick([
            newStorage(), .removeVolumeStorage(name: "a", forgetsVolumes: dice.oneIn(4), by: admin, time: now),
            .createVolume(change: volumeChange(id), storage: nil), .resizeVolume(change: volumeChange(id)),
            .removeVolume(id: id, by: admin, time: now), .releaseVolume(id: id, by: admin, time: now),
            .volumeMeasured(id: id, number: number, measurement: .init(used: dice.bytes, node: anyNode, time: now)),
            .volumeDeleted(id: id, number: number, node: anyNode), volumeAdoption(id), repointedStorage(),
        ])
    }
}
