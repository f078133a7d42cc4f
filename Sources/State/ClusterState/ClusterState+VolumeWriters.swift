package import JobModel

// Decides which volumes allow only one writer, and refuses jobs that would wait for such a volume forever.
extension ClusterState {
    /// Makes the writable volumes of a service with one instance exclusive, and refuses a second writer.
    package func admitVolumeWriter(_ job: JobSpecification, of user: UserID) throws(Refusal) -> JobSpecification {
        let existing = job.service == nil ? nil : conflictingJob(named: job.name, for: user).flatMap { service($0.id) }
        var admitted = job
        for (index, mount) in job.volumes.enumerated() where !mount.isReadOnly {
            let id = VolumeID(mount.name, of: user)
            try requireUnclaimed(id, except: existing)
            admitted.volumes[index].isExclusive = false
            guard job.unsharedVolumes.contains(mount), !hasSeveralInstances(job, replacing: existing) else { continue }
            try requireNoOverlap(of: job, on: mount.name)
            if let other = longLivedWriter(of: id, except: existing) {
                // Services created before state format 11 may keep sharing the volume.
                let before = existing?.record.specification.unsharedVolumes.first { $0.name == mount.name }
                if let before, !before.isExclusive { continue }
                throw .secondWriter(
                    of: mount.name,
                    "'\(other.specification.name)' writes it too. Mount it read-only in one of them"
                )
            }
            admitted.volumes[index].isExclusive = true
        }
        return admitted
    }

    private func hasSeveralInstances(_ job: JobSpecification, replacing existing: ServiceView?) -> Bool {
        // Bounds set by `service scale` stay in effect until the bounds in the service's file change.
        let scaled = existing?.settings.instances == job.service?.instances ? existing?.status.scaledTo : nil
        return job.service?.instances.allowsSeveral == true || scaled?.allowsSeveral == true
    }

    private func requireNoOverlap(of job: JobSpecification, on name: String) throws(Refusal) {
        if job.service?.update.canaries ?? 0 > 0 {
            throw .secondWriter(of: name, "a canary runs beside the old instance. Remove `update.canaries`")
        }
        if job.onPartition == .continue {
            throw .secondWriter(of: name, "a cut-off instance would run beside its replacement. Remove `onPartition`")
        }
    }

    private func requireUnclaimed(_ id: VolumeID, except ownService: ServiceView?) throws(Refusal) {
        guard id.name != VolumeMount.home else { return }
        for other in jobs(in: .services) where other.submitter == id.owner && other.id != ownService?.record.id {
            let isClaimed = other.specification.volumes.contains { $0.name == id.name && $0.isExclusive }
            guard isClaimed || other.specification.hasInstanceVolume(named: id.name), !isStopped(other) else {
                continue
            }
            let name = other.specification.name
            throw .secondWriter(
                of: id.name,
                "service '\(name)' writes it. Mount it read-only, or first run "
                    + "`godwit service scale \(name) 0`"
            )
        }
    }

    /// Another service, a function or a schedule that writes a volume.
    private func longLivedWriter(of id: VolumeID, except ownService: ServiceView?) -> JobRecord? {
        guard id.name != VolumeMount.home else { return nil }
        return jobs(mounting: [id]).first { other in
            guard other.writtenVolumes.contains(id) else { return false }
            if other.service != nil { return other.id != ownService?.record.id && !isStopped(other) }
            return other.role.startsJobsRepeatedly
        }
    }

    func isStopped(_ record: JobRecord) -> Bool {
        service(record.id).map { $0.isRemoving || $0.bounds == .range(minimum: 0, maximum: 0) } ?? true
    }
}

extension Refusal {
    fileprivate static func secondWriter(of name: String, _ conflict: String) -> Refusal {
        Refusal(
            .conflict,
            "Volume '\(name)' can have only one writer, but \(conflict). If several writers are safe, give the volume "
                + "`shared: true` in the service's file.",
            reason: Reason(.volumeInUse)
        )
    }
}
