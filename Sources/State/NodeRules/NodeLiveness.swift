package import ClusterModel

/// The leader's side of ``NodeLease``, which tracks when each node may be declared lost.
///
/// An instance is valid for one Raft term. A re-elected leader creates a new instance, because other leaders may have
/// granted leases in between. Compare ``term`` with the current term before each use.
package struct NodeLiveness: Sendable, Equatable {
    /// A moment of the leader's own clock.
    package typealias Instant = ContinuousClock.Instant

    /// The term that this value belongs to.
    package let term: Term
    /// The cluster's timeouts; a site may have a longer partition timeout.
    package let configuration: FencingConfiguration
    private let leadingSince: Instant
    private var contacts: [NodeID: Instant] = [:]
    private var pauses: [NodeID: Duration] = [:]
    private var revisions: [NodeID: UInt64] = [:]
    private var historyIndexes: [NodeID: UInt64] = [:]
    /// The cluster's size, which tells how late a node's first request of this term may come.
    package var scale = ClusterScale()

    /// Starts tracking for a new term, as if every node had last been heard from when the term began.
    ///
    /// - Parameters:
    ///   - configuration: the fencing timeouts, which must equal those of the nodes.
    ///   - term: the term that this member leads.
    ///   - leadingSince: a time after this member was elected.
    package init(configuration: FencingConfiguration, term: Term, leadingSince: Instant) {
        self.term = term
        self.configuration = configuration
        self.leadingSince = leadingSince
    }

    /// Records a node's request, before it is answered.
    ///
    /// - Parameters:
    ///   - node: the node that requests a lease.
    ///   - revision: the revision of the sites' timeouts that the node has applied.
    ///   - pause: the extra delay that the node announces before its next request.
    ///   - now: a time after the request arrived.
    package mutating func recordContact(
        from node: NodeID,
        confirmedRevision revision: UInt64 = 0,
        pause: Duration = .zero,
        at now: Instant
    ) {
        if now >= lastContact(with: node) { pauses[node] = pause > .zero ? pause : nil }
        if revision > self.revision(of: node) { revisions[node] = revision }
        contacts[node] = max(contacts[node] ?? leadingSince, now)
    }

    /// Records the log index up to which a node has the archive and the records; zero if it lacks some.
    package mutating func recordHistory(of node: NodeID, through index: UInt64) {
        historyIndexes[node] = index > 0 ? index : nil
    }

    /// The log index up to which a node has the archive and the records; zero if it has not confirmed any.
    package func historyIndex(of node: NodeID) -> UInt64 { historyIndexes[node] ?? 0 }

    /// Whether a node has requested a lease in this term.
    package func hasRequestedLease(_ node: NodeID) -> Bool { contacts[node] != nil }

    /// The newest revision of the sites' timeouts that a node has confirmed in this term.
    package func revision(of node: NodeID) -> UInt64 { revisions[node] ?? 0 }

    /// When a node was last heard from, or the start of the term.
    package func lastContact(with node: NodeID) -> Instant { contacts[node] ?? leadingSince }

    /// How long a node has been silent beyond the pause that it announced.
    ///
    /// This is not used to declare the node lost.
    package func silence(of node: NodeID, at now: Instant) -> Duration {
        guard let contact = contacts[node] else {
            let pause = scale.leasePeriod(configuration) - configuration.period
            return max(.zero, leadingSince.duration(to: now) - pause)
        }
        return max(.zero, contact.duration(to: now) - (pauses[node] ?? .zero))
    }

    /// The earliest time at which a silent node may be declared lost.
    ///
    /// By then its lease is over and its containers are frozen, whatever it is doing and whatever happened to any
    /// message.
    package func lossDeadline(of node: NodeID, siteTimeout: Duration) -> Instant {
        lastContact(with: node) + configuration.raised(to: siteTimeout).lossDelay
    }

    /// Whether the node may be declared lost now; the proposal must be made in this term.
    package func mayBeDeclaredLost(_ node: NodeID, siteTimeout: Duration, at now: Instant) -> Bool {
        now >= lossDeadline(of: node, siteTimeout: siteTimeout)
    }

    /// Forgets a node that has left, so that the table does not grow.
    package mutating func forget(_ node: NodeID) {
        contacts[node] = nil
        pauses[node] = nil
        revisions[node] = nil
        historyIndexes[node] = nil
    }
}
