import ClusterState
package import JobModel
import ResourceSamples

/// The counters of a service instance when its usage was last reported.
struct UsageSnapshot {
    /// The minimum time between two snapshots, because a shorter measurement is too noisy.
    static let minimumInterval = Duration.milliseconds(100)

    var sample: CgroupSample
    /// The CPU time of each thread, which is read only while the instance is busy.
    var threads: [Int32: Duration] = [:]

    /// The usage between this snapshot and a later one.
    func usage(until next: UsageSnapshot) -> InstanceUsage {
        let seconds = (next.sample.time - sample.time).inSeconds
        var usage = InstanceUsage()
        usage.used = next.sample.usage(since: sample) ?? .zero
        if let before = sample.cpuPressure, let after = next.sample.cpuPressure {
            usage.pressure = min(1, max(0, (after.some.total - before.some.total).inSeconds / seconds))
        }
        let busiest = next.threads.compactMap { thread, time in threads[thread].map { time - $0 } }.max()
        usage.busiestThread = busiest.map { VCPUCount(max(0, $0.inSeconds) / seconds) }
        return usage
    }
}

extension NodeController {
    /// The usage of this node's ready service instances since the last call, or nil if no instance runs here.
    ///
    /// CPU time used during startup is not request load, so it is left out. For an instance that is being drained
    /// before it stops, only open connections are counted.
    package func takeInstanceUsage() async -> [JobID: InstanceUsage]? {
        let state = await newestState
        var usageByJob: [JobID: InstanceUsage]?
        for (job, runner) in runners {
            guard let status = runner.container, status.exit == nil, let record = state.job(job),
                let instance = record.instance
            else { continue }
            func connections(includingInnerOnesTo port: Int?) -> Int? {
                guard let host = host.abilities.instances else { return 0 }
                return host.connectionCount(to: port, in: status.key, ignoring: state.ignoredClients(of: record))
            }
            usageByJob = usageByJob ?? [:]
            if instance.retirement != nil, !instance.isStopping {
                var usage = InstanceUsage()
                usage.connections = connections(includingInnerOnesTo: record.specification.service?.port)
                usageByJob?[job] = usage
                continue
            }
            guard instance.readySince != nil, let sample = host.sample(status.key) else {
                runner.container?.usageSnapshot = nil
                continue
            }
            var snapshot = UsageSnapshot(sample: sample)
            if let last = status.usageSnapshot, sample.time >= last.sample.time {
                guard sample.time - last.sample.time >= UsageSnapshot.minimumInterval else { continue }
                if sample.usage(since: last.sample) ?? .zero > 0.5 {
                    snapshot.threads = host.abilities.instances?.threadTimes(of: status.key) ?? [:]
                }
                var usage = last.usage(until: snapshot)
                usage.allocation = status.allocation
                usage.isBusy = status.isBusy
                // A client may be waiting silently for a long answer, so an open connection prevents the sleep.
                if record.isReplaceable, record.parent.flatMap(state.job)?.maySleep == true {
                    usage.isBusy = connections(includingInnerOnesTo: nil) != 0
                }
                usageByJob?[job] = usage
            }
            runner.container?.usageSnapshot = snapshot
        }
        return usageByJob
    }
}

extension ClusterState {
    /// The clients of an instance whose connections are not counted.
    ///
    /// Its ingress proxies keep idle connections open, and report the active ones themselves. Its own connections to
    /// its service come from the stable address.
    fileprivate func ignoredClients(of instance: JobRecord) -> Set<IPv4Address> {
        let hasRoutes = instance.parent.flatMap(job)?.specification.service?.routes.isEmpty == false
        return (hasRoutes ? proxyAddresses : []).union([stableAddress(ofInstance: instance)].compactMap(\.self))
    }
}
