package import JobModel
package import StateCore

// Transitions of a service's parent record: its updates and its scale.
extension JobChange {
    /// Records an event, and makes it the service's message unless the service is waiting for a dependency.
    mutating func emitServiceEvent(_ event: JobEvent) {
        if record.hasUnmetDependencies || record.isThrottled { emit(event) } else { enter(.queued, event) }
    }

    /// Begins the update to a version.
    ///
    /// The service's record takes that version's specification, but keeps its own name, stack and dependencies.
    mutating func setTarget(_ version: Int, _ template: JobRecord, isRollback: Bool) {
        guard var status = record.service else { return }
        let previous = record.specification
        record.specification = template.specification
        record.specification.name = previous.name
        record.specification.stack = previous.stack
        record.specification.after = previous.after
        record.specification.ifNever = previous.ifNever
        record.sealedEnvironment = template.sealedEnvironment
        record.account = template.account
        record.sealedEnvironment?.job = template.sealedEnvironment?.job ?? template.id

        if record.specification.hasExclusiveVolume, status.scaledTo?.allowsSeveral == true { status.scaledTo = nil }
        // Canaries are skipped with an exclusive volume, because they could not start while the old instance writes to
        // it.
        let hasCanaries =
            !isRollback && !previous.hasExclusiveVolume && status.stable != nil
            && record.specification.service?.update.canaries ?? 0 > 0
        status.target = version
        status.update = .init(
            phase: hasCanaries ? .canary : .rolling,
            began: time,
            progressed: time,
            isRollback: isRollback
        )
        record.flow?.service = status
        clampDesired()
    }

    mutating func promote(_ version: Int, _ status: ServiceStatus, by user: UserID?) throws(Refusal) {
        guard status.target == version, status.update?.phase == .canary else {
            let name = record.specification.name
            throw Refusal(
                user == nil ? .stale : .conflict,
                "No canary of version \(version) waits for promotion. `godwit service show \(name)` shows the update."
            )
        }
        record.flow?.service?.update?.phase = .rolling
        record.flow?.service?.update?.progressed = time
        emitServiceEvent(.promoted(version, by: user))
    }

    mutating func finishUpdate(to version: Int, _ status: ServiceStatus) throws(Refusal) {
        guard status.target == version, let update = status.update, update.phase != .canary else {
            throw Refusal(.stale, "Service \(record.id) is not being updated to version \(version).")
        }
        record.flow?.service?.stable = version
        record.flow?.service?.update = nil
        setFailure(nil, of: version)
        emitServiceEvent(.updateFinished(version, in: time - update.began, isRollback: update.isRollback))
    }

    /// Rolls back to `stable`, the template of the stable version, or else pauses the update.
    mutating func failUpdate(
        to version: Int,
        _ status: ServiceStatus,
        _ failure: UpdateFailure,
        stable: JobRecord?
    ) throws(Refusal) {
        guard status.target == version, let update = status.update, update.phase != .paused else {
            throw Refusal(.stale, "Service \(record.id) is not being updated to version \(version).")
        }
        setFailure(failure, of: version)
        let rollsBack = record.specification.service?.update.rollsBack == true && !update.isRollback
        guard rollsBack, let stable, let fallback = status.stable, fallback != version, !opensRoute(stable) else {
            record.flow?.service?.update?.phase = .paused
            record.flow?.service?.update?.progressed = time
            let name = record.specification.name
            if has(.detailedServiceEvents), (try? status.rollbackTarget(nil, of: name)) == nil {
                return emitServiceEvent(.failedWithoutFallback(version, of: name, failure))
            }
            return emitServiceEvent(.updateFailed(version, of: name, failure, rollsBackTo: nil))
        }
        setTarget(fallback, stable, isRollback: true)
        emitServiceEvent(.updateFailed(version, of: record.specification.name, failure, rollsBackTo: fallback))
    }

    /// Whether returning to a version would take a login or a list of addresses from a route.
    private func opensRoute(_ earlier: JobRecord) -> Bool {
        guard has(.protectedRollbacks), let routes = earlier.specification.service?.routes else { return false }
        return record.specification.service?.routes.contains { new in
            // Without a route of its own, a protected path is served by that of a shorter one.
            let old = routes.first { $0.claim == new.claim } ?? routes.filter(new.isBelow).max { $0.claim < $1.claim }
            guard let old else { return false }
            return new.options.login != nil && old.options.login != new.options.login
                || new.options.allowed != nil && old.options.allowed != new.options.allowed
        } == true
    }

    private mutating func setFailure(_ failure: UpdateFailure?, of version: Int) {
        guard let index = record.service?.versions.firstIndex(where: { $0.number == version }) else { return }
        record.flow?.service?.versions[index].failure = failure
    }

    // MARK: Scale

