package import JobModel

// Gives each instance of a service volumes of its own, like the claim templates of a StatefulSet in Kubernetes.
extension ClusterState {
    /// Refuses a service whose instances could not all get their volumes now.
    package func checkInstanceVolumes(of job: JobSpecification, for user: UserID, at time: Timestamp) throws(Refusal) {
        guard let bounds = job.service?.instances else { return }
        if bounds == .everyNode, conflictingJob(named: job.name, for: user)?.specification.instanceVolumes.first != nil
        {
            throw Refusal(
                .conflict,
                "Service '\(job.name)' has volumes for each instance, so an update cannot put it on every node. Remove "
                    + "the service, which keeps its volumes, and apply the file again."
            )
        }
        guard !job.instanceVolumes.isEmpty, case .range(_, let maximum) = bounds else { return }
        var trial = self
        for ordinal in 0..<maximum { _ = try trial.provideVolumes(of: job, for: user, ordinal: ordinal, at: time) }
    }

    /// Why the instance of a service with this ordinal cannot get its volumes; nil if it can.
    package func volumeRefusal(for service: JobRecord, version: Int, ordinal: Int, at time: Timestamp) -> Refusal? {
        guard let job = instanceSpecification(of: service, version: version) else { return nil }
        var trial = self
        do { _ = try trial.provideVolumes(of: job, for: service.submitter, ordinal: ordinal, at: time) } catch {
            return error
        }
        return nil
    }

    /// Applies `addInstance` with the lowest free ordinal; returns nil if the instance has no volumes of its own.
    mutating func addInstanceWithVolumes(_ command: ServiceCommand) throws(Refusal) -> Acceptance? {
        guard case .addInstance(let id, let index, let version, _, let time) = command,
            let template = job(id).flatMap({ instanceSpecification(of: $0, version: version) }),
            let service = service(id)
        else { return nil }
        let ordinal = service.lowestFreeOrdinal
        let owner = service.record.submitter
        // Both steps can be refused, and neither may leave a change behind.
        if let refusal = volumeRefusal(for: service.record, version: version, ordinal: ordinal, at: time) {
            throw refusal
        }
        var acceptance = try jobTable.apply(command, in: context)
        let bound = try provideVolumes(of: template, for: owner, ordinal: ordinal, at: time)
        bind(id.child(index), of: id, to: bound, ordinal: ordinal, at: time, into: &acceptance)
        return acceptance
    }

    /// Gives an instance its ordinal, and the volumes and sites of `bound`.
    mutating func bind(
        _ instance: JobID,
        of id: JobID,
        to bound: JobSpecification,
        ordinal: Int,
        at time: Timestamp,
        into acceptance: inout Acceptance
    ) {
        // The service's sites decide which ingress nodes may carry the answers of its instances.
        if let record = job(id), bound.allowedSites != nil {
            let sites = SiteRestriction.intersection(of: [record.specification.allowedSites, bound.allowedSites])
            jobTable.restrictSites(record, to: sites, at: time, in: context, into: &acceptance)
        }
        jobTable.bindInstance(instance, to: bound, ordinal: ordinal, at: time, in: context, into: &acceptance)
    }

    /// The specification of a version under the service's name; nil unless it has volumes for each instance.
    func instanceSpecification(of service: JobRecord, version: Int) -> JobSpecification? {
        let template = service.service?.versions.first { $0.number == version }.flatMap { job($0.template) }
        guard var specification = template?.specification, !specification.instanceVolumes.isEmpty else { return nil }
        specification.name = service.specification.name
        return specification
    }

    /// Creates the missing volumes of one instance, and returns the service's specification with their mounts.
    mutating func provideVolumes(
        of service: JobSpecification,
        for user: UserID,
        ordinal: Int,
        at time: Timestamp
    ) throws(Refusal) -> JobSpecification {
        var instance = service
        instance.instanceVolumes = []
        for template in service.instanceVolumes {
            var mount = template
            mount.name = service.volumeName(template, ofOrdinal: ordinal)
            mount.perInstance = nil
            mount.isExclusive = !mount.isReadOnly
            let id = VolumeID(mount.name, of: user)
            // The volume for an image is created when the instance has a node, whose own disk may have to hold it.
            if mount.isOfImage, volumes[id] == nil { continue }
            instance.volumes.append(mount)
            guard volumes[id] == nil else { continue }
            // Several containers may mount the volume, and only one need say how it is created.
            let settings = service.instanceVolumes.filter { $0.name == template.name }.compactMap(\.perInstance)
            let size = settings.compactMap(\.size).max() ?? InstanceVolume.defaultSize
            let change = VolumeChange(id, quota: size, by: user, isAdministrator: false, time: time)
            let storage = settings.compactMap(\.storage).first
            do throws(Refusal) { _ = try accept(VolumeCommand.createVolume(change: change, storage: storage)) } catch {
                throw Refusal(
                    error.code,
                    "Instance \(ordinal) of '\(service.name)' cannot have the volume '\(mount.name)' with \(size). "
                        + "\(error.message) The keys `volumes.size` and `volumes.storage` choose its quota and storage."
                )
            }
        }
        return try admitVolumes(of: instance, for: user)
    }
}
