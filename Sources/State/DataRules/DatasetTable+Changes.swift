package import ClusterModel
package import StateCore

/// An audit entry about a dataset, without its author and time.
package struct DatasetEvent: Sendable {
    package let reason: Reason
    /// The message of the audit entry.
    package let message: String

    package init(_ code: Reason.Code, _ dataset: DatasetID, _ message: String) {
        reason = Reason(code, names: ["dataset": dataset.rawValue])
        self.message = message
    }
}

// The operations of a dataset's owner. The caller has checked the user's permission.
extension DatasetTable {
    /// Adds a grant, or replaces the one to the same grantee.
    package mutating func grant(
        _ grant: DatasetGrant,
        on dataset: Dataset,
        at time: Timestamp
    ) throws(Refusal) -> [DatasetEvent] {
        let others = dataset.grants.filter { $0.grantee != grant.grantee }
        guard dataset.removed == nil else { throw Refusal(.conflict, "Dataset '\(dataset.name)' was removed.") }
        guard !grant.isExpired(at: time) else {
            throw Refusal(.invalid, "The end of the grant is in the past. Give a later time, or none.")
        }
        guard grant.grantee != .user(name: dataset.owner) else {
            throw Refusal(.invalid, "\(dataset.owner) owns '\(dataset.name)', and needs no grant.")
        }
        guard others.count < Dataset.grantLimit else {
            throw Refusal(.exhausted, "A dataset has at most \(Dataset.grantLimit) grants. Grant it to an account.")
        }
        update(dataset.name) { $0.grants = others + [grant] }
        let until = grant.until.map { " until \($0.secondsText)" } ?? ""
        let message = "Granted \(grant.grantee) \(grant.access) access to dataset \(dataset.name)\(until)."
        return [DatasetEvent(.datasetGrantChanged, dataset.name, message)]
    }

    /// Deletes a grant.
    package mutating func revoke(_ grantee: DatasetGrant.Grantee, on dataset: Dataset) throws(Refusal) -> [DatasetEvent]
    {
        let name = dataset.name
        guard dataset.grants.contains(where: { $0.grantee == grantee }) else {
            throw Refusal(.notFound, "'\(name)' has no grant to \(grantee). `godwit dataset show \(name)` lists them.")
        }
        update(name) { $0.grants.removeAll { $0.grantee == grantee } }
        return [DatasetEvent(.datasetGrantChanged, name, "Revoked the grant of dataset \(name) to \(grantee).")]
    }

    /// Deletes the grants that match `hasEnded`.
    ///
    /// `cause` is the end of each audit message, such as "has expired".
    package mutating func endGrants(_ cause: String, where hasEnded: (DatasetGrant) -> Bool) -> [DatasetEvent] {
        var events: [DatasetEvent] = []
        for dataset in all where dataset.grants.contains(where: hasEnded) {
            update(dataset.name) { $0.grants.removeAll(where: hasEnded) }
            for grant in dataset.grants where hasEnded(grant) {
                let message = "The grant of dataset \(dataset.name) to \(grant.grantee) \(cause)."
                events.append(DatasetEvent(.datasetGrantChanged, dataset.name, message))
            }
        }
        return events
    }

    /// Transfers a dataset to a new owner, and deletes that user's now redundant grant.
    package mutating func transfer(_ name: DatasetID, from old: UserID, to new: UserID) -> DatasetEvent {
        update(name) { dataset in
            dataset.owner = new
            dataset.grants.removeAll { $0.grantee == .user(name: new) }
        }
        return DatasetEvent(.datasetChanged, name, "Transferred dataset \(name) from \(old) to \(new).")
    }

    /// The user who may lift a restriction, in addition to administrators.
    package func owner(of restriction: SiteRestriction) -> UserID? { restriction.source.flatMap { self[$0]?.owner } }

    /// Lifts those restrictions of a version that the user may lift.
    package mutating func release(
        _ version: DatasetVersion,
        by user: UserID,
        isAdministrator: Bool
    ) throws(Refusal) -> [DatasetEvent] {
        guard let first = version.restrictions.first else {
            throw Refusal(.conflict, "Dataset \(version.id) is not restricted to any sites.")
        }
        let lifted = version.restrictions.filter { isAdministrator || owner(of: $0) == user }
        guard !lifted.isEmpty else {
            let who = owner(of: first).map { "\($0), whose dataset restricts it," } ?? "an administrator"
            throw Refusal(.conflict, .datasetDenied, dataset: version.id.name, "Only \(who) can release \(version.id).")
        }
        update(version.id) { $0.restrictions.removeAll(where: lifted.contains) }
        let sources = lifted.map { $0.source?.rawValue ?? "its job" }.joined(separator: ", ")
        let message = "Released dataset \(version.id) from the site restriction of \(sources)."
        return [DatasetEvent(.datasetChanged, version.id.name, message)]
    }

    /// Withdraws versions, and marks all versions derived from them as invalid.
    ///
    /// This is idempotent. With `deletesDerived`, it also deletes the files that an earlier release left to them.
    package mutating func withdraw(
        _ roots: [DatasetVersionID],
        deletesDerived: Bool,
        by user: UserID,
        at time: Timestamp
    ) -> [DatasetEvent] {
        var sources = Dictionary(roots.map { ($0, $0) }) { first, _ in first }
        var events: [DatasetEvent] = []
        for version in descendants(of: roots) {
            let id = version.id
            // The order is breadth first, so a derived version always has an input whose source is already known.
            guard let source = sources[id] ?? version.inputs.compactMap({ sources[$0] }).first else { continue }
            sources[id] = source
            let isNew = source == id ? !version.isWithdrawn : version.withdrawal == nil
            guard isNew || deletesDerived && version.keepsFiles else { continue }
            update(id) {
                $0.withdrawal = DatasetVersion.Withdrawal(source: source, by: user, time: time)
                $0.leaveTrash(at: time)
                if source != id, deletesDerived { $0.withdrawal?.deletesDerived = true }
                if source == id || deletesDerived {
                    $0.holders = []
                    $0.wantedHolders = []
                }
                events.append(DatasetEvent(.datasetWithdrawn, id.name, $0.withdrawalMessage ?? ""))
            }
        }
        return events
    }

    /// Removes one version, or the whole dataset if `number` is nil.
    ///
    /// With `keepsGrants`, the readers of a removed dataset can still access the logs of jobs that used it. With
    /// `toTrash`, usable versions keep their files; those derived from withdrawn data never do.
    package mutating func remove(
        _ number: Int?,
        of name: DatasetID,
        keepsGrants: Bool = false,
        toTrash: Bool = false,
        at time: Timestamp
    ) -> [DatasetEvent] {
        let before = self[name]
        update(name) { dataset in
            if number == nil { dataset.removed = dataset.removed ?? time }
            if number == nil, !keepsGrants { dataset.grants = [] }
            for (index, version) in dataset.versions.enumerated() where number == nil || number == version.id.number {
                dataset.versions[index].removed = version.removed ?? time
                if toTrash, version.isUsable { dataset.versions[index].isInTrash = true }
                guard !dataset.versions[index].isInTrash else { continue }
                dataset.versions[index].holders = []
                dataset.versions[index].wantedHolders = []
            }
        }
        guard self[name] != before else { return [] }
        return [DatasetEvent(.datasetChanged, name, "Removed dataset \(DatasetReference(name, number)).")]
    }
}
