import Transport

/// The passes (short-lived access tickets) that this node has issued, and its open connections.
///
/// A pass authorises one user to connect to one target. Each connection presents the pass and a connection number. A
/// number is accepted only once, so a request cannot be replayed.
struct PassTable: Sendable {
    static let lifetime = Duration.seconds(3600)
    /// The most connections that one pass allows.
    static let connectionsPerPass: UInt32 = 4096
    /// The per-user limit on passes and on concurrent connections.
    ///
    /// At the limit, a new pass replaces the oldest.
    static let userLimit = 64
    /// The most concurrent connections of all users.
    static let nodeLimit = 512

    private struct Pass {
        let id: UInt64
        let target: PortTarget
        let expiry: ContinuousClock.Instant
        var usedNumbers: Set<UInt32> = []
    }

    /// Each user's passes, oldest first.
    private var passes: [String: [Pass]] = [:]
    private var connectionCounts: [String: Int] = [:]

    mutating func add(_ id: UInt64, to target: PortTarget, for user: String, now: ContinuousClock.Instant) {
        passes = passes.filter { $0.value.last?.expiry ?? now > now }
        let kept = passes[user, default: []].suffix(Self.userLimit - 1)
        passes[user] = kept + [Pass(id: id, target: target, expiry: now + Self.lifetime)]
    }

    /// Marks a connection number as used, and counts the connection as open until ``endConnection(of:)``.
    mutating func beginConnection(
        _ number: UInt32,
        of id: UInt64,
        for user: String,
        now: ContinuousClock.Instant
    ) throws -> PortTarget {
        guard number < Self.connectionsPerPass,
            let index = passes[user]?.firstIndex(where: { $0.id == id && now < $0.expiry }),
            let target = passes[user]?[index].target
        else { throw RPCFailure(.notFound, "\(user) has no such pass here, or it is used up; open the port again") }
        // Each connection would run the command again, but the audit log has recorded only one run.
        if case .command = target, number > 0 { throw RPCFailure(.invalid, "an exec pass allows only one connection") }
        guard passes[user]?[index].usedNumbers.insert(number).inserted == true else {
            throw RPCFailure(
                .conflict,
                "this connection number was already used; connect again"
            )
        }
        guard connectionCounts[user] ?? 0 < Self.userLimit, connectionCounts.values.reduce(0, +) < Self.nodeLimit else {
            throw RPCFailure(
                .exhausted,
                "a node forwards at most \(Self.userLimit) connections per user and \(Self.nodeLimit) in total; close some"
            )
        }
        connectionCounts[user, default: 0] += 1
        return target
    }

    mutating func endConnection(of user: String) {
        connectionCounts[user] = connectionCounts[user].flatMap { $0 > 1 ? $0 - 1 : nil }
    }
}
