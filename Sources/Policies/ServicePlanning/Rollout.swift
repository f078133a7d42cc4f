import JobModel
import ClusterState
import Placement

/// Reconciles a service's instances with its desired version and count, like a Kubernetes Deployment controller.
///
/// Each pass matches instances to slots (desired instances), adds missing instances within the `surge` limit, and
/// retires surplus instances, which then get no new traffic. An available instance is retired only if that keeps the
/// service within its `unavailable` limit, and is stopped only after its requests have drained or timed out. Rolling
/// updates, canaries and scale to zero differ only in their slots.
///
/// The rollout is stateless, so a new leader continues where the last one stopped.
struct Rollout {
    /// How long clients may still connect to a retired instance, because their nodes or DNS caches lag behind.
    private static let dnsGracePeriod = Duration.seconds(2)
    /// How long open connections may delay the stop of an instance whose successor waits for it.
    private static let outageDrainTimeout = Duration.seconds(2)
    /// The minimum time to wait for a sleeping instance to resume, so that it can handle its stop signal.
    private static let wakeTimeout = Duration.seconds(300)

    let service: ServiceView
    let state: ClusterState
    let load: ServiceLoad
    let nodes: ServiceNodes
    let now: Timestamp
    let policy: UpdatePolicy

    var status: ServiceStatus { service.status }

    init(service: ServiceView, state: ClusterState, load: ServiceLoad, nodes: ServiceNodes, now: Timestamp) {
        self.service = service
        self.state = state
        self.load = load
        self.nodes = nodes
        self.now = now
        policy = service.updatePolicy
    }

    /// The next commands, to be proposed in order; none if the service is as it should be.
    func steps() -> [ServiceCommand] {
        if service.record.blockers.lock != nil, !service.isRemoving {
            return service.instances.compactMap(stepWhileLocked)
        }
        let matching = matchInstances()
        // These commands change the target version or the update's phase, which invalidates the matching. Such a
        // command is therefore the only step of its pass.
        if !service.isRemoving, let verdict = phaseTransition(matching) ?? restartForSecret() { return [verdict] }
        let retired = instancesToRetire(matching)
        let instanceToSleep = retired.first { shouldSleep($0) }?.id
        return matching.keptInstances.compactMap(wakeCommand)
            + addInstanceCommands(matching, retiring: retired)
            + retired.map {
                .retireInstance(
                    job: $0.id,
                    purpose: $0.id == instanceToSleep ? .sleep : .stop,
                    time: now,
                    cause: displacementReason(of: $0)
                )
            }
            + service.instances.filter { !matching.keeps($0) }.compactMap(cleanupCommand)
    }

    /// The next command for an instance of a locked service.
    ///
    /// Such a service is not updated or scaled, but its instances must not block a drain or a reservation.
    private func stepWhileLocked(of job: JobRecord) -> ServiceCommand? {
        guard let instance = job.instance, !instance.isStopping,
            job.state.mayHaveContainer || instance.retirement?.purpose == .stop
        else { return nil }
        guard instance.retirement == nil else { return stopCommand(job) }
        return job.isReplaceable && isDisplaced(job) ? .retireInstance(job: job.id, purpose: .stop, time: now) : nil
    }

    /// Whether an instance counts towards the number that must be ready.
    func isAvailable(_ job: JobRecord) -> Bool {
        guard job.isServing, let since = job.instance?.readySince, now - since >= policy.readyFor else { return false }
        return job.node.map(nodes.suspects.contains) != true
    }

    // MARK: Retiring

