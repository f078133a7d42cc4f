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
        change.record.flow?.variables?.append(.init(name: "GODWIT_ORDINAL", value: "\(ordinal)"))
        store(change, into: &acceptance)
        acceptance.changed = Set(acceptance.changed).sorted()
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
