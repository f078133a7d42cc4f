package import JobModel

// Access checks for datasets, and the commands that change their catalog.
extension ClusterState {
    /// A user's access to a dataset's files; nil if they have none.
    ///
    /// Administrators need a grant like everybody else.
    package func access(of user: UserID, to dataset: Dataset, at time: Timestamp) -> DatasetAccess? {
        // Since state format 11, a disabled user's jobs are only kept from starting (locked). Such a user keeps access
        // here, because denying it would make those jobs fail.
        guard dataset.removed == nil, has(.accessLocks) || users[user]?.isDisabled != true else { return nil }
        guard dataset.owner != user else { return .write }
        let held = dataset.grants.filter { grant in
            guard !grant.isExpired(at: time) else { return false }
            switch grant.grantee {
            case .user(let name): return name == user
            case .account(let name): return shares.account(name)?.hasMember(user) == true
            }
        }
        // Scans run as the users whose images they examine.
        let common: DatasetAccess? = dataset.name == access.advisories ? .read : nil
        return held.contains { $0.access == .write } ? .write : held.first?.access ?? common
    }

    /// A dataset, if the user has this access to it.
    package func dataset(
        _ name: DatasetID,
        for user: UserID,
        to wanted: DatasetAccess,
        at time: Timestamp
    ) throws(Refusal) -> Dataset {
        guard let dataset = datasets[name], let held = access(of: user, to: dataset, at: time) else {
            throw .noDataset(name, for: user)
        }
        guard wanted == .read || held == .write else {
            let remedy = "\(dataset.owner) allows writing with `godwit dataset grant \(name) --user \(user) --write`."
            throw Refusal(.conflict, .datasetDenied, dataset: name, "\(user) may only read '\(name)'. \(remedy)")
        }
        return dataset
    }

    /// The usable version that a reference means, if the user may read it.
    package func readableVersion(
        _ reference: DatasetReference,
        for user: UserID,
        at time: Timestamp
    ) throws(Refusal) -> DatasetVersion {
        try dataset(reference.name, for: user, to: .read, at: time).usableVersion(reference.number)
    }

    /// A dataset, even a removed one, if the user owns it or is an administrator.
    package func managedDataset(
        _ name: DatasetID,
        by user: UserID,
        isAdministrator: Bool,
        at time: Timestamp
    ) throws(Refusal) -> Dataset {
        if let dataset = datasets[name], isAdministrator || dataset.owner == user { return dataset }
        let owner = try dataset(name, for: user, to: .read, at: time).owner
        let message = "Only \(owner), who owns '\(name)', or an administrator can do that."
        throw Refusal(.conflict, .datasetDenied, dataset: name, message)
    }

