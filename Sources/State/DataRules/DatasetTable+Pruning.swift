package import ClusterModel

/// What the leader deletes from personal datasets in one step.
package struct DatasetPruning: Sendable, Codable, Equatable {
    /// The versions whose files are deleted; their records stay.
    package var removed: [DatasetVersionID] = []
    /// The removed versions whose records are deleted.
    package var forgotten: [DatasetVersionID] = []
    /// The datasets without any version whose names are deleted.
    package var forgottenNames: [DatasetID] = []

    package init() {}
}

/// The versions and names that work which has not ended depends on.
package struct DatasetNeeds: Sendable {
    /// The versions that are pinned or named by number.
    package var versions: Set<DatasetVersionID> = []
    /// The datasets that are named without a version, or will get one.
    package var names: Set<DatasetID> = []

    package init() {}
}

// Keeps personal datasets, which clients create for each project and run, from filling disks and limits.
extension DatasetTable {
    /// The manual states these times.
    private enum Lifetime {
        static let day = Duration.seconds(86400)
        static let unreadOutput = day * 90
        static let replacedUpload = day * 7
        static let other = day * 30
        static let record = day * 30
    }

    /// The most entries of each list in one step.
    private static let batchLimit = 200

    /// Records a use of a personal version, to the hour, so that few uses change the table.
    package mutating func markUsed(_ id: DatasetVersionID, at time: Timestamp) {
        guard id.name.isPersonal, let version = self[id], time - version.lastUse > .seconds(3600) else { return }
        update(id) { $0.used = time }
    }

    /// What is due for deletion; near a limit, more is due.
    package func pruning(sparing needs: DatasetNeeds, at time: Timestamp) -> DatasetPruning {
        let crowded = ownersNearLimit
        let referenced = needs.versions.union(lineageInputs)
        var plan = DatasetPruning()
        var early: [DatasetVersion] = []
        for dataset in all where dataset.name.isPersonal {
            let isCrowded = crowded.contains(dataset.owner)
            if isCrowded, dataset.isBlank, !needs.names.contains(dataset.name), time - dataset.created >= Lifetime.day {
                plan.forgottenNames.append(dataset.name)
            }
            let newest = dataset.newestUsable?.id
            for version in dataset.versions where !needs.versions.contains(version.id) && !version.isInTrash {
                if let removed = version.removed {
                    // A withdrawal of an ordinary dataset should list all that was made from it.
                    let isOld = time - removed >= Lifetime.record && version.inputs.allSatisfy(\.name.isPersonal)
                    // Nodes delete the files only while the record says that they are removed.
                    let isInTheWay = isCrowded && time - removed >= .seconds(30)
                    if isOld || isInTheWay, !referenced.contains(version.id) { plan.forgotten.append(version.id) }
                } else if time - version.lastUse >= Self.lifetime(of: version, isNewest: version.id == newest) {
                    plan.removed.append(version.id)
                } else if isCrowded, !version.isUnreadOutput, time - version.lastUse >= Lifetime.day {
                    early.append(version)
                }
            }
        }
        if plan == DatasetPruning() { plan.removed = early.sorted { $0.lastUse < $1.lastUse }.map(\.id) }
        plan.removed = Array(plan.removed.prefix(Self.batchLimit))
        plan.forgotten = Array(plan.forgotten.prefix(Self.batchLimit))
        plan.forgottenNames = Array(plan.forgottenNames.prefix(Self.batchLimit))
        return plan
    }

    /// Carries out a plan, except for what has been used or named since it was made.
    package mutating func prune(
        _ plan: DatasetPruning,
        sparing needs: DatasetNeeds,
        hasTrash: Bool = false,
        at time: Timestamp
    ) -> [DatasetEvent] {
        var events: [DatasetEvent] = []
        for id in plan.removed where id.name.isPersonal && !needs.versions.contains(id) {
            guard let version = self[id], time - version.lastUse >= Lifetime.day else { continue }
            // Uploads and fetched results have copies outside the cluster.
            events += remove(id.number, of: id.name, toTrash: hasTrash && version.isUnreadOutput, at: time)
        }
        let forgotten = Set(plan.forgotten).subtracting(needs.versions).subtracting(lineageInputs)
        for name in Set(forgotten.map(\.name)) where name.isPersonal {
            update(name) { $0.versions.removeAll { $0.removed != nil && !$0.keepsFiles && forgotten.contains($0.id) } }
        }
        for name in plan.forgottenNames where name.isPersonal && !needs.names.contains(name) {
            guard let dataset = self[name], dataset.isBlank else { continue }
            lastForgottenNumber = max(lastForgottenNumber ?? 0, dataset.lastNumber)
            all.removeAll { $0.name == name }
        }
        return events
    }

    private static func lifetime(of version: DatasetVersion, isNewest: Bool) -> Duration {
        if version.isUnreadOutput { return Lifetime.unreadOutput }
        return version.job == nil && !isNewest ? Lifetime.replacedUpload : Lifetime.other
    }

    /// The versions that another version is derived from.
    private var lineageInputs: Set<DatasetVersionID> { Set(all.lazy.flatMap(\.versions).flatMap(\.inputs)) }

    /// The owners who have reached 90 % of a limit; all owners if the cluster has.
    private var ownersNearLimit: Set<UserID> {
        var names: [UserID: Int] = [:]
        var versions: [UserID: Int] = [:]
        for dataset in all {
            names[dataset.owner, default: 0] += dataset.countsAsName ? 1 : 0
            versions[dataset.owner, default: 0] += dataset.versions.count
        }
        func owners(in counts: [UserID: Int], near limits: (owner: Int, cluster: Int)) -> [UserID] {
            let isClusterFull = counts.values.reduce(0, +) * 10 >= limits.cluster * 9
            return counts.filter { isClusterFull || $0.value * 10 >= limits.owner * 9 }.map(\.key)
        }
        return Set(owners(in: names, near: Self.datasetLimits) + owners(in: versions, near: Self.versionLimits))
    }
}

extension Dataset {
    /// Whether it counts against the limit on names; a personal one that only lineage keeps does not.
    var countsAsName: Bool { !name.isPersonal || versions.isEmpty || versions.contains { $0.removed == nil } }

    /// Whether creating it again would lose nothing that its owner has decided.
    fileprivate var isBlank: Bool { versions.isEmpty && grants.isEmpty && sites == nil && withdrawnFiles == nil }
}

extension DatasetVersion {
    fileprivate var lastUse: Timestamp { used ?? created }
    /// Whether a job wrote it and its user has not read it, so that it may be the only copy of a result.
    fileprivate var isUnreadOutput: Bool { job != nil && !readers.contains(creator) }
}
