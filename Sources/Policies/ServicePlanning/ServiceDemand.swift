import ClusterState
import JobModel

/// The recent load of one service; instances that are still starting do not count.
struct ServiceMetrics {
    /// The minimum number of requests for a meaningful percentile.
    ///
    /// With fewer, a longer period is used.
    private static let minimumRequests = 5

    let desiredCount: Int
    let guarantee: Double
    /// The largest guarantee that one instance may have, in vCPUs.
    let maximumVCPUs: Double
    /// The reason why the scaling target could not be met when it was last checked, if any.
    let limit: ScalingLimit?
    let servingCount: Int
    /// The number of desired instances that keep failing, and are not expected to become ready.
    let stuckCount: Int
    let lastReady: Timestamp?
    let usages: [InstanceUsage]
    let traffic: ServiceLoad.Traffic

    init(_ service: ServiceView, load: ServiceLoad, now: Timestamp) {
        let id = service.record.id
        let resources = service.record.specification.resources
        desiredCount = service.status.desired
        guarantee = service.status.guarantee.rawValue
        maximumVCPUs = min(resources.cpus, resources.cpuLimit ?? resources.cpus).rawValue
        let instances = service.instances.filter(\.isServing)
        limit = service.status.limit
        servingCount = instances.count
        let timeout = service.settings.update.progressTimeout
        let failing = service.instances.count { Self.isStuck($0, startTimeout: timeout, now: now) }
        stuckCount = min(failing, max(0, service.status.desired - instances.count))
        lastReady = instances.compactMap(\.instance?.readySince).max()
        usages = instances.compactMap { record in
            let age = now - (record.instance?.readySince ?? now)
            return load.usage(of: record.id, within: min(age, .seconds(1)), now: now)
                ?? load.usage(of: record.id, within: min(age, .seconds(5)), now: now)
        }
        let recent = load.traffic(of: id, within: .seconds(1), now: now)
        traffic =
            recent.requests >= Self.minimumRequests ? recent : load.traffic(of: id, within: .seconds(10), now: now)
    }

    /// Whether an instance keeps exiting, or has run too long without becoming ready.
    ///
    /// Waiting for a node does not count.
    private static func isStuck(_ job: JobRecord, startTimeout: Duration, now: Timestamp) -> Bool {
        guard let instance = job.instance, instance.retirement == nil, !job.isServing else { return false }
        let gracePeriod = instance.wasReady ? ServiceView.startGracePeriod : startTimeout
        return instance.restarts >= Rollout.restartLimit || job.state == .running && now - job.stateSince >= gracePeriod
    }

    /// The vCPUs that the busiest instance uses.
    var peakVCPUs: Double { usages.map(clamped).max() ?? 0 }
    /// The vCPUs that all instances use.
    var usedVCPUs: Double { usages.map(clamped).reduce(0, +) }

    /// The CPU seconds that a request takes; nil with too few requests.
    var cpuPerRequest: Double? {
        guard traffic.requests >= Self.minimumRequests, traffic.seconds >= 1, !usages.isEmpty else { return nil }
        return usedVCPUs * traffic.seconds / Double(traffic.requests)
    }

    /// Whether some instance uses most of its CPU allocation while that allocation is well below its guarantee.
    var isStarved: Bool {
        usages.contains { usage in
            usage.allocation.map { $0.rawValue < 0.8 * guarantee && clamped(usage) >= 0.8 * $0.rawValue } ?? false
        }
    }

    /// Clamps a reported usage, since it comes from another node and is not trusted.
    private func clamped(_ usage: InstanceUsage) -> Double { min(max(0, usage.used.rawValue), 4096) }
}

/// Measurements of a service with a latency target, which are kept between passes.
struct LatencyModel {
    /// The CPU seconds that a request takes.
    var cpuPerRequest = 0.0
    /// The most vCPUs that an instance has used.
    var peakVCPUs = 0.0
    /// Whether busy instances have missed the latency target even with the largest CPU guarantee.
    var wasOverloaded = false

    /// The vCPUs that an instance can really use.
    ///
    /// A global lock in the program can keep this far below its CPU limit.
    var usableVCPUs: Double { wasOverloaded ? peakVCPUs : .infinity }
}

/// The instance count and CPU guarantee that a service's current load calls for, before stabilization and bounds.
///
/// For CPU and concurrency targets the count is the total load divided by the target, as in Kubernetes's horizontal
/// autoscaler. For a latency target, a queueing model gives the CPU headroom that each instance needs.
struct ServiceDemand {
    /// The CPU use that a service without a target is scaled to.
    private static let defaultCPUUse = 0.7
    /// A target may be exceeded by this factor before instances are added.
    private static let tolerance = 1.1

    /// The current value of the scaling metric.
    private(set) var metricValue = 0.0
    private(set) var guarantee: Double
    private(set) var instances = 1
    /// Whether the target is missed.
    private(set) var missesTarget = false
    /// Why the target is missed for a cause other than the maximum instance count.
    private(set) var limit: ScalingLimit?
    /// The reason to report for a missed target when the service is already at its maximum instance count.
    private(set) var limitAtMaximum = ScalingLimit.maximumInstances

