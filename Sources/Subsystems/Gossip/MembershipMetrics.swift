import Metrics
import SWIM
import Telemetry

/// The Prometheus metrics of a gossip pool.
struct MembershipMetrics: Sendable {
    private let registry: MetricsRegistry
    private let members: [(status: MemberStatus, meter: Meter)]
    let packetsIn: Counter
    let packetsOut: Counter
    let bytesIn: Counter
    let bytesOut: Counter
    let eventsDropped: Counter
    private let probesFailed: Counter
    private let suspicions: Counter
    private let verdicts: Counter
    private let refutations: Counter
    private let differences: Counter
    private let exchanges: Counter
    private let stalls: Counter

    /// Declares the metrics in a registry.
    init(registry: MetricsRegistry, pool: PoolName = .common) {
        self.registry = registry
        members = MemberStatus.allCases.map { status in
            let dimensions = [("status", "\(status)")] + (pool == .common ? [] : [("pool", pool.rawValue)])
            return (status, Meter(label: "godwit_members", dimensions: dimensions, factory: registry))
        }
        let counter = registry.counter
        packetsIn = counter(
            "godwit_gossip_packets_received_total",
            "Gossip datagrams received, including invalid ones."
        )
        packetsOut = counter("godwit_gossip_packets_sent_total", "Gossip datagrams that were sent.")
        bytesIn = counter("godwit_gossip_bytes_received_total", "Bytes of encrypted gossip received.")
        bytesOut = counter("godwit_gossip_bytes_sent_total", "Bytes of encrypted gossip sent.")
        eventsDropped = counter(
            "godwit_membership_events_dropped_total",
            "Membership events that a slow subscriber missed; it read the whole member list instead."
        )
        probesFailed = counter("godwit_membership_probes_failed_total", "Probes without a direct or indirect answer.")
        suspicions = counter("godwit_membership_suspicions_total", "Suspicions of any member, begun here or elsewhere.")
        verdicts = counter("godwit_membership_verdicts_total", "Members that this node was first to declare dead.")
        refutations = counter("godwit_membership_refutations_total", "Suspicions of this node that it refuted.")
        differences = counter("godwit_membership_differences_total", "Comparisons of views that found a difference.")
        exchanges = counter("godwit_membership_exchanges_total", "Exchanges over streams that this node began.")
        stalls = counter(
            "godwit_membership_standstills_total",
            "Times that the agent stalled because it was not scheduled."
        )
        registry.describe("godwit_members", "Members of this node's gossip pools, by status.")
        registry.describe("godwit_gossip_refused_total", "Gossip datagrams that were dropped, by reason.")
    }

    /// Counts a datagram that was dropped.
    func countDropped(_ reason: String) {
        Counter(label: "godwit_gossip_refused_total", dimensions: [("reason", reason)], factory: registry).increment()
    }

    /// Sets how many members there are of each status.
    func set(_ count: (MemberStatus) -> Int) {
        for (status, meter) in members { meter.set(Double(count(status))) }
    }

    /// Increments the counters by the difference between two SWIM statistics.
    func add(_ now: MembershipStatistics, since last: MembershipStatistics) {
        for (counter, difference) in [
            (probesFailed, now.probesFailed - last.probesFailed), (suspicions, now.suspicions - last.suspicions),
            (verdicts, now.verdicts - last.verdicts), (refutations, now.refutations - last.refutations),
            (differences, now.differences - last.differences), (exchanges, now.exchanges - last.exchanges),
            (stalls, now.stalls - last.stalls),
        ] where difference > 0 { counter.increment(by: Int64(clamping: difference)) }
    }
}
