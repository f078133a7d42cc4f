package import JobModel
package import StateCore

extension JobTable {
    /// Updates a job's volume mounts after the volumes have changed nodes, so that the job is placed where they are.
    package mutating func updateVolumeMounts(
        _ job: JobRecord,
        to mounts: [VolumeMount],
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard job.specification.volumes != mounts else { return }
        var change = JobChange(job, at: time, in: cluster)
        change.record.specification.volumes = mounts
        // A refusal means that the job is not queued with an assignment, so there is nothing to undo.
        if !job.specification.type.isCoscheduled {
            try? change.unassign(because: "Its volumes are on other nodes now.")
        }
        store(change, into: &acceptance)
    }

    /// Gives a new instance its ordinal, and the volumes and sites of `service`, which has the service's name.
    package mutating func bindInstance(
        _ id: JobID,
        to service: JobSpecification,
        ordinal: Int,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard let job = records[id] else { return }
        var change = JobChange(job, at: time, in: cluster)
        change.record.specification.instanceVolumes = []
        change.record.specification.volumes = service.volumes
        change.record.specification.allowedSites = service.allowedSites
        change.record.specification.container.hostname = service.container.hostname ?? "\(service.name)-\(ordinal)"
        change.record.flow?.instance?.ordinal = ordinal
        let variable = JobSpecification.EnvironmentVariable(name: "GODWIT_ORDINAL", value: "\(ordinal)")
        if job.flow?.variables?.contains(variable) == false { change.record.flow?.variables?.append(variable) }
        store(change, into: &acceptance)
        acceptance.changed = Set(acceptance.changed).sorted()
    }

    /// Gives the versions of a service volumes at the folders that one instance has found in its image.
    ///
    /// Another version with instances stays as it is, because ordinals would make the rollout replace them.
    package mutating func addImageVolumes(
        at folders: [String],
        to service: ServiceView,
        for instance: JobRecord,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        let own = instance.instance?.version
        let running = Set(service.instances.compactMap(\.instance?.version))
        for version in service.status.versions where version.number == own || !running.contains(version.number) {
            for id in [version.template] + (version.number == service.status.target ? [service.record.id] : []) {
                guard let record = records[id] else { continue }
                var change = JobChange(record, at: time, in: cluster)
                change.record.specification.addImageVolumes(at: folders)
                store(change, into: &acceptance)
            }
        }
        var used = Set(service.instances.compactMap(\.instance?.ordinal))
        for id in [instance.id] + service.instances.filter({ $0.instance?.version == own }).map(\.id) {
            guard let record = records[id], record.instance?.ordinal == nil else { continue }
            let ordinal = (0..<used.count).first { !used.contains($0) } ?? used.count
            used.insert(ordinal)
            var change = JobChange(record, at: time, in: cluster)
            change.record.flow?.instance?.ordinal = ordinal
            store(change, into: &acceptance)
        }
    }

    /// Puts a starting instance back into the queue, so that it is placed where its volumes are.
    package mutating func requeueForVolumes(
        _ id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard let record = records[id] else { return }
        var change = JobChange(record, at: time, in: cluster)
        // The address would tie it to the site of this node.
        change.record.address = nil
        change.requeue(JobEvent(.queued, "It starts on a node that has the volumes for its image."))
        store(change, into: &acceptance)
    }

    /// Restricts a job to the given sites, because one of its volumes may now hold data that must stay at those sites.
    package mutating func restrictSites(
        _ job: JobRecord,
        to sites: [SiteID]?,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        var change = JobChange(job, at: time, in: cluster)
        change.record.specification.allowedSites = sites
        store(change, into: &acceptance)
    }
}