    mutating func setAwake(_ isAwake: Bool, by user: UserID) throws(Refusal) {
        guard record.specification.isWorkspace else {
            throw Refusal(.invalid, "Service \(record.id) is not a workspace.")
        }
        guard isAwake == (record.service?.desired == 0) else { return }
        record.flow?.service?.desired = isAwake ? 1 : 0
        emit(.workspaceRequested(awake: isAwake, by: user))
    }

    mutating func setBounds(to bounds: ServiceSettings.Instances, by user: UserID) throws(Refusal) {
        guard !record.specification.isWorkspace else {
            throw Refusal(.conflict, "A workspace cannot be scaled. Use `godwit workspace open` or `stop`.")
        }
        try record.specification.service?.check(bounds)
        guard bounds != .everyNode || record.specification.instanceVolumes.isEmpty else {
            throw Refusal(.conflict, "A service with volumes for each instance needs a number of instances.")
        }
        if bounds.allowsSeveral, let mount = record.specification.volumes.first(where: { $0.isExclusive }) {
            throw Refusal(
                .conflict,
                "Volume '\(mount.name)' can have only one writer. If several instances can use the same files, apply "
                    + "the service with `shared: true` for that volume.",
                reason: Reason(.volumeInUse)
            )
        }
        record.flow?.service?.scaledTo = bounds
        clampDesired()
        emit(.instanceBoundsChanged(to: bounds, by: user))
    }

    mutating func scale(
        _ status: ServiceStatus,
        to desired: Int,
        guarantee: VCPUCount,
        limit: ScalingLimit?,
        cause: ServiceCommand.ScalingCause
    ) throws(Refusal) {
        guard guarantee.rawValue.isFinite, guarantee >= .zero else {
            throw Refusal(.invalid, "A guarantee is a finite number of vCPUs, at least 0.")
        }
        // The owner of a workspace may have opened or stopped it since the leader decided.
        let isOutdated = record.specification.isWorkspace && cause != .idle && desired != status.desired
        guard desired == clamped(desired), !isOutdated else {
            throw Refusal(.stale, "The bounds of service \(record.id) have changed.")
        }
        record.flow?.service?.desired = desired
        record.flow?.service?.guarantee = guarantee
        record.flow?.service?.limit = limit
        // The CPU guarantee follows the load every few seconds, so the history records only changes by a factor above
        // 1.5.
        let isLargeChange = max(guarantee, status.guarantee).rawValue > 1.5 * min(guarantee, status.guarantee).rawValue
        if desired != status.desired || isLargeChange {
            emit(
                .scaled(from: status, to: desired, guarantee: guarantee, cause, record.specification.service?.target)
            )
        }
        if let limit, limit != status.limit { emit(.scalingLimited(limit)) }
    }

    private mutating func clampDesired() {
        let desired = clamped(record.service?.desired ?? 1)
        record.flow?.service?.desired = desired
    }

    private func clamped(_ desired: Int) -> Int {
        guard
            case .range(let minimum, let maximum)? = record.service?.scaledTo ?? record.specification.service?.instances
        else { return max(1, desired) }
        return min(max(desired, minimum), maximum)
    }
}

extension JobRecord {
    /// Refuses a job command that makes no sense for a stack, a service, or a version or an instance of one.
    package func requireNotService(_ what: String) throws(Refusal) {
        if let name = stack?.name {
            throw Refusal(.conflict, "'\(name)' is a stack, and cannot be \(what). Use the `godwit service` commands.")
        }
        guard specification.service != nil else { return }
        let name = specification.name
        throw Refusal(
            .conflict,
            "'\(name)' \(service == nil ? "is part of" : "is") a service, and cannot be \(what). Use `godwit service apply`, "
                + "or `scale`, `restart` or `remove` with '\(name.prefix { $0 != "[" && $0 != "@" })'."
        )
    }
}

extension ServiceStatus {
    /// The version that a rollback goes to.
    ///
    /// Unless a version is named, this is the stable version. If the stable version is missing or already the target,
    /// it is the newest earlier version that has not failed.
    func rollbackTarget(_ named: Int?, of name: String) throws(Refusal) -> Int {
        // Skip the versions that the user had left by an earlier rollback.
        let latest = versions.first { $0.number == target }?.replaced ?? target - 1
        let earlier = versions.last { $0.number <= latest && $0.failure == nil }?.number
        guard let version = named ?? (stable != target ? stable : nil) ?? earlier else {
            throw Refusal(
                .conflict,
                "Service '\(name)' has no earlier version that worked. `godwit service history \(name)` lists them."
            )
        }
        guard version != target || update?.phase == .paused else {
            throw Refusal(.conflict, "Service '\(name)' is at version \(version) already.")
        }
        return version
    }
}

extension ServiceRoute {
    /// Whether another route would get this one's requests if this one did not exist.
    package func isBelow(_ other: ServiceRoute) -> Bool {
        host != nil && claim.hasPrefix(other.claim.hasSuffix("/") ? other.claim : other.claim + "/")
    }
}
