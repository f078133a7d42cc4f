internal import ClusterModel

/// The timeouts of fencing, which must be the same on all agents.
///
/// A node's lease ends `partitionTimeout` after the node *sent* the last request that a leader answered. The leader
/// starts its own timer when it *receives* that request, which is later. So however long messages are delayed, the
/// lease ends before the leader's timer does. Only clock drift and the time to stop a container need a margin.
package struct FencingConfiguration: Sendable, Equatable {
    /// The length of a lease (`cluster.partitionTimeout`).
    package var partitionTimeout: Duration
    /// The longest time from the end of a lease until the node's containers are frozen or gone.
    package var stopTime: Duration
    /// No node's clock gains or loses more than this, in parts per million of the time that passes.
    package var clockDriftPPM: Int64

    /// The default drift is twice the rate at which time daemons slew a clock.
    package init(
        partitionTimeout: Duration = .seconds(30),
        stopTime: Duration = .seconds(5),
        clockDriftPPM: Int64 = 1000
    ) {
        self.partitionTimeout = partitionTimeout
        self.stopTime = stopTime
        self.clockDriftPPM = clockDriftPPM
    }

    /// How long a leader waits, on its own clock, before a node that does not answer may be declared lost.
    ///
    /// In the worst case the node's clock is slow and the leader's is fast, which gives `timeout * (1 + drift) / (1 -
    /// drift)`, rounded up. Twice ``stopTime`` is added, so that a container that stops a little late does no harm.
    package var lossDelay: Duration {
        let timeout = partitionTimeout.nanoseconds
        // With drift d, (1 + d) / (1 - d) = 1 + 2d / (1 - d). Divide before multiplying, because the timeout in
        // nanoseconds times the drift could overflow an Int64.
        let million: Int64 = 1_000_000
        let doubleDrift = 2 * clockDriftPPM
        let divisor = million - clockDriftPPM
        let quotientPart = timeout / divisor * doubleDrift
        let remainderPart = timeout % divisor * doubleDrift / divisor + 1
        return .nanoseconds(timeout + quotientPart + remainderPart) + stopTime * 2
    }

    /// The interval at which a node renews its lease.
    package var period: Duration { min(.seconds(1), partitionTimeout / 10) }

    /// How much longer than ``period`` a node waits if it wants to renew its lease only every `interval`.
    ///
    /// The result is zero if the interval is over a sixth of the lease, so that the node keeps renewing at the normal
    /// rate.
    package func extraRenewalDelay(renewingEvery interval: Duration) -> Duration {
        interval * 6 <= partitionTimeout ? interval - period : .zero
    }

    /// The configuration for a site's own timeout, which is never shorter than the cluster's.
    package func raised(to timeout: Duration) -> FencingConfiguration {
        var raised = self
        raised.partitionTimeout = max(partitionTimeout, timeout)
        return raised
    }

    /// Messages about invalid values; empty if the configuration is valid.
    package var problems: [String] {
        var messages: [String] = []
        if !(.seconds(1) ... .seconds(86_400)).contains(partitionTimeout) {
            messages.append("partitionTimeout must be 1 s to 1 day")
        }
        if stopTime < .zero || stopTime > .seconds(600) { messages.append("stopTime must be 0 s to 10 min") }
        if !(0...100_000).contains(clockDriftPPM) { messages.append("clockDriftPPM must be 0 to 100000") }
        return messages
    }
}