    /// The surplus instances that can be retired now without leaving too few available.
    private func instancesToRetire(_ matching: Matching) -> [JobRecord] {
        // Outside an update, an instance is retired only after its replacement is available, unless `surge` is 0.
        let minimumAvailable =
            matching.requiredCount - (status.update != nil || policy.surge == 0 ? policy.unavailable : 0)
        var available = (matching.keptInstances + matching.surplus).count(where: isAvailable)
        // Counts the surplus instances even if they are unavailable, since they may recover before their replacements.
        var remaining = matching.keptInstances.count(where: isAvailable) + matching.surplus.count
        return matching.misplaced
            + matching.surplus.filter { job in
                // An instance that is being restored, migrated or checkpointed is put to sleep only when that has
                // finished.
                if mustKeepMemory(job) { return job.state == .running && job.request == nil }
                if isAvailable(job) {
                    guard available > minimumAvailable else { return false }
                    available -= 1
                } else if job.isServing && job.node.map(nodes.suspects.contains) != true {
                    // The instance has only just become ready, and may be the only one that serves.
                    guard available >= minimumAvailable else { return false }
                } else if mayRecover(job) {
                    guard remaining > minimumAvailable else { return false }
                }
                remaining -= 1
                return true
            }
    }

    /// Whether an unavailable instance may recover before its replacement is ready.
    private func mayRecover(_ job: JobRecord) -> Bool {
        isDisplaced(job) || job.instance?.version == status.stable && status.stable != status.target
    }

    /// Whether the instance belongs to an idle workspace (an interactive session), whose memory must not be lost.
    private func mustKeepMemory(_ job: JobRecord) -> Bool {
        isIdle && !job.isReplaceable && job.instance?.wasReady == true && job.instance?.version == status.target
    }

    private func shouldSleep(_ job: JobRecord) -> Bool {
        if mustKeepMemory(job) { return true }
        return isIdle && status.update == nil && job.isServing && job.instance?.version == status.target
            && !service.instances.contains { $0.isDormant && $0.instance?.version == status.target }
    }

    /// Whether the service is scaled to zero until its next request.
    var isIdle: Bool {
        guard case .range(_, let maximum) = service.bounds else { return false }
        return maximum > 0 && status.desired == 0 && !service.isRemoving
    }

    // MARK: Stopping and waking

    /// The next command for an instance that has no slot and is retired or asleep.
    private func cleanupCommand(of job: JobRecord) -> ServiceCommand? {
        guard let instance = job.instance, !instance.isStopping else { return nil }
        let discard = ServiceCommand.retireInstance(job: job.id, purpose: .stop, time: now)
        // An instance that a user has stopped with a checkpoint cannot be woken.
        guard job.isDormant else { return job.isAsleep ? discard : stopCommand(job) }
        // During an update, keep the stable version's checkpoint to serve the next request. That is unsafe if the two
        // versions may not overlap, or if the new version could change the files that the checkpoint relies on.
        let isFallback =
            status.update != nil && instance.version == fallbackVersion && !service.isRemoving
            && policy.surge > 0 && !job.specification.hasWritableStorage
        if isIdle, isFallback || instance.version == status.target { return job.isAsleep ? nil : stopCommand(job) }
        return isFallback && status.desired > 0 && !service.instances.contains(where: \.isServing)
            ? wakeCommand(of: job) : discard
    }

    /// Stops a retired instance once its requests have finished.
    private func stopCommand(_ job: JobRecord) -> ServiceCommand? {
        guard let instance = job.instance, let since = instance.retirement?.since else { return nil }
        let command = ServiceCommand.stopInstance(job: job.id, time: now)
        // Only a running program can act on its stop signal.
        let isFrozen = job.needsWakeToStop || job.specification.hasWritableStorage && job.migrations.current != nil
        if isFrozen, job.blockers.lock == nil, now - since < max(policy.progressTimeout, Self.wakeTimeout) {
            return nil
        }
        let takesConnections = job.specification.service?.port != nil || state.stableAddress(of: service) != nil
        guard instance.wasReady, job.state.mayHaveContainer, takesConnections else { return command }
        if mustKeepMemory(job), job.state != .running || job.request != nil { return nil }
        let proxies = service.settings.routes.isEmpty ? [] : nodes.ingressNodes
        let isDrained = load.isDrained(job.id, of: service.record.id, on: proxies, since: since)
        // Do not put the instance to sleep until all proxies have confirmed the drain. A proxy could otherwise send a
        // request directly to the sleeping instance, and such a request does not wake it.
        if job.isDormant, !isDrained { return nil }
        let isUnused = load.hasNoConnections(job.id, since: job.isDormant ? since : since + Self.dnsGracePeriod)
        // Only HTTP routes distinguish a request in flight from an idle connection.
        let hasRequests = !isDrained && service.settings.routes.contains { if case .http = $0 { true } else { false } }
        let timeout = isDownUntilStop && !hasRequests ? Self.outageDrainTimeout : policy.drainTimeout
        return isDrained && isUnused || now - since >= timeout ? command : nil
    }