    mutating func accept(_ command: DatasetCommand) throws(Refusal) -> Acceptance {
        var table = datasets
        var acceptance = Acceptance()
        switch command {
        case .createDataset(let dataset, let first):
            try table.create(dataset)
            var events = [DatasetEvent(created: dataset)]
            if let first, let stored = table[dataset.name] {
                events.append(
                    try versionAddedEvent(table.add(first, to: stored, by: dataset.owner, at: dataset.created))
                )
            }
            log(events, by: dataset.owner, at: dataset.created)
        case .addDatasetVersion(let new, let name, let user, let time):
            let dataset = try dataset(name, for: user, to: .write, at: time)
            try repairLostVersions(of: name, with: new, in: &table)
            if let newest = table[name]?.newestUsable, newest.content == new.content, !newest.holders.isEmpty {
                table.markUsed(newest.id, at: time)
            } else {
                log([try versionAddedEvent(table.add(new, to: dataset, by: user, at: time))], by: user, at: time)
            }
            // An unchanged version may be from before images were recognized.
            if has(.imageFacts), let image = new.image, let newest = table[name]?.newestUsable {
                table.describe(newest.id, as: image)
            }
        case .addDatasetOutput(let content, let id, let incarnation, let time, let image, let isIncomplete):
            try addOutput(content, image, of: id, incarnation, isIncomplete: isIncomplete, to: &table, at: time)
            acceptance.changed = [id]
        case .manageDataset(let change, let name, let user, let isAdministrator, let time):
            let events = try execute(change, on: name, in: &table, by: user, isAdministrator, at: time)
            log(events, by: user, at: time)
        case .readDataset(let id, let user, let time):
            _ = try readableVersion(DatasetReference(id.name, id.number), for: user, at: time)
            table.addReader(user, to: id)
            table.markUsed(id, at: time)
            log([DatasetEvent(.datasetUsed, id.name, "Downloaded dataset \(id).")], by: user, at: time)
        case .expireDatasetGrants(let time):
            log(table.endGrants("has expired") { $0.isExpired(at: time) }, by: nil, at: time)
        case .pruneDatasets(let plan, let time):
            log(table.prune(plan, sparing: datasetNeeds, hasTrash: has(.trash), at: time), by: nil, at: time)
        case .placeDataset(let id, let wanted, let dropped):
            if let version = table[id] { try require(wanted, mayKeep: version) }
            try table.placeReplicas(id, wanted: wanted, dropped: dropped)
        case .holdDataset(let id, let node, let isHeld): try table.recordReplica(id, on: node, isHeld: isHeld)
        case .reportImage(let id, let digest):
            guard let known = job(id)?.datasets?.imageDigests, !known.contains(digest), known.count < 8 else { break }
            guard digest.utf8.count <= 200 else { throw Refusal(.invalid, "That is not the digest of an image.") }
            // The array tasks in one block (a batch leased to a node) share the image, so one log entry covers them
            // all.
            let followers = jobs(in: .blockQueue(id)).filter { $0.datasets?.imageDigests.isEmpty == true }
            acceptance.changed = ([id] + followers.map(\.id)).sorted()
            for id in acceptance.changed { jobTable.updateDatasets(of: id) { $0.imageDigests.append(digest) } }
        case .recordImageScan(let scan, let id): try record(scan, of: id, in: &table)
        case .finishWithdrawals(let times, let node):
            table.finishDeletion(ofWithdrawalsAt: times, on: node, isMember: reportsWithdrawals)
        case .finishWithdrawalMail(let mail): table.pendingMails.removeAll { $0 == mail }
        case .adoptDatasetVersion(let note, let holders, let user, let time):
            log([try versionAddedEvent(table.adopt(note, holders: holders))], by: user, at: time)
        }
        datasets = table
        switch command {
        case .manageDataset(.remove, _, let user, _, let time), .manageDataset(.withdraw, _, let user, _, let time):
            reconcileTrashedData(by: user, at: time, into: &acceptance)
        case .pruneDatasets(_, let time): reconcileTrashedData(by: nil, at: time, into: &acceptance)
        default: break
        }
        return acceptance
    }

    /// Writes events to the audit log, attributed to the leader if `user` is nil.
    mutating func log(_ events: [DatasetEvent], by user: UserID?, at time: Timestamp) {
        for event in events {
            auditLog.add(event.message, reason: event.reason, by: user?.rawValue ?? "leader", at: time)
        }
    }

    private func versionAddedEvent(_ version: DatasetVersion) throws(Refusal) -> DatasetEvent {
        try require(version.holders, mayKeep: version)
        let message = "Added dataset \(version.id) with the manifest \(version.content.manifest)."
        return DatasetEvent(.datasetChanged, version.id.name, message)
    }

    private func require(_ holders: [NodeID], mayKeep version: DatasetVersion) throws(Refusal) {
        guard let sites = version.sites else { return }
        for holder in holders where node(holder).map({ sites.contains($0.site) }) != true {
            throw Refusal(
                .conflict,
                "Node \(holder) is outside the sites of dataset \(version.id). Use a node in them."
            )
        }
    }

