import JobModel
package import StateCore

// Applying the commands of services, and reconciling a service with its instances.
extension JobTable {
    /// The live services, oldest first.
    package var services: [ServiceView] { jobs(in: .services).compactMap(view) }

    /// The service and its instances; nil unless the record is the parent record of a live service.
    package func view(_ record: JobRecord) -> ServiceView? {
        guard !record.state.isFinal, let status = record.service, let settings = record.specification.service else {
            return nil
        }
        let instances = Array(jobs(in: .children(of: record.id)))
        return ServiceView(record: record, settings: settings, status: status, instances: instances)
    }

    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(_ command: ServiceCommand, in cluster: JobContext) throws(Refusal) -> Acceptance {
        switch command {
        case .applyService(let submission, let version): try applyService(submission, replacing: version, in: cluster)
        case .applyStack(let file): try applyStack(file, in: cluster)
        case .changeStack(let id, let change, let user, let time):
            try changeStack(id, change, by: user, at: time, in: cluster)
        case .restartService(let id, let secret, let user, let time):
            try restartService(id, secret: secret, by: user, at: time, in: cluster)
        case .rollBackService(let id, let version, let user, let time):
            try changeService(id, at: time, in: cluster) { [self] (change, status) throws(Refusal) in
                let version = try status.rollbackTarget(version, of: change.record.specification.name)
                let template = try template(version, of: status)
                guard !template.specification.awaitsImage else {
                    throw Refusal(.conflict, "Version \(version) has no image. Name another version with --to.")
                }
                try requireFreeRoutes(of: template, in: id, cluster)
                change.setTarget(version, template, isRollback: true)
                change.emitServiceEvent(.rolledBack(to: version, by: user))
            }
        case .promoteService(let id, let version, let user, let time):
            try changeService(id, at: time, in: cluster) { (change, status) throws(Refusal) in
                try change.promote(version, status, by: user)
            }
        case .setServiceBounds(let id, let bounds, let user, let time):
            try changeService(id, at: time, in: cluster) { (change, _) throws(Refusal) in
                try change.setBounds(to: bounds, by: user)
            }
        case .setWorkspaceAwake(let id, let isAwake, let user, let time):
            try changeService(id, at: time, in: cluster) { (change, _) throws(Refusal) in
                try change.setAwake(isAwake, by: user)
            }
        case .scaleService(let id, let desired, let guarantee, let limit, let cause, let time):
            try changeService(id, at: time, in: cluster) { (change, status) throws(Refusal) in
                try change.scale(status, to: desired, guarantee: guarantee, limit: limit, cause: cause)
            }
        case .finishUpdate(let id, let version, let time):
            try changeService(id, at: time, in: cluster) { (change, status) throws(Refusal) in
                try change.finishUpdate(to: version, status)
            }
        case .failUpdate(let id, let version, let failure, let time):
            try changeService(id, at: time, in: cluster) { [self] (change, status) throws(Refusal) in
                let stable = status.stable.flatMap { try? template($0, of: status) }
                try change.failUpdate(to: version, status, failure, stable: stable)
            }
        case .addInstance(let id, let index, let version, let node, let time):
            try addInstance(index, of: id, version: version, on: node, at: time, in: cluster)
        case .retireInstance(let job, let purpose, let time, let cause):
            try change(job, at: time, in: cluster) { [self] (change) throws(Refusal) in
                let isRemoving = change.record.parent.flatMap { records[$0] }?.request != nil
                guard purpose == .stop || !isRemoving else { throw Refusal(.stale, "Its service is being removed.") }
                try change.retireInstance(to: purpose, because: cause)
            }
        case .stopInstance(let job, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.stopInstance() }
        case .wakeInstance(let job, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.wakeInstance() }
        case .reportHealth(let job, let incarnation, let health, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.report(health, of: incarnation)
            }
        }
    }

    /// The record and status of a service that has not been removed.
    func liveService(_ id: JobID) throws(Refusal) -> (record: JobRecord, status: ServiceStatus) {
        guard let record = records[id], !record.state.isFinal, let status = record.service else {
            throw Refusal(.notFound, "There is no service \(id). `godwit service list` shows every service.")
        }
        guard record.request == nil else {
            throw Refusal(.conflict, "Service '\(record.specification.name)' is being removed. Wait until it is gone.")
        }
        return (record, status)
    }

