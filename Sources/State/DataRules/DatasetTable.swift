package import JobModel
package import StateCore

/// All datasets, including removed ones.
package struct DatasetTable: Sendable, Codable, Equatable {
    /// The maximum number of datasets per owner and per cluster.
    package static let datasetLimits = (owner: 1000, cluster: 10_000)
    /// The maximum number of versions per owner and per cluster.
    package static let versionLimits = (owner: 10_000, cluster: 50_000)

    /// The datasets, sorted by name.
    package internal(set) var all: [Dataset] = []
    /// The unsent withdrawal mails, oldest first and at most one per user.
    package var pendingMails: [WithdrawalMail] = []
    /// The greatest version number of a personal dataset whose name was forgotten.
    ///
    /// New ones begin above it, so that a number in a provenance record never means another version.
    var lastForgottenNumber: Int?
    @OmitEmpty var storedWithdrawals: [UnfinishedWithdrawal] = []

    package init() {}

    /// The dataset of a name, even if it was removed.
    package subscript(name: DatasetID) -> Dataset? { index(of: name).map { all[$0] } }

    /// A version, even if it was withdrawn or removed.
    package subscript(id: DatasetVersionID) -> DatasetVersion? { self[id.name]?.version(id.number) }

    /// When the next grant expires.
    package var nextExpiry: Timestamp? { all.lazy.flatMap(\.grants).compactMap(\.until).min() }

    private func index(of name: DatasetID) -> Int? {
        let index = all.firstSortedIndex { $0.name >= name }
        return index < all.count && all[index].name == name ? index : nil
    }

    mutating func update(_ name: DatasetID, _ body: (inout Dataset) -> Void) {
        if let index = index(of: name) { body(&all[index]) }
    }

    mutating func update(_ id: DatasetVersionID, _ body: (inout DatasetVersion) -> Void) {
        update(id.name) { if let index = $0.index(of: id.number) { body(&$0.versions[index]) } }
    }

    /// Adds a dataset.
    ///
    /// Only the owner of a removed dataset may reuse its name, and its version numbers then continue.
    package mutating func create(_ new: Dataset) throws(Refusal) {
        let sites = new.sites ?? []
        guard DatasetID(text: new.name.rawValue) != nil, sites.count <= 64,
            sites.allSatisfy({ isDNSLabel($0.rawValue) })
        else {
            throw Refusal(
                .invalid,
                "A dataset can have at most 64 sites, and each name must be 1 to 63 characters of a-z, 0-9 and -."
            )
        }
        guard Dataset.replicaRange.contains(new.replicas) else {
            throw Refusal(.invalid, "A dataset has 1 to \(Dataset.replicaRange.upperBound) replicas.")
        }
        // The refusal does not reveal whether the name exists.
        guard new.name.personalOwner ?? new.owner == new.owner else { throw .noDataset(new.name, for: new.owner) }
        if let index = index(of: new.name) {
            let old = all[index]
            guard old.owner == new.owner, old.removed != nil else {
                let update = old.owner == new.owner ? ", or add a version with `godwit dataset update`" : ""
                throw Refusal(.conflict, "The dataset name '\(new.name)' is taken. Choose another\(update).")
            }
            all[index] = new
            all[index].versions = old.versions
            all[index].lastNumber = old.lastNumber
            all[index].withdrawnFiles = old.withdrawnFiles
            return
        }
        let limits = Self.datasetLimits
        let owners = all.filter(\.countsAsName).map(\.owner)
        guard owners.count < limits.cluster, owners.count(where: { $0 == new.owner }) < limits.owner else {
            throw Refusal(
                .exhausted,
                "A user has at most \(limits.owner) dataset names and a cluster \(limits.cluster), including removed "
                    + "ones. Use one of your names again."
            )
        }
        var new = new
        if new.name.isPersonal { new.lastNumber = lastForgottenNumber ?? 0 }
        all.insert(new, at: all.firstSortedIndex { $0.name > new.name })
    }

    /// Adds the next version, which inherits the restrictions of its inputs and of its base.
    package mutating func add(
        _ new: NewDatasetVersion,
        to dataset: Dataset,
        by user: UserID,
        at time: Timestamp,
        producer: (job: JobID, inputs: [DatasetVersionID], sites: [SiteID]?)? = nil
    ) throws(Refusal) -> DatasetVersion {
        guard JobFiles.isDigest(new.content.manifest), new.content.fileCount >= 0, new.content.size >= .zero else {
            throw Refusal(.invalid, "A version needs the SHA-256 of its manifest, its size and its number of files.")
        }
        let id = DatasetVersionID(dataset.name, dataset.lastNumber + 1)
        var version = DatasetVersion(id: id, content: new.content, creator: user, created: time)
        version.job = producer?.job
        version.inputs = Set(producer?.inputs ?? []).sorted()
        var restrictions = dataset.sites.map { [SiteRestriction(source: id.name, sites: $0)] } ?? []
        restrictions += version.inputs.flatMap { self[$0]?.restrictions ?? [] }
        if let number = new.base {
            let base = try dataset.usableVersion(number)
            version.job = base.job
            version.inputs = base.inputs
            restrictions += base.restrictions
            // Prefer the nodes that hold the base version, which can link its files before a withdrawal purges them. Do
            // so only if both versions allow the same sites, since the base's restrictions may have been lifted.
            if SiteRestriction.intersection(of: restrictions.map(\.sites)) == base.sites {
                version.wantedHolders = base.holders.filter { $0 != new.holder }
            }
        }
        for restriction in restrictions where !version.restrictions.contains(restriction) {
            version.restrictions.append(restriction)
        }
        // Add the job's own restriction if it is stricter, for example because it mounted a site-restricted volume.
        if let sites = producer?.sites, version.sites?.allSatisfy(sites.contains) != true {
            version.restrictions.append(SiteRestriction(source: nil, sites: sites))
        }
        version.holders = [new.holder]
        try freeVersionSlot(of: dataset.owner)
        update(id.name) {
            $0.versions.append(version)
            $0.lastNumber = id.number
        }
        return version
    }

    /// Makes room for a version if a limit is reached, by dropping the owner's removed versions that nothing is derived
    /// from.
    mutating func freeVersionSlot(of owner: UserID) throws(Refusal) {
        while !isBelowVersionLimit(of: owner) {
            let needed = Set(all.flatMap(\.versions).flatMap(\.inputs))
            let before = all
            for index in all.indices where all[index].owner == owner {
                all[index].versions.removeAll { $0.removed != nil && !$0.keepsFiles && !needed.contains($0.id) }
            }
            guard all == before else { continue }
            throw Refusal(
                .exhausted,
                "The datasets of a user have at most \(Self.versionLimits.owner) versions, and those of a cluster "
                    + "\(Self.versionLimits.cluster). Remove some with `godwit dataset remove NAME@VERSION`, and run "
                    + "`godwit trash empty`."
            )
        }
    }

    private func isBelowVersionLimit(of owner: UserID) -> Bool {
        var own = 0
        var total = 0
        for dataset in all {
            total += dataset.versions.count
            if dataset.owner == owner { own += dataset.versions.count }
        }
        return own < Self.versionLimits.owner && total < Self.versionLimits.cluster
    }

    /// Remembers that a user has read a version.
    package mutating func addReader(_ user: UserID, to id: DatasetVersionID) {
        guard self[id]?.readers.contains(user) == false else { return }
        update(id) { $0.readers = ($0.readers + [user]).sorted() }
    }

    /// Sets the nodes that should fetch a replica of a version, and drops existing replicas.
    package mutating func placeReplicas(_ id: DatasetVersionID, wanted: [NodeID], dropped: [NodeID]) throws(Refusal) {
        guard self[id]?.keepsFiles == true else { throw Refusal(.stale, "No node keeps \(id) any more.") }
        update(id) {
            $0.holders.removeAll(where: dropped.contains)
            $0.wantedHolders = Set(wanted).subtracting($0.holders).sorted()
        }
    }

    /// Records whether a node has a replica of a version; refused unless the leader chose that node to store it.
    package mutating func recordReplica(_ id: DatasetVersionID, on node: NodeID, isHeld: Bool) throws(Refusal) {
        guard let version = self[id], (version.holders + version.wantedHolders).contains(node) else {
            throw Refusal(.stale, "Node \(node) was not chosen to store \(id).")
        }
        update(id) {
            $0.wantedHolders.removeAll { $0 == node }
            $0.holders.removeAll { $0 == node }
            if isHeld { $0.holders = ($0.holders + [node]).sorted() }
        }
    }
}

