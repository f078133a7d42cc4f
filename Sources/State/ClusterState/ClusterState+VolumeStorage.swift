import JobModel

// Keeps volumes reachable when their nodes, paths or records change.
extension ClusterState {
    /// The storages (host folders for volumes) that are needed, but whose nodes have all left the cluster.
    package var strandedStorages: [VolumeStorage] {
        isView ? [] : volumes.storages.filter { isStranded($0, without: nil) || isAwaitedWithoutNode($0) }
    }

    /// Whether a job waits for the state folder of a node that is gone, as for a new home after the first node's loss.
    private func isAwaitedWithoutNode(_ storage: VolumeStorage) -> Bool {
        guard storage.isAutomatic,
            !nodes.contains(where: { $0.state != .left && $0.hasStorage(of: storage.nodes) })
        else { return false }
        return jobs(in: .live).contains { $0.specification.volumes.contains { $0.nodes == storage.nodes } }
    }

    private func isStranded(_ storage: VolumeStorage, without departingNode: NodeID?) -> Bool {
        !nodes.contains { $0.node != departingNode && $0.state != .left && $0.hasStorage(of: storage.nodes) }
            && volumes.all.contains { $0.storage == storage.name && $0.measurement != nil && $0.state != .removing }
    }

    /// Refuses the departure of the last node of a storage with volumes, unless it is forced.
    func requireVolumeAccess(after departure: NodeDeparture) throws(Refusal) {
        // An autoscaled machine may always leave, because autoscaling can start another with the same shared folder.
        guard has(.volumeDepartureCheck), !departure.abandonsCheckpoints, machines[departure.node] == nil,
            let departingNode = node(departure.node)
        else { return }
        for storage in volumes.storages
        where departingNode.hasStorage(of: storage.nodes) && isStranded(storage, without: departingNode.node) {
            throw Refusal(
                .conflict,
                "Only node \(departingNode.node) has the volumes of storage '\(storage.name)'. Copy its folder to another node "
                    + "and run `godwit volume storage set \(storage.name) --node NODE --repoint`, or give --force."
            )
        }
    }

    mutating func repoint(_ storage: VolumeStorage, by user: UserID, at time: Timestamp) throws(Refusal) -> Acceptance {
        if try volumes.existingStorage(storage.name).nodes != storage.nodes { try requireKnown(storage.nodes) }
        let movedVolumes = volumes.all.filter { $0.storage == storage.name }
        let sites = sites(of: storage)
        for volume in movedVolumes where volume.sites.map({ sites.allSatisfy($0.contains) }) == false {
            throw Refusal(
                .conflict,
                "Volume \(volume.id) holds data that must stay at its site. Choose nodes there, or lift the "
                    + "restriction with `godwit volume release`."
            )
        }
        let ids = Set(movedVolumes.map(\.id))
        // A running job would keep writing to the old folder.
        for job in jobs(mounting: ids) where job.role.isRunnable && job.state.mayHaveContainer || job.lease != nil {
            throw Refusal(
                .conflict,
                "'\(job.specification.name)' of \(job.submitter) is using storage '\(storage.name)'. Stop it first, "
                    + "for example with `godwit node drain NODE --now`."
            )
        }
        try volumes.set(storage, repoints: true)
        let place = (storage.nodes.sites.map(\.rawValue) + storage.nodes.nodes.map(\.rawValue)).joined()
        auditVolumes("Storage \(storage.name) is repointed to \(storage.path) on \(place).", by: user, at: time)
        return bindJobs(mounting: ids, to: storage, at: time)
    }

    mutating func adopt(
        _ folder: VolumeFolderName,
        on name: String,
        measurement: Volume.Measurement,
        by user: UserID
    ) throws(Refusal) -> Acceptance {
        let storage = try volumes.existingStorage(name)
        try volumes.adopt(folder, on: storage, measurement: measurement)
        // A job with site-restricted data may have written this folder, so restrict the volume as a precaution.
        if datasets.restrictsData(at: sites(of: storage)) { volumes.restrict(folder.id, to: sites(of: storage)) }
        auditVolumes("Volume \(folder.id) is adopted on storage \(name).", by: user, at: measurement.time)
        return bindJobs(mounting: [folder.id], to: storage, at: measurement.time)
    }

    private func sites(of storage: VolumeStorage) -> [SiteID] {
        storage.nodes.sites + storage.nodes.nodes.compactMap { node($0)?.site }
    }

    private mutating func bindJobs(
        mounting ids: Set<VolumeID>,
        to storage: VolumeStorage,
        at time: Timestamp
    ) -> Acceptance {
        var acceptance = Acceptance()
        for job in jobs(mounting: ids) {
            var mounts = job.specification.volumes
            for index in mounts.indices where ids.contains(VolumeID(mounts[index].name, of: job.submitter)) {
                mounts[index].nodes = storage.nodes
            }
            jobTable.updateVolumeMounts(job, to: mounts, at: time, in: context, into: &acceptance)
        }
        acceptance.changed.sort()
        return acceptance
    }
}
