import JobModel

/// Decides when a node reports service load: often when busy, rarely when idle, and never without instances.
struct ReportSchedule {
    static let busyPeriod = Duration.milliseconds(250)
    /// How often idle instances are measured, and how often those measurements are sent to the leader.
    static let idlePeriods = (measure: Duration.seconds(1), report: Duration.seconds(5))

    /// Whether the last report showed load, in which case one more report is needed to reset the leader's gauges.
    private var wasBusy = false
    /// Whether the last report with proxy data showed load.
    ///
    /// A report without proxy data leaves this flag unchanged, because the proxy may just have failed to answer.
    private var wasProxyBusy = false
    private var timeSinceDelivery = Duration.zero

    /// Whether to send this report.
    ///
    /// Call it exactly once per report.
    mutating func isDue(_ report: ServiceReport) -> Bool {
        timeSinceDelivery += report.period
        if report.proxy != nil { wasProxyBusy = report.isBusy }
        // Report use at once, because the idle timeout may be shorter than the idle report interval.
        if !report.usedAddresses.isEmpty || report.usage.values.contains(where: { $0.isBusy == true }) { return true }
        return report.isBusy || wasBusy || !report.usage.isEmpty && timeSinceDelivery >= Self.idlePeriods.report
    }

    mutating func record(_ report: ServiceReport, isDelivered: Bool) {
        wasBusy = report.isBusy
        if isDelivered { timeSinceDelivery = .zero }
    }

    /// The time until the next report, or nil to wait for an event.
    func delay(after report: ServiceReport, hasInstances: Bool) -> Duration? {
        report.isBusy ? Self.busyPeriod : hasInstances || wasProxyBusy ? Self.idlePeriods.measure : nil
    }
}

extension ServiceReport {
    /// Whether the report shows requests, a draining server, or more CPU use than health checks cause.
    fileprivate var isBusy: Bool {
        usage.values.contains { $0.used > 0.02 || $0.connections != nil }
            || (proxy ?? [:]).values.contains { traffic in
                traffic.waiting > 0 || !traffic.latencies.isEmpty
                    || traffic.servers.values.contains { !$0.isEnabled || $0.inFlight > 0 || $0.requests > 0 }
            }
    }
}
