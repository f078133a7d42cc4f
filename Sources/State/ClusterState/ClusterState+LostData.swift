package import JobModel

// Data that the state has a record of, but that no node has.
extension ClusterState {
    /// Whether a version should have files, but no node that is up has a replica.
    package func isLost(_ version: DatasetVersion) -> Bool {
        version.keepsFiles && !version.holders.contains { node($0)?.state.isLive == true }
    }

    /// The usable versions that are lost.
    package var lostVersions: [DatasetVersion] {
        isView ? [] : datasets.all.flatMap { $0.versions.filter { $0.isUsable && isLost($0) } }
    }

    /// Says that a version is lost and how to get it back; nil if it is not lost.
    package func lossMessage(of version: DatasetVersion) -> String? {
        guard isLost(version) else { return nil }
        let down = version.holders.filter { node($0)?.state == .lost }.map(\.rawValue).joined(separator: " or ")
        let repeating =
            version.image?.build != nil
            ? "Build the image again"
            : version.job != nil
                ? "Run its job again" : "Add the same files again with `godwit dataset update \(version.id.name)`"
        return "Dataset \(version.id) is lost\(down.isEmpty ? ": no node has it" : " until node \(down) is back"). "
            + "\(repeating), or have an administrator run `godwit cluster restore --dataset \(version.id)`."
    }

    /// Whether a volume, also one in the trash, has had a folder that no node has now.
    package func isLost(_ volume: Volume) -> Bool {
        guard !isView, let measurement = volume.measurement, volume.state != .removing,
            let storage = volumes.storage(volume.storage)
        else { return false }
        return measurement.isMissing || !isServed(storage)
    }

    /// Whether a node has this storage, or autoscaling may start one that has it when a job needs it.
    private func isServed(_ storage: VolumeStorage) -> Bool {
        nodes.contains { $0.state.isLive && $0.hasStorage(of: storage.nodes) }
            || machines.classes.contains { storage.nodes.sites.contains($0.site) }
    }

    /// Says that a volume is lost and how to get it back; nil if it is not lost, or is in the trash.
    package func lossMessage(of volume: Volume) -> String? {
        guard !volume.isRemoved, isLost(volume), let measurement = volume.measurement,
            let storage = volumes.storage(volume.storage)
        else { return nil }
        let restore = "`godwit cluster restore --volume \(volume.id.owner)/\(volume.id.name)`"
        if isServed(storage) {
            return "Volume \(volume.id) is lost: its folder is missing on node \(measurement.node). An administrator "
                + "must mount storage '\(storage.name)' there, or run \(restore)."
        }
        let place = nodes.first { $0.state != .left && $0.hasStorage(of: storage.nodes) }
        let cause = place.map { " until node \($0.node) is back" } ?? ": no node has its storage"
        return "Volume \(volume.id) is lost\(cause). An administrator can move the storage with `godwit volume storage "
            + "set \(storage.name) --node NODE --repoint`, and then run \(restore)."
    }

    /// Makes a node that has received some content the holder of the lost versions with that content.
    func repairLostVersions(
        of name: DatasetID,
        with new: NewDatasetVersion,
        in table: inout DatasetTable
    ) throws(Refusal) {
        guard has(.lostData) else { return }
        for version in table[name]?.versions ?? []
        where version.content == new.content && isLost(version)
            && node(new.holder)?.isInAllowedSites(version.sites) == true
        {
            try table.placeReplicas(version.id, wanted: [new.holder], dropped: [])
            try table.recordReplica(version.id, on: new.holder, isHeld: true)
        }
    }
}

extension Reason.Code {
    /// No node has a version of a dataset, or the folder of a volume.
    package static let dataLost = Self(rawValue: "dataLost")
}