    private mutating func addOutput(
        _ content: DatasetContent,
        _ image: ImageFacts?,
        of id: JobID,
        _ incarnation: Incarnation,
        isIncomplete: Bool?,
        to table: inout DatasetTable,
        at time: Timestamp
    ) throws(Refusal) {
        guard let job = job(id), job.incarnation == incarnation, job.state.mayHaveContainer, let node = job.node,
            let name = job.specification.outputDataset, let pinned = job.datasets, pinned.denial == nil,
            content.origin == .stored
        else { throw Refusal(.stale, "Job \(id) can no longer write a dataset.") }
        // It becomes the newest version only when its doubts are accepted, and the other members have succeeded too.
        let isHeld = (job.isInDoubt || job.role == .member && has(.resultDoubts)) && isIncomplete != true
        let isIncomplete = isHeld ? true : isIncomplete
        try requireAccess(of: job, to: pinned.inputs, at: time)
        // Ignore a duplicate, which an agent sends if it restarts after storing the output.
        let previous = pinned.outputs.last.flatMap { table[$0] }
        guard previous?.content != content || previous?.isIncomplete != (isIncomplete == true) else { return }
        let version = try table.add(
            NewDatasetVersion(content, holder: node),
            to: dataset(name, for: job.submitter, to: .write, at: time),
            by: job.submitter,
            at: time,
            producer: (id, pinned.inputs, job.specification.allowedSites)
        )
        if has(.imageFacts), let image { table.describe(version.id, as: image) }
        if isIncomplete == true { table.markIncomplete(version.id) }
        let event = try versionAddedEvent(version)
        auditLog.add(event.message, reason: event.reason, by: job.submitter, at: time, in: AuditSubject(job))
        jobTable.updateDatasets(of: id) {
            $0.outputs.append(version.id)
            $0.heldOutput = isHeld ? version.id : nil
        }
    }

    private func execute(
        _ change: DatasetChange,
        on name: DatasetID,
        in table: inout DatasetTable,
        by user: UserID,
        _ isAdministrator: Bool,
        at time: Timestamp
    ) throws(Refusal) -> [DatasetEvent] {
        func managed() throws(Refusal) -> Dataset {
            try managedDataset(name, by: user, isAdministrator: isAdministrator, at: time)
        }
        switch change {
        case .grant(let grant):
            let dataset = try managed()
            if case .account(let name) = grant.grantee, shares.account(name) == nil || name == ShareAccount.defaultName
            {
                throw Refusal(.notFound, "There is no account '\(name)' with members. See `godwit account list`.")
            }
            return try table.grant(grant, on: dataset, at: time)
        case .revoke(let grantee): return try table.revoke(grantee, on: managed())
        case .release(let number):
            let restrictions = datasets[DatasetVersionID(name, number)]?.restrictions ?? []
            let isEntitled = isAdministrator || restrictions.contains { datasets.owner(of: $0) == user }
            guard let dataset = datasets[name], isEntitled || access(of: user, to: dataset, at: time) != nil else {
                throw .noDataset(name, for: user)
            }
            return try table.release(dataset.usableVersion(number), by: user, isAdministrator: isAdministrator)
        case .withdraw(let numbers, let successor, let search):
            let dataset = try managed()
            if let search { try table.storeFingerprints(search, in: dataset) }
            var roots: [DatasetVersionID] = []
            for number in numbers ?? dataset.versions.map(\.id.number) {
                roots.append(try dataset.existingVersion(number).id)
            }
            var events: [DatasetEvent] = []
            if let successor {
                // Keep the base version's creator, whose secret holds the credentials for an S3 source.
                let creator = successor.base.flatMap(dataset.version)?.creator ?? user
                events.append(try versionAddedEvent(table.add(successor, to: dataset, by: creator, at: time)))
            }
            events = table.withdraw(roots, deletesDerived: has(.completeWithdrawals), by: user, at: time) + events
            if has(.completeWithdrawals) {
                table.beginDeletion(ofWithdrawalAt: time, on: members.map(\.node).filter(reportsWithdrawals))
            }
            table.queueMails(forWithdrawalAt: time) { users[$0]?.membership?.email.isEmpty == false }
            return events
        case .copy(let number, let site):
            let events = try table.addCopy(of: managed().usableVersion(number), at: site)
            try requireReplicaNode(at: site)
            return events
        case .removeCopy(let number, let site): return try removeCopies(of: managed(), number, at: site, in: &table)
        case .remove(let number):
            let dataset = try managed()
            if let number { _ = try dataset.existingVersion(number) }
            return table.remove(number, of: name, keepsGrants: has(.grantsAfterRemoval), toTrash: has(.trash), at: time)
        }
    }
}

extension DatasetEvent {
    init(created dataset: Dataset) {
        let sites = dataset.sites.map { ", restricted to " + $0.map(\.rawValue).joined(separator: ", ") } ?? ""
        self.init(.datasetChanged, dataset.name, "Created dataset \(dataset.name)\(sites).")
    }
}