    func template(_ version: Int, of status: ServiceStatus) throws(Refusal) -> JobRecord {
        guard let template = status.versions.first(where: { $0.number == version }).flatMap({ records[$0.template] })
        else {
            let versionList = status.versions.map { "\($0.number)" }.joined(separator: ", ")
            throw Refusal(.notFound, "The service has no version \(version). Its versions are \(versionList).")
        }
        return template
    }

    private mutating func changeService(
        _ id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        _ body: (inout JobChange, ServiceStatus) throws(Refusal) -> Void
    ) throws(Refusal) -> Acceptance {
        let status = try liveService(id).status
        return try change(id, at: time, in: cluster) { (change) throws(Refusal) in try body(&change, status) }
    }

    private mutating func addInstance(
        _ index: Int,
        of id: JobID,
        version: Int,
        on node: NodeID?,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        let (service, status) = try liveService(id)
        guard index == status.lastInstance + 1, service.mayQueueChildren else {
            throw Refusal(.stale, "Instance \(index) of service \(id) is not the next to start.")
        }
        try requireCapacity()
        var instance = try template(version, of: status).child(index, id: id.child(index), variables: [])
        instance.specification.name = "\(service.specification.name)[\(index)]"
        instance.specification.stack = service.specification.stack
        instance.submitted = time
        instance.stateSince = time
        instance.flow?.parent = id
        instance.flow?.instance = InstanceStatus(version: version)
        if let node { instance.specification.constraints.nodes = [node] }
        var parent = JobChange(service, at: time, in: cluster)
        parent.record.flow?.service?.lastInstance = index
        var child = JobChange(instance, at: time, in: cluster)
        child.emit(.instanceAdded(to: service.specification.name, version: version))
        var acceptance = Acceptance()
        store(parent, into: &acceptance)
        store(child, into: &acceptance)
        return acceptance
    }

    func requireCapacity() throws(Refusal) {
        guard isFull else { return }
        throw Refusal(
            .exhausted,
            "The cluster has reached its limit of jobs. Wait for some to end, or raise limits.jobs."
        )
    }

    /// Updates a service's readiness and its dependents, drops old versions, and ends a removed service without
    /// instances.
    mutating func reconcileService(
        _ service: JobRecord,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard let status = service.service else { return }
        var change = JobChange(service, at: time, in: cluster)
        let instances = jobs(in: .children(of: service.id))
        if case .cancel(_, _, let user) = service.request {
            if count(of: .children(of: service.id)) == 0 { change.finish(.serviceRemoved(by: user)) }
            change.record.flow?.service?.isReady = false
            return store(change, into: &acceptance)
        }
        if instances.contains(where: { $0.instance?.sleepFailed == time }) { change.record.flow?.service?.desired = 1 }
        // A service that is scaled to zero counts as ready. It wakes only at a request, and a job that waits for its
        // readiness would never send that request. So does one whose instances have all completed.
        let needsNoInstance = status.desired <= status.completed.count && status.stable != nil
        let isReady = needsNoInstance || instances.contains(where: \.isServing)
        change.record.flow?.service?.isReady = isReady
        if status.versions.count > ServiceStatus.versionLimit {
            var usedVersions = Set(instances.map(\.instance?.version) + [status.target, status.stable])
            usedVersions.formUnion(versionsKeptByStack(of: service) + [status.pending])
            for version in status.versions.dropLast(ServiceStatus.versionLimit)
            where !usedVersions.contains(version.number) {
                change.record.flow?.service?.versions.removeAll { $0.number == version.number }
                guard let template = records[version.template] else { continue }
                var dropped = JobChange(template, at: time, in: cluster)
                dropped.finish(.versionDropped(version.number))
                store(dropped, into: &acceptance)
            }
        }
        store(change, into: &acceptance)
        if isReady, !status.isReady { updateDependents(of: change.record, at: time, in: cluster, into: &acceptance) }
    }
}
