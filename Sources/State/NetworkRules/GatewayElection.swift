package import ClusterModel

/// Which gateway of a site holds the addresses that move, as one of them sees it.
///
/// Two holders do no harm, since every gateway delivers. So it needs no majority, and one lets go only when another
/// holds.
package struct GatewayElection: Sendable {
    /// Between two beats.
    package static let period = Duration.milliseconds(40)
    /// A gateway that was not heard for so long is dead.
    package static let silence = Duration.milliseconds(170)

    /// What gateways tell each other.
    package struct Heartbeat: Sendable, Equatable {
        package var sender: IPv4Address
        /// The higher one takes over.
        package var rank: UInt8
        /// Whether the sender has the addresses.
        package var holds: Bool

        /// Takes the values as they are.
        package init(sender: IPv4Address, rank: UInt8, holds: Bool) {
            self.sender = sender
            self.rank = rank
            self.holds = holds
        }

        /// Among equals the holder stays: a gateway that comes back moves nothing.
        fileprivate func wins(over other: Heartbeat) -> Bool {
            (rank, holds ? 1 : 0, other.sender) > (other.rank, other.holds ? 1 : 0, sender)
        }
    }

    /// What is to be done with the addresses.
    package enum Effect: Sendable, Equatable {
        /// Take them or renew them, and announce them.
        case hold
        case release
    }

    /// What this gateway says.
    package private(set) var own: Heartbeat
    private var heard: [IPv4Address: (heartbeat: Heartbeat, at: ContinuousClock.Instant)] = [:]
    private let began: ContinuousClock.Instant
    private var ticked: ContinuousClock.Instant?
    private var announced: ContinuousClock.Instant?
    /// Announcements may be lost, so the first are repeated with every beat.
    private var repeats = 0

    /// `holds`: whether the machine still has the addresses from an earlier run.
    package init(_ address: IPv4Address, holds: Bool, now: ContinuousClock.Instant) {
        own = Heartbeat(sender: address, rank: 0, holds: holds)
        began = now
    }

    /// Whether another gateway is heard.
    package var hearsOtherGateway: Bool { !heard.isEmpty }

    /// Takes in the beat of another gateway.
    package mutating func receive(_ heartbeat: Heartbeat, now: ContinuousClock.Instant) {
        heard[heartbeat.sender] = (heartbeat, now)
        // Whoever is left must have the last word.
        if heartbeat.holds { repeats = 3 }
    }

    /// To be called before each beat, after all that has come was received.
    package mutating func tick(rank: UInt8, now: ContinuousClock.Instant) -> Effect? {
        own.rank = rank
        // While this one stood still it could not listen.
        let stall = max(.zero, now - (ticked ?? now) - Self.period * 2)
        heard = heard.mapValues { ($0.heartbeat, min(now, $0.at + stall)) }
        ticked = now
        heard = heard.filter { now - $0.value.at < Self.silence }
        let better = heard.values.map(\.heartbeat).filter { $0.wins(over: own) }
        if own.holds, better.contains(where: \.holds) {
            own.holds = false
            return .release
        }
        if !own.holds, better.isEmpty, now - began >= Self.silence {
            own.holds = true
            repeats = 3
        }
        guard own.holds, repeats > 0 || announced.map({ now - $0 >= .seconds(1) }) ?? true else { return nil }
        announced = now
repeats = max(0, repeats - 1)
        return .hold
    }
}
