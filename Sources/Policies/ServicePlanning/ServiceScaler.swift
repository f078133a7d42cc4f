package import ClusterState
package import JobModel

/// Decides how many instances a service should have, and how much CPU each is guaranteed.
///
/// The scaler raises the CPU guarantee before it adds instances, because changing a cgroup weight costs nothing and
/// takes effect at once. Both values rise quickly and fall slowly. The scaler's state is not replicated, so scale-down
/// delays restart under a new leader.
package struct ServiceScaler: Sendable {
    /// The stabilization window for adding instances.
    static let scaleUpDelay = Duration.seconds(2)
    /// The stabilization window for lowering a guarantee.
    static let guaranteeDelay = Duration.seconds(30)
    /// The stabilization window for removing instances.
    static let scaleDownDelay = Duration.seconds(60)
    /// The minimum time for which a ``ScalingLimit`` stays reported, so that changes do not flood the service's
    /// history.
    private static let limitDelay = Duration.seconds(10)
    /// The minimum guarantee in vCPUs.
    ///
    /// With less, even a single request would be slow on a busy node.
    private static let minimumGuarantee = 0.1

    private struct ServiceState {
        var lastSeen: Timestamp
        var model = LatencyModel()
        var targetMissedSince: Timestamp?
        var guarantee = SurplusTracker()
        var instances = SurplusTracker()
        var limitChanged: Timestamp
        /// The last time that the load was unknown, an instance was busy or the stable address was used.
        ///
        /// All reset the idle timer, as a request does.
        var lastBusy: Timestamp?
    }

    /// Tracks how long supply has exceeded need.
    private struct SurplusTracker {
        private var since: Timestamp?
        private var peak = 0.0

        /// Returns the peak need during the surplus once the surplus has lasted for `delay`, and otherwise nil.
        mutating func stabilizedNeed(need: Double, isSurplus: Bool, for delay: Duration, now: Timestamp) -> Double? {
            guard isSurplus else {
                since = nil
                return nil
            }
            if since == nil {
                since = now
                peak = need
            }
            peak = max(peak, need)
            guard let start = since, now - start >= delay else { return nil }
            since = nil
            return peak
        }
    }

    private var states: [JobID: ServiceState] = [:]

    package init() {}

    /// The `scaleService` command for a service; nil while nothing is to change.
    ///
    /// If `isLoadKnown` is false, `load` may be missing requests, so the service neither shrinks nor goes to sleep.
    /// `address` is its stable address.
    package mutating func command(
        for service: ServiceView,
        at address: IPv4Address? = nil,
        load: ServiceLoad,
        isLoadKnown: Bool = true,
        now: Timestamp
    ) -> ServiceCommand? {
        let id = service.record.id
        let status = service.status
        if states[id] == nil { states = states.filter { now - $0.value.lastSeen < Self.scaleDownDelay } }
        var state = states[id] ?? ServiceState(lastSeen: now, limitChanged: now)
        state.lastSeen = now
        defer { states[id] = state }
        if !isLoadKnown {
            state.lastBusy = now
            state.instances = SurplusTracker()
        }
        if service.instances.contains(where: { Self.isWorking($0, load: load, now: now) }) { state.lastBusy = now }
        let lastUse = address.flatMap(load.lastUse)
        if let lastUse { state.lastBusy = max(lastUse, state.lastBusy ?? lastUse) }
        let isAddressInUse = lastUse.map { now - $0 < ServiceLoad.addressUseTime } ?? false

        let metrics = ServiceMetrics(service, load: load, now: now)
        let demand = ServiceDemand(metrics, target: service.settings.target, model: &state.model)
        var guarantee = Self.guarantee(for: demand, metrics, &state, now: now)
        var (desired, limit) = Self.instances(of: service, demand, metrics, &state, now: now)
        var cause = ServiceCommand.ScalingCause.measured(demand.metricValue)
        if case .range(0, let maximum) = service.bounds {
            if status.desired == 0 {
                // Count requests in flight too: an otherwise idle proxy reports a long-lived connection, such as a
                // WebSocket, only after the connection's instance has been retired.
                let hasRequests = load.waitingRequests(for: id) + load.inFlight(of: id) > 0 || isAddressInUse
                // The service may only have seemed idle because a proxy's agent stopped reporting.
                let staysAwake = !isLoadKnown && service.instances.contains { $0.state.mayHaveContainer }
                desired = min(maximum, hasRequests || staysAwake ? 1 : 0)
                if hasRequests { cause = .request }
            } else if !isAddressInUse, Self.isIdle(service, load: load, since: state.lastBusy, now: now) {
                desired = 0
                limit = nil
                cause = .idle
            }
        }
        if desired > 0, desired < status.desired {
            // The remaining instances take over the load at once.
            guarantee = min(metrics.maximumVCPUs, guarantee * Double(status.desired) / Double(desired))
            state.guarantee = SurplusTracker()
        }
        guard desired != status.desired || guarantee != metrics.guarantee || limit != status.limit else { return nil }
        if limit != status.limit { state.limitChanged = now }
        if desired != status.desired { state.targetMissedSince = nil }
        return .scaleService(
            service: id,
            desired: desired,
            guarantee: VCPUCount(guarantee),
            limit: limit,
            cause: cause,
            time: now
        )
    }

    private static func guarantee(
        for demand: ServiceDemand,
        _ metrics: ServiceMetrics,
        _ state: inout ServiceState,
        now: Timestamp
    ) -> Double {
        // Rounds up to a multiple of 0.05 vCPUs.
        func clamped(_ vcpus: Double) -> Double {
            min(metrics.maximumVCPUs, max(minimumGuarantee, (vcpus * 20).rounded(.up) / 20))
        }
        let currentGuarantee = metrics.guarantee
        let need = clamped(demand.guarantee)
        let lower = state.guarantee.stabilizedNeed(
            need: need,
            isSurplus: need < 0.7 * currentGuarantee,
            for: guaranteeDelay,
            now: now
        )
        // Add a margin of 20 %, so that each small further rise does not need another write to the Raft log.
        if need > currentGuarantee { return clamped(1.2 * demand.guarantee) }
        return min(metrics.maximumVCPUs, lower ?? currentGuarantee)
    }

    private static func instances(
        of service: ServiceView,
        _ demand: ServiceDemand,
        _ metrics: ServiceMetrics,
        _ state: inout ServiceState,
        now: Timestamp
    ) -> (desired: Int, limit: ScalingLimit?) {
        let status = service.status
        var minimumCount = status.desired
        var maximumCount = status.desired
        if case .range(let minimum, let maximum) = service.bounds {
            minimumCount = max(1, minimum)
            maximumCount = maximum
        }
        var desired = min(maximumCount, max(minimumCount, status.desired))
        guard minimumCount < maximumCount || service.settings.target != nil else { return (desired, nil) }

        state.targetMissedSince = demand.missesTarget ? state.targetMissedSince ?? now : nil
        let isSurplus =
            !demand.missesTarget && metrics.servingCount > 0 && demand.instances < desired && status.update == nil
        let need = Double(demand.instances)
        if let peak = state.instances.stabilizedNeed(need: need, isSurplus: isSurplus, for: scaleDownDelay, now: now) {
            desired = max(minimumCount, Int(peak), (desired + 1) / 2)
        }
        let mayChangeLimit = status.limit == nil || now - state.limitChanged >= limitDelay
        guard let since = state.targetMissedSince else { return (desired, mayChangeLimit ? nil : status.limit) }
        // Wait until the instances that were just added have had an effect.
        let isComplete = metrics.servingCount >= max(1, status.desired - metrics.stuckCount)
        guard isComplete, now - max(since, metrics.lastReady ?? since) >= scaleUpDelay else {
            return (desired, status.limit)
        }
        let wanted = max(desired, min(demand.instances, 2 * desired))
        let limit = demand.limit ?? (wanted > maximumCount && desired == maximumCount ? demand.limitAtMaximum : nil)
        return (min(maximumCount, wanted), mayChangeLimit ? limit : status.limit)
    }

    /// Whether an instance is a workspace that is computing, or has an open connection.
    ///
    /// The CPU threshold is far above the load from an open but unused browser tab.
    private static func isWorking(_ job: JobRecord, load: ServiceLoad, now: Timestamp) -> Bool {
        guard let usage = load.usage(of: job.id, within: .seconds(10), now: now) else { return false }
        return usage.isBusy == true || !job.isReplaceable && usage.used.rawValue >= 0.1
    }

    /// Whether a service has had no request for its `sleep.after`.
    ///
    /// A service that is starting or updating is never idle.
    private static func isIdle(_ service: ServiceView, load: ServiceLoad, since: Timestamp?, now: Timestamp) -> Bool {
        let id = service.record.id
        guard service.status.update == nil, load.inFlight(of: id) == 0, load.waitingRequests(for: id) == 0,
            let ready = service.instances.compactMap(\.instance?.readySince).max()
        else { return false }
        let failed = service.instances.compactMap(\.instance?.sleepFailed).max() ?? ready
        return now - max(ready, failed, since ?? ready, load.lastActivity(of: id)) >= service.settings.sleep.after
    }
}
