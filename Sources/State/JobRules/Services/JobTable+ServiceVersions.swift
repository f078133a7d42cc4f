package import JobModel
import StateCore

// New versions of a service, and the routes that they may claim.
extension JobTable {
    /// Creates the service of the submission's name, or adds a version to it.
    ///
    /// A `member` of a stack runs that version only when it has its turn.
    mutating func applyService(
        _ submission: Submission,
        replacing expected: Int?,
        asMember member: StackMember? = nil,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        let name = submission.specification.name
        let source = JobRecord(submission)
        guard let settings = submission.specification.service else {
            throw Refusal(.invalid, "'\(name)' is not a service. Submit it with `godwit job submit`.")
        }
        try settings.check()
        guard submission.specification.stack == member else {
            throw Refusal(.invalid, "'\(name)' is part of a stack. Apply the stack's file.")
        }
        var table = self
        var acceptance = Acceptance()
        var id = submission.id
        let existing = conflictingJob(named: name, for: submission.submitter, in: cluster)
        if let expected, expected != existing?.service?.target ?? 0 { throw .appliedConcurrently(name) }
        if let existing, existing.service != nil {
            guard existing.submitter == submission.submitter else {
                throw Refusal(.conflict, "Service '\(name)' belongs to \(existing.submitter). Choose another name.")
            }
            guard !existing.specification.isWorkspace, settings.workspace == nil else {
                throw Refusal(.conflict, "'\(name)' is the name of a workspace. Choose another name.")
            }
            try existing.requireMembership(member)
            id = existing.id
        } else {
            var first = submission
            first.idempotencyKey = nil
            first.flow = submission.flow ?? Flow()
            first.flow?.service = ServiceStatus()
            first.flow?.service?.desired = 1
            if cluster.has(.imageVolumes) { first.flow?.service?.needsImageVolumes = true }
            if member != nil { first.flow?.isThrottled = true }
            acceptance = try table.submit(first, in: cluster)
        }
        guard table.records[id]?.state.isFinal == false else {
            throw Refusal(.conflict, "Service '\(name)' was not created. \(table.records[id]?.message ?? "")")
        }
        try table.addVersion(
            source,
            .applied,
            to: id,
            by: source.submitter,
            at: submission.time,
            waits: member != nil && existing != nil,
            in: cluster,
            into: &acceptance
        )
        table.attach(submission.specification, to: id, at: submission.time, in: cluster, into: &acceptance)
        self = table
        acceptance.submitted = id
        return acceptance
    }

    mutating func restartService(
        _ id: JobID,
        secret: String?,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        let status = try liveService(id).status
        guard secret == nil || status.update == nil else { throw Refusal(.stale, "Service \(id) is being updated.") }
        let cause = secret.map(ServiceStatus.Version.Cause.secretChanged) ?? .restarted
        var acceptance = Acceptance()
        try addVersion(
            template(status.target, of: status),
            cause,
            to: id,
            by: user,
            at: time,
            in: cluster,
            into: &acceptance
        )
        return acceptance
    }

    /// Stores a copy of `source` as the service's next version, and begins the rollout of that version.
    ///
    /// A version that `waits` becomes ``ServiceStatus/pending`` instead.
    mutating func addVersion(
        _ source: JobRecord,
        _ cause: ServiceStatus.Version.Cause,
        to id: JobID,
        by user: UserID,
        at time: Timestamp,
        waits: Bool = false,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        let (service, status) = try liveService(id)
        try requireCapacity()
        try requireFreeRoutes(of: source, in: id, cluster)
        let number = (status.versions.last?.number ?? 0) + 1
        // `round: 1` makes the template's ID differ from that of the instance with the same number.
        var template = source.child(number, id: id.child(number, round: 1), variables: [])
        template.specification.name = "\(service.specification.name)@\(number)"
        if case let folders = service.specification.imageVolumeFolders, !folders.isEmpty {
            template.specification.addImageVolumes(at: folders)
        }
        template.submitted = time
        template.stateSince = time
        template.admission = nil
        template.flow = Flow()
        template.flow?.parent = id
        template.flow?.isTemplate = true
        template.datasets = nil
        template.message =
            "Version \(number) of service '\(service.specification.name)'; its instances are copies of it."

        var change = JobChange(service, at: time, in: cluster)
        var version = ServiceStatus.Version(
            number: number,
            template: template.id,
            cause: cause,
            by: user,
            created: time
        )
        if change.has(.replacedVersions), status.stable != number - 1 { version.replaced = status.stable }
        change.record.flow?.service?.versions.append(version)
        assignStableAddress(&change, in: cluster)
        if !waits, source.specification.service?.instances != service.specification.service?.instances {
            change.record.flow?.service?.scaledTo = nil
        }
        // The present version keeps running undisturbed until the new one has its turn and its image.
        if waits {
            change.record.flow?.service?.pending = number
        } else if !template.specification.awaitsImage || service.specification.awaitsImage {
            change.setTarget(number, template, isRollback: false)
        }
        change.emitServiceEvent(.versionAdded(version))
        store(JobChange(template, at: time, in: cluster), into: &acceptance)
        store(change, into: &acceptance)
    }

