package import ClusterModel

/// An action for the caller; effects may be performed in any order, and none blocks the protocol.
package enum MembershipEffect: Sendable, Equatable {
    /// Encrypt the bytes and send them as one datagram, which may be lost.
    case send([UInt8], to: MemberEndpoint)
    /// Probe over a stream, for nodes whose datagrams are dropped on the way. Call `streamProbeSucceeded` if the node
    /// answers in time.
    case probeStream(UInt32, node: NodeID, endpoint: MemberEndpoint)
    /// Send the request over a stream, then pass the reply to `exchangeSucceeded` or call `exchangeFailed`.
    case exchange(UInt32, request: [UInt8], endpoint: MemberEndpoint)
    /// Publish an event.
    case report(MembershipEvent)
}

/// A change in a member's state.
package enum MemberChange: Sendable, Hashable {
    /// The member is new.
    case joined
    /// The member may be dead, and should get no new jobs.
    case suspected
    /// The member has refuted a suspicion.
    case refuted
    /// The member was declared dead.
    case died
    /// The member left voluntarily.
    case left
    /// The member is back after it died or left.
    case returned
    /// The member has published new metadata.
    case factsChanged
    /// The member's tombstone has expired, or was evicted from a full table.
    case forgotten
}

/// An event that the membership reports to the agent.
package enum MembershipEvent: Sendable, Equatable {
    /// A member after the change.
    case changed(Member, MemberChange)
    /// A member of another pool, after the change that its own pool saw.
    case changedInOtherPool(PoolName, Member, MemberChange)
    /// Another address claims the name of a live member.
    case nameConflict(Member, claimant: MemberEndpoint)
    /// A node was refused because its name hashes to an existing member's key.
    case keyConflict(Member, refused: NodeID)
    /// A new member was refused because the table is full of live members.
    case tableFull(refused: NodeID)
    /// The first exchange with a seed succeeded.
    case joinSucceeded(memberCount: Int)
    /// No seed answered in any attempt. `join` may be called again.
    case joinFailed(attempts: Int)
    /// The announcement of this node's leave has spread or timed out.
    case leaveFinished
    /// Another member claimed that this node had failed or left, and this node refuted it with this incarnation.
    case refutedAccusation(MemberIncarnation)
    /// This process was stalled for this long; the time is excluded from probe and suspicion timeouts.
    case stalled(Duration)
}

/// Monotonic counters for telemetry.
package struct MembershipStatistics: Sendable, Equatable {
    /// Datagrams passed to the caller for sending.
    package var datagramsSent: UInt64 = 0
    /// Their bytes, before they were encrypted.
    package var bytesSent: UInt64 = 0
    /// Direct probes that were begun.
    package var probes: UInt64 = 0
    /// Probes that got no direct or indirect reply.
    package var probesFailed: UInt64 = 0
    /// Suspicions that began, here or elsewhere.
    package var suspicions: UInt64 = 0
    /// Members that this node was first to declare dead, as far as it knows.
    package var verdicts: UInt64 = 0
    /// Suspicions of this node that it refuted.
    package var refutations: UInt64 = 0
    /// Anti-entropy comparisons of member tables that found a difference.
    package var differences: UInt64 = 0
    /// Exchanges over streams that were begun.
    package var exchanges: UInt64 = 0
    /// Times that the agent stalled because it was not scheduled.
    package var stalls: UInt64 = 0
}