/// A node's own view of its lease: the time until which it may start and run containers.
///
/// The node renews the lease about once a second, and remembers when it sent each request. The leader confirms that it
/// still leads, as for a linearizable read, calls `NodeLiveness.recordContact`, and then replies with the
/// last index of its log. From then until ``deadline``, no leader declares the node lost.
///
/// The index matters because the node may already have been declared lost. A reply counts only once the node has
/// applied the log up to that index, so it cannot start a job that has moved to another node. A reply that arrives
/// before the deadline counts at once, because the node cannot have been declared lost by then. A node whose log is
/// stalled, as on a full disk, therefore keeps its lease.
///
/// Containers must stop at `deadline` even if the agent hangs or crashes, so each container's supervisor has the
/// deadline too. `ContinuousClock` is shared by all processes of a machine and advances during sleep. The lease is not
/// stored: a restarted agent has none until its first reply.
package struct NodeLease: Sendable, Equatable {
    /// A moment of the node's own clock.
    package typealias Instant = ContinuousClock.Instant

    private struct Grant: Sendable, Equatable {
        var index: UInt64
        var sent: Instant
        var deadline: Instant
    }

    /// The maximum number of replies that wait for their log index to be applied.
    ///
    /// Further replies are dropped, because the older ones take effect first.
    private static let pendingLimit = 64

    private let partitionTimeout: Duration
    /// The partition timeout of the node's site.
    private var siteTimeout: Duration
    private var raisedAt: Instant?
    /// When the latest request that extended the lease was sent.
    private var lastRenewalSentAt: Instant?
    private var appliedIndex: UInt64 = 0
    /// The replies that wait for their log index to be applied, in ascending order of index.
    private var pending: [Grant] = []
    /// When the lease ends; nil if none was granted since the agent started or the lease was withdrawn.
    package private(set) var deadline: Instant?

    /// A node without a lease.
    package init(configuration: FencingConfiguration) {
        partitionTimeout = configuration.partitionTimeout
        siteTimeout = configuration.partitionTimeout
    }

    /// Adopts the site's partition timeout, which must come from a state at least as new as the next applied index.
    ///
    /// A shorter timeout cuts the current lease. A longer timeout applies only to requests that are sent from now on,
    /// because a leader that answers an earlier request may not know the new timeout yet.
    package mutating func applySiteTimeout(_ timeout: Duration, at now: Instant) {
        let timeout = max(timeout, partitionTimeout)
        defer { siteTimeout = timeout }
        if timeout > siteTimeout { raisedAt = now }
        guard timeout < siteTimeout else { return }
        if let end = deadline, let lastRenewalSentAt { deadline = min(end, lastRenewalSentAt + timeout) }
        for position in pending.indices {
            pending[position].deadline = min(pending[position].deadline, pending[position].sent + timeout)
        }
    }

    /// Whether the deadline that the containers' supervisors hold is within the site's timeout.
    ///
    /// The node confirms a new timeout to the leader only once this is true.
    package func allows(_ lease: Instant, at now: Instant) -> Bool { lease <= now + siteTimeout }

    /// Whether containers may run, be started or be restored now.
    ///
    /// Read `now` after everything that the start depends on. Pass ``deadline`` to the container's supervisor, because
    /// the lease may expire between this check and the start.
    package func mayRun(at now: Instant) -> Bool { deadline.map { now < $0 } ?? false }

    /// Records a leader's reply to a renewal request.
    ///
    /// - Parameters:
    ///   - index: the last index of the leader's log, from the reply.
    ///   - sent: when this node sent the request, read before it was sent.
    ///   - now: a time after the reply arrived; if nil, the reply counts only once `index` is applied.
    package mutating func recordGrant(index: UInt64, toRequestSentAt sent: Instant, at now: Instant? = nil) {
        let timeout = sent >= raisedAt ?? sent ? siteTimeout : partitionTimeout
        let grant = Grant(index: index, sent: sent, deadline: sent + timeout)
        if index <= appliedIndex || now.map(mayRun(at:)) == true { return extend(grant) }
        pending.removeAll { $0.deadline <= sent }
        guard pending.count < Self.pendingLimit else { return }
        let position = pending.firstIndex { $0.index > index } ?? pending.endIndex
        pending.insert(grant, at: position)
    }

    /// Records that this node's state machine has applied the log up to and including `index`.
    package mutating func recordApplied(through index: UInt64) {
        appliedIndex = max(appliedIndex, index)
        while let first = pending.first, first.index <= appliedIndex {
            extend(first)
            pending.removeFirst()
        }
    }

    /// Ends the lease at once: this node was declared lost, left, or was told to stop.
    ///
    /// A reply to a later request grants a new lease.
    package mutating func withdraw() {
        deadline = nil
        pending = []
    }

    private mutating func extend(_ grant: Grant) {
        deadline = max(deadline ?? grant.deadline, grant.deadline)
        lastRenewalSentAt = max(lastRenewalSentAt ?? grant.sent, grant.sent)
    }
}