    /// Refuses a version with a route that another service has, waits for, or would get back by an automatic rollback.
    func requireFreeRoutes(of version: JobRecord, in service: JobID, _ cluster: JobContext) throws(Refusal) {
        let requestedRoutes = version.specification.service?.routes ?? []
        guard !requestedRoutes.isEmpty else { return }
        for other in jobs(in: .services) where other.id != service {
            guard let status = other.service else { continue }
            let stable = status.stable.flatMap { try? template($0, of: status) }
            let pending = status.pending.flatMap { try? template($0, of: status) }
            for taken in [other, stable, pending].flatMap({ $0?.specification.service?.routes ?? [] }) {
                for route in requestedRoutes {
                    guard let claim = route.conflict(with: taken, hasSameOwner: other.submitter == version.submitter)
                    else { continue }
                    guard !cluster.isPrivate || other.submitter == version.submitter else {
                        let message = "\(claim) belongs to a service of another user. Choose another."
                        throw Refusal(.conflict, message, reason: Reason(.routeTaken))
                    }
                    throw .routeTaken(claim, by: other)
                }
            }
        }
    }
}

extension ServiceRoute {
    /// Describes the port, host or path that both routes claim; nil if they do not conflict.
    fileprivate func conflict(with other: Self, hasSameOwner: Bool) -> String? {
        switch (self, other) {
        case (.tcp(let port, _, _), .tcp(let taken, _, _)) where port == taken: "Port \(port)"
        case (.http(let host, let path, _, _), .http(let taken, let takenPath, _, _)) where host == taken:
            // Users may not share a host, because a service on one path would receive the cookies of the whole host.
            !hasSameOwner ? "The host \(host)" : path == takenPath ? "The route \(host)\(path)" : nil
        default: nil
        }
    }
}

extension ServiceSettings {
    /// Repeats the job file's checks of instance counts and routes, because the proxies and the autoscaler rely on
    /// them.
    fileprivate func check() throws(Refusal) {
        try check(instances)
        guard hasValidAliases else { throw Refusal(.invalid, "The service's aliases or portAliases are not valid.") }
        guard routes.allSatisfy(\.isValid), routes.count <= ServiceRoute.countLimit, routes.isEmpty || port != nil
        else {
            throw Refusal(
                .invalid,
                "A service has at most \(ServiceRoute.countLimit) valid routes, and needs a port for them."
            )
        }
    }

    func check(_ bounds: Instances) throws(Refusal) {
        guard case .range(let minimum, let maximum) = bounds else { return }
        guard minimum >= 0, minimum <= maximum, maximum <= ServiceStatus.instanceLimit else {
            throw Refusal(
                .invalid,
                "A service has 0 to \(ServiceStatus.instanceLimit) instances, and its minimum is at most its maximum."
            )
        }
    }
}

extension Refusal {
    static func appliedConcurrently(_ name: String) -> Refusal {
        Refusal(.stale, "Another version of '\(name)' was applied at the same time. Apply the file again.")
    }

    fileprivate static func routeTaken(_ claim: String, by service: JobRecord) -> Refusal {
        Refusal(
            .conflict,
            "\(claim) belongs to service '\(service.specification.name)' of \(service.submitter). Choose another, or "
                + "take it from that service first.",
            reason: Reason(.routeTaken, job: service.id)
        )
    }
}

extension Reason.Code {
    /// Another service has the host name, path or port.
    package static let routeTaken = Self(rawValue: "routeTaken")
}
