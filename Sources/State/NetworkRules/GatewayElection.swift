package import ClusterModel

/// Elects the gateway that holds a site's floating IP addresses, much as VRRP does.
///
/// Each gateway sends heartbeats, and the live gateway with the highest rank takes the addresses. Two holders at once
/// do no harm, because every gateway can deliver packets. So the election needs no quorum, and a holder releases the
/// addresses only after a higher-ranked gateway holds them.
package struct GatewayElection: Sendable {
    /// The heartbeat interval.
    package static let period = Duration.milliseconds(40)
    /// The time without a heartbeat after which a gateway counts as dead.
    package static let deadInterval = Duration.milliseconds(170)

    /// The message that a gateway periodically sends to the other gateways of its site.
    package struct Heartbeat: Sendable, Equatable {
        package var sender: IPv4Address
        /// The gateway with the higher rank takes over.
        package var rank: UInt8
        /// Whether the sender has the addresses.
        package var holdsAddresses: Bool

        package init(sender: IPv4Address, rank: UInt8, holdsAddresses: Bool) {
            self.sender = sender
            self.rank = rank
            self.holdsAddresses = holdsAddresses
        }

        /// With equal ranks the current holder wins, so a returning gateway causes no failover.
        fileprivate func wins(over other: Heartbeat) -> Bool {
            (rank, holdsAddresses ? 1 : 0, other.sender) > (other.rank, other.holdsAddresses ? 1 : 0, sender)
        }
    }

    /// The action to take on the floating addresses.
    package enum Effect: Sendable, Equatable {
        /// Take or renew the addresses, and announce them on the network.
        case hold
        case release
    }

    /// This gateway's current heartbeat.
    package private(set) var localHeartbeat: Heartbeat
    private var lastHeartbeats: [IPv4Address: (heartbeat: Heartbeat, at: ContinuousClock.Instant)] = [:]
    private let startTime: ContinuousClock.Instant
    private var lastTick: ContinuousClock.Instant?
    private var lastAnnouncement: ContinuousClock.Instant?
    /// How many more times the addresses are announced, once per heartbeat, in case an announcement is lost.
    private var announcementsLeft = 0

    /// Starts the election, given whether the machine still has the addresses from an earlier run.
    package init(_ address: IPv4Address, holds: Bool, now: ContinuousClock.Instant) {
        localHeartbeat = Heartbeat(sender: address, rank: 0, holdsAddresses: holds)
        startTime = now
    }

    /// Whether another gateway has sent a heartbeat recently.
    package var hasLivePeer: Bool { !lastHeartbeats.isEmpty }

    /// Records the heartbeat of another gateway.
    package mutating func receive(_ heartbeat: Heartbeat, now: ContinuousClock.Instant) {
        lastHeartbeats[heartbeat.sender] = (heartbeat, now)
        // If two gateways hold the addresses, the gateway that keeps them must announce them last, so that the
        // neighbours' caches point to it.
        if heartbeat.holdsAddresses { announcementsLeft = 3 }
    }

    /// Advances the election; call it before each heartbeat, after receiving all pending ones.
    package mutating func tick(rank: UInt8, now: ContinuousClock.Instant) -> Effect? {
        localHeartbeat.rank = rank
        // Time in which this process was stalled does not count as the others' silence.
        let stall = max(.zero, now - (lastTick ?? now) - Self.period * 2)
        lastHeartbeats = lastHeartbeats.mapValues { ($0.heartbeat, min(now, $0.at + stall)) }
        lastTick = now
        lastHeartbeats = lastHeartbeats.filter { now - $0.value.at < Self.deadInterval }
        let betterGateways = lastHeartbeats.values.map(\.heartbeat).filter { $0.wins(over: localHeartbeat) }
        if localHeartbeat.holdsAddresses, betterGateways.contains(where: \.holdsAddresses) {
            localHeartbeat.holdsAddresses = false
            return .release
        }
        if !localHeartbeat.holdsAddresses, betterGateways.isEmpty, now - startTime >= Self.deadInterval {
            localHeartbeat.holdsAddresses = true
            announcementsLeft = 3
        }
        guard localHeartbeat.holdsAddresses,
            announcementsLeft > 0 || lastAnnouncement.map({ now - $0 >= .seconds(1) }) ?? true
        else {
            return nil
        }
        lastAnnouncement = now
        announcementsLeft = max(0, announcementsLeft - 1)
        return .hold
    }
}