extension Dataset {
    /// The version with a number, in whatever state.
    package func existingVersion(_ number: Int) throws(Refusal) -> DatasetVersion {
        if let version = version(number) { return version }
        throw refusal(.notFound, .datasetUnavailable, "Dataset '\(name)' has no version \(number).")
    }

    /// The version with a number or else the newest usable one, if it may be read.
    package func usableVersion(_ number: Int?) throws(Refusal) -> DatasetVersion {
        let newest = newestUsable ?? versions.last { $0.removed == nil && !$0.isIncomplete }
        guard let number = number ?? newest?.id.number else {
            let kind = versions.contains { $0.isUsable } ? "complete version" : "version"
            throw refusal(.notFound, .datasetUnavailable, "Dataset '\(name)' has no \(kind) yet.")
        }
        let version = try existingVersion(number)
        if let message = version.withdrawalMessage { throw refusal(.conflict, .datasetWithdrawn, message) }
        guard version.removed == nil else {
            let place = version.isInTrash ? " It is still in the trash; see `godwit trash list`." : ""
            throw refusal(.notFound, .datasetUnavailable, "Dataset \(version.id) was removed.\(place)")
        }
        return version
    }

    private func refusal(_ code: Refusal.Code, _ reason: Reason.Code, _ message: String) -> Refusal {
        Refusal(code, reason, dataset: name, "\(message) `godwit dataset show \(name)` lists its versions.")
    }
}

extension DatasetVersion {
    /// A message saying that the version is withdrawn or invalid; nil if it is neither.
    package var withdrawalMessage: String? {
        withdrawal.map {
            isWithdrawn
                ? "Dataset \(id) was withdrawn by \($0.by)."
                : "Dataset \(id) is invalid: it is derived from \($0.source), which \($0.by) withdrew."
        }
    }
}