    /// Whether the service is down until its old instance stops, and uses the default drain timeout.
    private var isDownUntilStop: Bool {
        policy.surge == 0 && policy.drainTimeout == UpdatePolicy().drainTimeout && status.desired > 0
            && !service.isRemoving && !service.instances.contains(where: \.isServing)
    }

    /// Wakes a sleeping instance, or cancels its retirement if it is not asleep yet.
    ///
    /// The node of an instance that is being checkpointed is asked to abort. If that is too late, a later pass
    /// wakes it.
    private func wakeCommand(of job: JobRecord) -> ServiceCommand? {
        guard job.isDormant, let instance = job.instance else { return nil }
        let mayCancel =
            job.isReplaceable && !instance.cancelsSleep
            && (job.state == .running || job.state == .checkpointing)
        guard !instance.isStopping || mayCancel else { return nil }
        return job.isAsleep
            ? .wakeInstance(job: job.id, time: now) : .retireInstance(job: job.id, purpose: nil, time: now)
    }

    // MARK: Adding

    private func addInstanceCommands(_ matching: Matching, retiring retired: [JobRecord]) -> [ServiceCommand] {
        guard service.mayAddInstances else { return [] }
        let leaving = service.instances.count { $0.instance?.retirement?.purpose == .stop } + retired.count
        let staying = matching.keptInstances + matching.surplus.filter { job in !retired.contains { $0.id == job.id } }
        let limit = matching.keptInstances.count + matching.emptySlots.count + policy.surge
        // With a `surge` of 0, old and new instances must never overlap, for example because they share a volume.
        // Otherwise, terminating and unreachable instances do not block their successors, up to twice the limit in
        // total.
        let headroom =
            policy.surge == 0
            ? limit - service.instances.count
            : min(limit - staying.count { !isOnUnresponsiveNode($0) }, 2 * limit - staying.count - leaving)
        let slots = fillableSlots(of: matching).prefix(max(0, min(headroom, Self.batchLimit)))
        return slots.enumerated().map { offset, slot in
            .addInstance(
                service: service.record.id,
                index: status.lastInstance + 1 + offset,
                version: slot.version,
                node: slot.node,
                time: now
            )
        }
    }

    /// The most instances of one service that a pass adds.
    private static let batchLimit = 64

    // MARK: Unresponsive, draining and reserved nodes

    private func isOnUnresponsiveNode(_ job: JobRecord) -> Bool {
        job.state.mayHaveContainer && job.node.map(nodes.unresponsive.contains) == true
    }

    /// Why an instance has to leave its node; nil if it does not.
    private func displacementReason(of job: JobRecord) -> String? {
        guard let node = job.node, isDisplaced(job) else { return nil }
        if isOnUnresponsiveNode(job) { return "node \(node) does not answer" }
        return "node \(node) is \(nodes.reservedInstances.contains(job.id) ? "reserved" : "being drained")"
    }

    /// Whether an instance must be replaced on another node.
    ///
    /// That is the case if its node is unresponsive, or if the node is draining or reserved and the instance cannot
    /// migrate.
    func isDisplaced(_ job: JobRecord) -> Bool {
        guard service.bounds != .everyNode, job.isReplaceable else { return false }
        if isOnUnresponsiveNode(job) { return policy.surge > 0 }
        if nodes.reservedInstances.contains(job.id) { return true }
        guard job.state == .running, job.request == nil, job.migrations.current == nil,
            job.node.flatMap(state.node)?.isDraining == true
        else { return false }
        return !MigrationPlan().migratesLive(job, among: nodes.migrationTargets, now: now)
    }
}

extension JobRecord {
    /// Whether the job is a service instance that is asleep (checkpointed and stopped) or about to sleep.
    var isDormant: Bool { instance?.retirement?.purpose == .sleep }
}