    init(_ metrics: ServiceMetrics, target: ScalingTarget?, model: inout LatencyModel) {
        // Leave 50 % of headroom above the busiest instance.
        guarantee = 1.5 * metrics.peakVCPUs
        switch target ?? .cpuUse(Self.defaultCPUUse) {
        case .cpuUse(let fraction): scaleToLoad(metrics.usedVCPUs / metrics.maximumVCPUs, target: fraction, metrics)
        case .requestsInFlight(let count): scaleToLoad(metrics.traffic.meanInFlight, target: count, metrics)
        case .latency(let limit, let percentile):
            scaleToLatency(limit.inSeconds, percentile: percentile, metrics, &model)
        }
    }

    private static func count(_ instances: Double) -> Int { Int(min(max(1, instances.rounded(.up)), 1e6)) }

    /// Sets the instance count that keeps each instance's part of a total load at the target.
    private mutating func scaleToLoad(_ total: Double, target: Double, _ metrics: ServiceMetrics) {
        let servingCount = max(1, metrics.servingCount)
        metricValue = total / Double(servingCount)
        instances = Self.count(total / target)
        missesTarget = metricValue > Self.tolerance * target
        if metrics.isStarved {
            missesTarget = true
            limit = .noCapacity
            instances = max(instances, servingCount + 1)
        }
        if missesTarget { instances += metrics.stuckCount }
    }

    private mutating func scaleToLatency(
        _ objective: Double,
        percentile: Double,
        _ metrics: ServiceMetrics,
        _ model: inout LatencyModel
    ) {
        metricValue = metrics.traffic.latency(percentile: percentile) ?? 0
        model.peakVCPUs = max(model.peakVCPUs, metrics.peakVCPUs)
        // A request cannot have used more CPU than its duration allows; the rest is background work.
        if let cpuPerRequest = metrics.cpuPerRequest {
            model.cpuPerRequest = min(cpuPerRequest, metricValue * metrics.maximumVCPUs)
        }
        // In an M/M/1 queue, a percentile of the response time is -ln(1 - p) * cost / (CPU given - CPU used).
        let headroom = Self.tailFactor(percentile) * model.cpuPerRequest / objective
        guarantee += headroom
        // Aim to use 25 to 60 % of each instance's vCPUs, depending on the headroom that it needs.
        let targetUsage = min(
            0.6 * metrics.maximumVCPUs,
            max(0.25 * metrics.maximumVCPUs, metrics.maximumVCPUs - headroom)
        )
        instances = Self.count(metrics.usedVCPUs / min(targetUsage, 0.7 * model.usableVCPUs))

        let slowRequests = metrics.traffic.latencies.reduce(0) {
            Double($1.key) > objective * 1000 ? $0 + $1.value : $0
        }
        missesTarget = metricValue > objective && slowRequests >= 2 && metrics.servingCount > 0
        guard missesTarget else { return }
        // A thread that uses 0.85 vCPUs or more counts as saturated.
        let busiestThreadUsage = metrics.usages.compactMap(\.busiestThread?.rawValue).max() ?? 0
        let isBusy =
            metrics.peakVCPUs >= 0.5 * min(1, metrics.maximumVCPUs) || metrics.usages.contains { $0.pressure > 0.2 }
        if metrics.isStarved {
            limit = .noCapacity
        } else if model.cpuPerRequest >= objective,
            metrics.peakVCPUs < 0.85 || busiestThreadUsage >= 0.85 && metrics.traffic.meanInFlight < 2
        {
            // A single request already exceeds the latency target, without any queueing.
            limit = .singleThread
        } else if !isBusy {
            limit = .notCPUBound
        } else {
            if metrics.guarantee >= metrics.maximumVCPUs {
                model.peakVCPUs = max(model.peakVCPUs, 0.5 * min(1, metrics.maximumVCPUs))
                model.wasOverloaded = true
            }
            if busiestThreadUsage >= 0.85, metrics.maximumVCPUs > 1.1 { limitAtMaximum = .singleThread }
        }
        // If even the largest CPU guarantee did not help, lower the guarantee so that deadline jobs get the unused CPU.
        let cause = limit ?? limitAtMaximum
        let isFutile = cause == metrics.limit && (cause == .notCPUBound || cause == .singleThread)
        guarantee = isFutile ? min(guarantee, max(1, 1.2 * metrics.peakVCPUs)) : metrics.maximumVCPUs
        let scalingOutHelps = limit == nil || limit == .noCapacity
        instances =
            scalingOutHelps
            ? max(instances + metrics.stuckCount, max(metrics.desiredCount, 1) + 1) : metrics.desiredCount
    }

    /// Approximates -ln(1 - p) from above, since pure modules have no C library.
    private static func tailFactor(_ percentile: Double) -> Double {
        let odds = 1 / max(1e-6, 1 - percentile / 100)
        return 0.7 * (Double(odds.exponent) + odds.significand - 0.9)
    }
}
