import ClusterModel
import Logging
import SWIM
import Transport

/// Logs the events of a gossip pool, and limits frequent events to one line every ten seconds.
struct MembershipLog {
    private let logger: Logger
    private let pool: PoolName
    private var refusalLine = RateLimitedLine(period: .seconds(10))
    private var stallLine = RateLimitedLine(period: .seconds(10))

    init(_ logger: Logger, pool: PoolName) {
        self.logger = logger
        self.pool = pool
    }

    /// Logs a dropped datagram.
    mutating func logDropped(
        _ reason: String,
        from source: MemberEndpoint,
        remedy: String,
        at now: ContinuousClock.Instant
    ) {
        guard let count = refusalLine.count(at: now) else { return }
        logger.warning(
            "gossip.refused",
            metadata: ["reason": "\(reason)", "source": "\(source)", "remedy": "\(remedy)", "count": "\(count)"]
        )
    }

    /// Logs an event; `seeds` are the addresses used in the last join.
    mutating func write(
        _ event: MembershipEvent,
        seeds: [MemberEndpoint],
        memberLimit: Int,
        at now: ContinuousClock.Instant
    ) {
        switch event {
        case .changed(let member, let change): write(member, change)
        case .changedInOtherPool(let pool, let member, let change): write(member, change, of: pool)
        case .nameConflict(let member, let claimant):
            logger.error(
                "member.nameConflict",
                metadata: [
                    "node": "\(member.node)", "endpoint": "\(member.endpoint)", "claimant": "\(claimant)",
                    "remedy": "two agents run with this node's certificate: stop one, and issue another for it",
                ]
            )
        case .keyConflict(let member, let refused):
            logger.error(
                "member.keyConflict",
                metadata: [
                    "node": "\(member.node)", "refused": "\(refused)",
                    "remedy": "the two names have the same hash: issue a certificate with another name",
                ]
            )
        case .tableFull(let refused):
            logger.error(
                "member.tableFull",
                metadata: ["refused": "\(refused)", "limit": "\(memberLimit)"]
            )
        case .joinSucceeded(let count): logger.notice("gossip.joined", metadata: ["members": "\(count)"])
        case .joinFailed(let attempts):
            logger.warning(
                "gossip.join.failed",
                metadata: ["error": "\(MembershipShellError.joinFailed(seeds: seeds, attempts: attempts))"]
            )
        case .leaveFinished: logger.notice("gossip.left")
        case .refutedAccusation(let incarnation):
            logger.notice("gossip.refuted", metadata: ["incarnation": "\(incarnation)"])
        case .stalled(let duration):
            guard let count = stallLine.count(at: now) else { return }
            logger.warning(
                "gossip.stoodStill",
                metadata: [
                    "duration": "\(duration)", "count": "\(count)",
                    "remedy": "the agent stalled for this long: give it more CPU time if that happens often",
                ]
            )
        }
    }

    private func write(_ member: Member, _ change: MemberChange, of other: PoolName? = nil) {
        let (level, message): (Logger.Level, Logger.Message) =
            switch change {
            case .joined: (.info, "member.joined")
            case .suspected: (.notice, "member.suspected")
            case .refuted: (.info, "member.refuted")
            case .died: (.warning, "member.died")
            case .left: (.notice, "member.left")
            case .returned: (.notice, "member.returned")
            case .factsChanged: (.trace, "member.factsChanged")
            case .forgotten: (.debug, "member.forgotten")
            }
        // Nodes at other sites log the changes to their own members, so log those changes here only for debugging.
        logger.log(
            level: other == nil ? level : min(level, .debug),
            message,
            metadata: [
                "node": "\(member.node)", "endpoint": "\(member.endpoint)", "incarnation": "\(member.incarnation)",
                "pool": "\(other ?? pool)",
            ]
        )
    }
}

/// Rate-limits a log line, and counts its occurrences.
private struct RateLimitedLine {
    let period: Duration
    private var unreportedCount = 0
    private var lastReport: ContinuousClock.Instant?

    init(period: Duration) { self.period = period }

    /// Counts an occurrence, and returns the count since the last log line; nil while the line is suppressed.
    mutating func count(at now: ContinuousClock.Instant) -> Int? {
        unreportedCount += 1
        if let lastReport, now - lastReport < period { return nil }
        defer {
            unreportedCount = 0
            lastReport = now
        }
        return unreportedCount
    }
}

extension GossipDropReason {
    /// The likely cause and its fix, for the log.
    var remedy: String {
        switch self {
        case .tooShort, .tooLong: "a program other than an agent sends to this port"
        case .version: "an agent of another release: upgrade one of the two"
        case .otherPool:
            "the sender believes that this node is at its site: compare the sites in their certificates"
        case .unknownKey: "the keyrings differ: a rotation is under way, or that agent missed one and must join again"
        case .forged: "an agent of another cluster, or a sender without the gossip key: check that address"
        case .replayed:
            "the network duplicated it; if this continues, check that machine's clock, and whether packets are replayed"
        case .ownName: "another agent has this node's name: issue a certificate of its own for it"
        }
    }
}
