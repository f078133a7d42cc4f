package import JobModel

// Decides when the owner of a volume may reach its files from outside a job.
extension ClusterState {
    /// Returns the volume if the access is allowed now.
    ///
    /// The leader asks before a transfer, and the node asks again during it and before it changes a file.
    package func volume(for access: VolumeAccess, at time: Timestamp) throws(Refusal) -> Volume {
        let id = access.id
        let volume = try volumes.existingVolume(id)
        guard volume.number == access.number, !volume.isRemoved else {
            throw Refusal(.conflict, "Volume '\(id.name)' was removed.")
        }
        guard let node = node(access.node), node.state == .active else {
            throw Refusal(.conflict, "Node \(access.node) has lost its lease. See `godwit node list`, and try again.")
        }
        guard volumes.storage(volume.storage).map({ node.hasStorage(of: $0.nodes) }) == true else {
            throw Refusal(.conflict, "Volume '\(id.name)' is no longer on node \(node.node). Try again.")
        }
        func require(_ sites: [SiteID]?, of subject: String) throws(Refusal) {
            guard let sites, !node.isInAllowedSites(sites) else { return }
            let place = "the storage of volume '\(id.name)' is at site \(node.site)"
            throw Refusal(.conflict, "\(subject) must not leave \(sites.siteNames), but \(place).")
        }
        try require(volume.sites, of: "The volume")
        switch access.purpose {
        case .list, .get: break
        case .put: try requireNoExclusiveWriter(of: id)
        case .save(let name, let allowsWriters):
            if let dataset = datasets[name], dataset.removed == nil {
                try require(self.dataset(name, for: id.owner, to: .write, at: time).sites, of: "Dataset '\(name)'")
            }
            guard !allowsWriters, let job = holders(of: id).first(where: { $0.writtenVolumes.contains(id) }) else {
                break
            }
            throw .inUse(
                id,
                by: job,
                "so the copy could be inconsistent. Wait until it has ended, or add --allow-in-use."
            )
        case .restore(let version):
            let reference = DatasetReference(version.name, version.number)
            try require(readableVersion(reference, for: id.owner, at: time).sites, of: "Dataset \(version)")
            try requireNoExclusiveWriter(of: id)
            guard let job = holders(of: id).first else { break }
            throw .inUse(id, by: job, "so it cannot be restored. Stop that first, or restore to a new volume.")
        }
        return volume
    }

    /// A job whose changes to a volume are undone if it crashes.
    package func journaledWriter(of id: VolumeID) -> JobRecord? {
        holders(of: id).first { $0.specification.tracksFiles && $0.writtenVolumes.contains(id) }
    }

    private func holders(of id: VolumeID) -> [JobRecord] { jobs(mounting: [id]).filter(\.holdsVolumes) }

    private func requireNoExclusiveWriter(of id: VolumeID) throws(Refusal) {
        guard id.name != VolumeMount.home else { return }
        for job in jobs(mounting: [id])
        where job.specification.volumes.contains(where: { $0.name == id.name && $0.isExclusive }) {
            // An instance still writes while it stops.
            guard job.holdsVolumes || !isStopped(job) else { continue }
            let name = (job.parent.flatMap(self.job) ?? job).specification.name
            throw Refusal(
                .conflict,
                "Service '\(name)' is the only writer of volume '\(id.name)'. Run `godwit service scale \(name) 0` and "
                    + "wait until it has stopped, or give the volume `shared: true` in the service's file.",
                reason: Reason(.volumeInUse)
            )
        }
    }

    /// Audits an access, and before a restore gives the volume and its jobs the restriction of the version.
    mutating func admit(_ access: VolumeAccess, at time: Timestamp) throws(Refusal) -> Acceptance {
        let volume = try volume(for: access, at: time)
        let id = volume.id
        func auditRead(_ message: String) {
            auditLog.add(message, reason: Reason(.volumeUsed), by: id.owner.rawValue, at: time)
        }
        switch access.purpose {
        case .list: auditRead("Listed files of volume \(id).")
        case .get: auditRead("Downloaded a file of volume \(id).")
        case .put: auditVolumes("Began to upload a file to volume \(id).", by: id.owner, at: time)
        case .save(let name, _):
            if datasets[name] == nil || datasets[name]?.removed != nil {
                let new = Dataset(name: name, owner: id.owner, created: time)
                _ = try accept(DatasetCommand.createDataset(new, first: nil))
            }
            auditRead("Began to save volume \(id) to dataset \(name).")
        case .restore(let version):
            _ = try accept(DatasetCommand.readDataset(version, by: id.owner, time: time))
            let sites = SiteRestriction.intersection(of: [volume.sites, datasets[version]?.sites])
            let restriction = sites.map { " It is restricted to \($0.siteNames)." } ?? ""
            auditVolumes("Began to restore volume \(id) from \(version).\(restriction)", by: id.owner, at: time)
            guard sites != volume.sites else { break }
            volumes.restrict(id, to: sites)
            return propagateSiteRestriction(of: jobs(mounting: [id]).map(\.id), starting: nil, at: time)
        }
        return Acceptance()
    }

    /// Adds the saved files of a volume as a version, with the restriction that the volume has now.
    mutating func save(_ access: VolumeAccess, as content: DatasetContent, at time: Timestamp) throws(Refusal) {
        guard case .save(let name, _) = access.purpose else { throw Refusal(.invalid, "That access saves nothing.") }
        // A writer that has started since the files were read does not matter any more.
        var finished = access
        finished.purpose = .save(dataset: name, allowsWriters: true)
        let volume = try volume(for: finished, at: time)
        let user = volume.id.owner
        let lastNumber = datasets[name]?.lastNumber
        let new = NewDatasetVersion(content, holder: access.node)
        _ = try accept(DatasetCommand.addDatasetVersion(new, name: name, by: user, time: time))
        guard let number = datasets[name]?.lastNumber, number != lastNumber else { return }
        let version = DatasetVersionID(name, number)
        if let sites = volume.sites { datasets.restrict(version, toSitesOfVolume: sites) }
        log([DatasetEvent(.datasetChanged, name, "Saved volume \(volume.id) as \(version).")], by: user, at: time)
    }
}

extension Refusal {
    fileprivate static func inUse(_ id: VolumeID, by job: JobRecord, _ consequence: String) -> Refusal {
        let message = "'\(job.specification.name)' is using volume '\(id.name)', \(consequence)"
        return Refusal(.conflict, message, reason: Reason(.volumeInUse))
    }
}

extension Reason.Code {
    /// The owner of a volume has listed, downloaded or saved its files.
    static let volumeUsed = Self(rawValue: "volumeUsed")
}
