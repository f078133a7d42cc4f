package import JobModel

// Only a node knows every kind of image, so the volumes for an image's `VOLUME` are made while an instance starts.
extension ClusterState {
    /// The quota of such a volume, unless a user may have fewer than eight of them on the storage.
    private static let imageVolumeSize = ByteCount.gibibytes(10)

    mutating func addImageVolumes(_ report: ImageVolumeReport) throws(Refusal) -> Acceptance {
        guard let job = job(report.job), job.incarnation == report.incarnation, job.state == .starting,
            let node = job.node.flatMap(node), let service = job.parent.flatMap(service)
        else { throw Refusal(.stale, "Job \(report.job) is not a starting instance.") }
        let isStopping = service.instances.contains { $0.instance?.ordinal != nil && $0.instance?.retirement != nil }
        if job.instance?.ordinal == nil, isStopping {
            throw Refusal(.stale, "An instance that is being stopped may have the volumes of \(report.job).")
        }
        var trial = self
        do throws(Refusal) {
            let acceptance = try trial.addImageVolumes(report, to: job, of: service, on: node)
            self = trial
            return acceptance
        } catch {
            // A service from before this feature keeps running as it did.
            guard service.status.needsImageVolumes else { return Acceptance() }
            // The paths come last, because they are cut off for a job with restricted data.
            throw Refusal(
                .conflict,
                "Its image keeps data in a VOLUME, which would be lost at the next restart. \(error.message) If the "
                    + "data is disposable, add `{to: FOLDER, folder: true}` to `files`, or `tmpfs: FOLDER` in Compose, "
                    + "for \(report.folders.prefix(8).map { $0.prefix(200) }.joined(separator: ", "))."
            )
        }
    }

    private mutating func addImageVolumes(
        _ report: ImageVolumeReport,
        to job: JobRecord,
        of service: ServiceView,
        on node: NodeRecord
    ) throws(Refusal) -> Acceptance {
        let folders = job.specification.unkeptFolders(among: report.folders)
        guard let version = job.instance?.version, !folders.isEmpty else { return Acceptance() }
        if let key = service.bounds == .everyNode
            ? "instances: everyNode" : service.record.specification.keyAgainstInstanceVolumes
        {
            throw Refusal(.conflict, "With `\(key)`, name a place for it in `volumes` or `mounts`.")
        }
        guard folders.count + service.record.specification.instanceVolumes.count <= 64,
            folders.allSatisfy({ $0.utf8.count <= 1024 })
        else { throw Refusal(.invalid, "The image has too many of them, or too long paths.") }
        if folders.contains(where: { job.specification.file(hiddenBy: $0) != nil }) {
            throw Refusal(
                .conflict,
                "A volume there would hide one of its `files` or `secrets`; move that, or set `files.readOnly`."
            )
        }
        var acceptance = Acceptance()
        jobTable.addImageVolumes(at: folders, to: service, for: job, at: report.time, in: context, into: &acceptance)
        guard let template = instanceSpecification(of: service.record, version: version),
            let ordinal = self.job(job.id)?.instance?.ordinal
        else { throw Refusal(.conflict, "Apply the service again.") }
        // A service that has always run on this node must not be sent to a storage that it may be unable to reach.
        let mayMove = service.status.needsImageVolumes
        for mount in template.instanceVolumes where mount.isOfImage {
            let id = VolumeID(template.volumeName(mount, ofOrdinal: ordinal), of: job.submitter)
            if volumes[id] == nil { try createImageVolume(id, report, on: node, mayMove: mayMove) }
        }
        let bound = try provideVolumes(of: template, for: job.submitter, ordinal: ordinal, at: report.time)
        bind(job.id, of: service.record.id, to: bound, ordinal: ordinal, at: report.time, into: &acceptance)
        if bound.volumes.contains(where: { $0.nodes.map(node.hasStorage) == false }) {
            jobTable.requeueForVolumes(job.id, at: report.time, in: context, into: &acceptance)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
        return acceptance
    }

    /// Creates a volume on an administrator's storage of the node, or else on the node's own disk, or else anywhere.
    private mutating func createImageVolume(
        _ id: VolumeID,
        _ report: ImageVolumeReport,
        on node: NodeRecord,
        mayMove: Bool
    ) throws(Refusal) {
        let open = volumes.storages.filter { $0.userLimit > .zero }
        var candidates = open.filter { !$0.isAutomatic && node.hasStorage(of: $0.nodes) }
        if node.owner == nil, node.machineRank == nil, machines[node.node] == nil, node.allocationEnd == nil {
            let own = VolumeStorage(of: node, stateFolder: report.localPath, userLimit: report.localLimit)
            candidates.append(volumes.storage(own.name) ?? own)
        }
        if mayMove { candidates += open.filter { !node.hasStorage(of: $0.nodes) } }
        for storage in candidates {
            let quota = min(Self.imageVolumeSize, max(.mebibytes(1), .bytes((storage.userLimit.rawValue >> 23) << 20)))
            var table = volumes
            do {
                if table.storage(storage.name) == nil { try table.set(storage) }
                let change = VolumeChange(id, quota: quota, by: id.owner, isAdministrator: false, time: report.time)
                let volume = try table.create(change, on: storage.name)
                volumes = table
                return audit(created: volume, by: id.owner)
            } catch { continue }
        }
        throw Refusal(
            .conflict,
            candidates.isEmpty
                ? "Node \(node.node) has no storage for volumes. Choose a permanent node with `constraints`, or ask an "
                    + "administrator to run `godwit volume storage set`."
                : "You may have no further volume. Remove or shrink one of `godwit volume list`."
        )
    }
}

extension VolumeStorage {
    /// The storage in a node's state folder.
    package init(of node: NodeRecord, stateFolder: String, userLimit: ByteCount) {
        self.init(
            name: isDNSLabel("node-\(node.node)") ? "node-\(node.node)" : "node-\(node.member)",
            path: stateFolder
        )
        nodes.nodes = [node.node]
        self.userLimit = userLimit
        isAutomatic = true
    }

    /// A user's limit on a node's own storage: half of the disk, in whole mebibytes.
    package static func userLimit(onDisk size: ByteCount) -> ByteCount { .bytes((size.rawValue >> 21) << 20) }
}
