package import JobModel

/// The service metrics that the current leader has recently received from all nodes.
package struct ServiceLoad: Sendable {
    /// The requests of one service in some period, summed over all proxies.
    package struct Traffic: Sendable, Equatable {
        /// The length of the period, which is shorter than requested if the leader was elected recently.
        package var seconds = 0.0
        /// The requests and errors of each instance that had any.
        package var byInstance: [JobID: Counts] = [:]
        /// The number of requests by latency in milliseconds.
        package var latencies: [Int: Int] = [:]
        /// The total seconds that requests spent in flight or waiting.
        var busySeconds = 0.0

        /// Requests that were answered, or have failed.
        package var requests: Int { byInstance.values.reduce(0) { $0 + $1.requests } }
        /// Requests that have failed.
        package var errors: Int { byInstance.values.reduce(0) { $0 + $1.errors } }
        /// Requests in flight or waiting, on average.
        package var meanInFlight: Double { seconds > 0 ? busySeconds / seconds : 0 }

        /// The seconds within which `percentile` per cent of the requests were answered; nil without requests.
        package func latency(percentile: Double) -> Double? {
            var rank = (Double(latencies.values.reduce(0, +)) * percentile / 100).rounded(.up)
            for (milliseconds, count) in latencies.sorted(by: { $0.key < $1.key }) where count > 0 {
                rank -= Double(count)
                if rank <= 0 { return Double(milliseconds) / 1000 }
            }
            return nil
        }

        fileprivate mutating func add(_ other: Traffic) {
            byInstance.merge(other.byInstance, uniquingKeysWith: +)
            latencies.merge(other.latencies, uniquingKeysWith: +)
            busySeconds += other.busySeconds
        }
    }

    /// Requests, and how many of them have failed.
    package struct Counts: Sendable, Equatable {
        /// All requests, including the failed ones.
        package var requests = 0
        /// Requests that got a status of 500 or above, or no response.
        package var errors = 0

        static func + (left: Counts, right: Counts) -> Counts {
            Counts(requests: left.requests + right.requests, errors: left.errors + right.errors)
        }
    }

    /// How long reports are kept.
    package static let retention = Duration.seconds(60)
    /// Reports that arrive within this time are merged, which bounds the history whatever the number of nodes.
    private static let resolution = Duration.milliseconds(100)
    /// A proxy that has not reported for this long counts as having nothing in flight.
    private static let staleAfter = Duration.seconds(10)
    /// How long a use of a stable address counts as a request that waits.
    static let addressUseTime = Duration.seconds(2)

    /// The time at which this leader began to collect reports.
    ///
    /// It has no earlier data.
    package let collectingSince: Timestamp
    private var proxies: [NodeID: (time: Timestamp, services: [JobID: ProxyTraffic])] = [:]
    private var history: [JobID: [(time: Timestamp, traffic: Traffic)]] = [:]
    private var usages: [JobID: [(time: Timestamp, usage: InstanceUsage)]] = [:]
    private var activity: [JobID: Timestamp] = [:]
    private var addressUses: [IPv4Address: Timestamp] = [:]

    package init(collectingSince: Timestamp) { self.collectingSince = collectingSince }

    /// Adds a report, and returns whether it calls for an immediate reconcile pass.
    ///
    /// That is the case if a request has begun to wait, or an instance has finished draining.
    @discardableResult
    package mutating func receive(_ report: ServiceReport, from node: NodeID, now: Timestamp) -> Bool {
        for (instance, usage) in report.usage {
            if let last = usages[instance]?.last, now - last.time < Self.resolution { usages[instance]?.removeLast() }
            usages[instance, default: []].append((now, usage))
        }
        let before = proxies[node]?.services
        proxies[node] = report.proxy.map { (now, $0) }
        var isUrgent = report.usage.values.contains { $0.connections == 0 }
        for address in report.usedAddresses {
            let last = addressUses.updateValue(now, forKey: address)
            if last.map({ now - $0 >= Self.addressUseTime }) ?? true { isUrgent = true }
        }
        for (service, proxy) in report.proxy ?? [:] {
            record(proxy, of: service, period: report.period, now: now)
            let old = before?[service]
            isUrgent =
                isUrgent || proxy.waiting > 0 && old?.waiting ?? 0 == 0
                || proxy.servers.contains { $0.value.isDrained && old?.servers[$0.key]?.isDrained != true }
        }
        return isUrgent
    }

    private mutating func record(_ proxy: ProxyTraffic, of service: JobID, period: Duration, now: Timestamp) {
        // Clamp the counts, which come from another node, so that their sums cannot overflow.
        func bounded(_ count: Int) -> Int { min(max(0, count), 1 << 30) }
        var traffic = Traffic(latencies: proxy.latencies.mapValues(bounded))
        for (instance, server) in proxy.servers where server.requests > 0 {
            traffic.byInstance[instance] = Counts(requests: bounded(server.requests), errors: bounded(server.errors))
        }
        let busy = proxy.servers.values.reduce(bounded(proxy.waiting)) { $0 + bounded($1.inFlight) }
        // Cap the period at 2 s. The first report after an idle time spans all of that time, but its in-flight count
        // describes only the end of the period.
        traffic.busySeconds = Double(busy) * min(max(0, period.inSeconds), 2)
        guard busy > 0 || !traffic.byInstance.isEmpty || !traffic.latencies.isEmpty else { return }
        activity[service] = now
        if let last = history[service]?.indices.last, let time = history[service]?[last].time,
            now - time < Self.resolution
        {
            history[service]?[last].traffic.add(traffic)
        } else {
            history[service, default: []].append((now, traffic))
        }
    }

    /// Restarts the idle time of a service, as a request does.
    package mutating func noteActivity(of service: JobID, now: Timestamp) { activity[service] = now }

    /// Drops expired reports, and all data of services that are not listed.
    package mutating func prune(keeping services: Set<JobID>, now: Timestamp) {
        func recent<Entry>(_ entries: [Entry], _ time: (Entry) -> Timestamp) -> [Entry]? {
            guard let first = entries.firstIndex(where: { now - time($0) <= Self.retention }) else { return nil }
            return first == 0 ? entries : Array(entries[first...])
        }
        history = history.filter { services.contains($0.key) }.compactMapValues { recent($0, \.time) }
        usages = usages.compactMapValues { recent($0, \.time) }
        activity = activity.filter { services.contains($0.key) }
        addressUses = addressUses.filter { now - $0.value <= Self.retention }
        proxies = proxies.filter { now - $0.value.time <= Self.staleAfter }
    }

    // MARK: Queries

    /// The traffic of a service in the last `window`, which is at most ``retention``.
    package func traffic(of service: JobID, within window: Duration, now: Timestamp) -> Traffic {
        var sum = Traffic(seconds: max(.zero, min(window, Self.retention, now - collectingSince)).inSeconds)
        for entry in (history[service] ?? []).reversed() {
            guard now - entry.time < window else { break }
            sum.add(entry.traffic)
        }
        return sum
    }

    /// Requests and connections that the instances of a service have open now.
    package func inFlight(of service: JobID) -> Int {
        proxies.values.flatMap { Array(($0.services[service]?.servers ?? [:]).values) }
            .reduce(0) { $0 + min(max(0, $1.inFlight), 1 << 30) }
    }

    /// Requests that wait in the proxies for an instance now.
    package func waitingRequests(for service: JobID) -> Int {
        proxies.values.reduce(0) { $0 + min(max(0, $1.services[service]?.waiting ?? 0), 1 << 30) }
    }

    /// When a service last had a request; ``collectingSince`` if this leader has seen none.
    package func lastActivity(of service: JobID) -> Timestamp { activity[service] ?? collectingSince }

    /// When a client last used a stable address, or waited at it; nil unless that was within ``retention``.
    package func lastUse(of address: IPv4Address) -> Timestamp? { addressUses[address] }

    /// The mean use of an instance in the last `window`; nil if its node has reported none.
    package func usage(of instance: JobID, within window: Duration, now: Timestamp) -> InstanceUsage? {
        let samples = (usages[instance] ?? []).reversed().prefix { now - $0.time < window }.map(\.usage)
        func mean(_ values: [Double]) -> Double? {
            let finite = values.filter(\.isFinite)
            return finite.isEmpty ? nil : finite.reduce(0, +) / Double(finite.count)
        }
        guard let used = mean(samples.map(\.used.rawValue)) else { return nil }
        var usage = InstanceUsage()
        usage.used = VCPUCount(used)
        usage.pressure = mean(samples.map(\.pressure)) ?? 0
        usage.busiestThread = mean(samples.compactMap(\.busiestThread?.rawValue)).map { VCPUCount($0) }
        usage.allocation = samples.first?.allocation
        usage.isBusy = samples.first?.isBusy
        return usage
    }

    /// Whether an instance's node has said, at `moment` or later, that it has no open connections.
    package func hasNoConnections(_ instance: JobID, since moment: Timestamp) -> Bool {
        usages[instance]?.last.map { $0.time >= moment && $0.usage.connections == 0 } ?? false
    }

    /// Whether all these proxies have reported, at `moment` or later, that an instance is disabled and has no open
    /// requests.
    package func isDrained(_ instance: JobID, of service: JobID, on nodes: [NodeID], since moment: Timestamp) -> Bool {
        nodes.allSatisfy { node in
            guard let proxy = proxies[node], proxy.time >= moment else { return false }
            return proxy.services[service]?.servers[instance]?.isDrained == true
        }
    }
}

extension ProxyTraffic.Server {
    fileprivate var isDrained: Bool { !isEnabled && inFlight == 0 }
}
