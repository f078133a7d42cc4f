import ClusterModel

/// The local state of a WireGuard tunnel between two gateways.
///
/// It tracks handshakes, the claim (a request that the gateways on the path forward the tunnel's packets), and the
/// echoes (pings) that test the tunnel.
struct Tunnel: Sendable {
    /// The most receiver indices per tunnel: WireGuard keeps three sessions and may be negotiating a fourth.
    static let indexLimit = 4
    /// The number of unanswered echoes after which the tunnel counts as down.
    static let unansweredEchoLimit = 20
    /// WireGuard abandons a handshake within this time (whitepaper, section 6.1).
    static let handshakeLifetime = Duration.milliseconds(5500)

    /// WireGuard's message types (whitepaper, section 5.4).
    private static let initiationType: UInt8 = 1
    private static let responseType: UInt8 = 2
    private static let cookieReplyType: UInt8 = 3

    private(set) var sessions: [UInt32] = []
    private var initiation: (index: UInt32, at: Duration)?
    private var lastDeliveredHandshake: [UInt8] = []
    /// The handshake that the far end has not confirmed yet.
    var handshake: (bytes: [UInt8], at: Duration)?

    /// The WireGuard receiver indices listed in the last claim.
    var claimedIndices: [UInt32] = []
    var version: UInt64 = 0
    var nextClaimAt = Duration.zero
    /// The number of times that the claim was sent since the far end last confirmed it.
    var claimCount = 0

    var nextEchoAt = Duration.zero
    var echoCount = 0
    var unansweredEchoes = (small: 0, large: 0)
    var readySince: Duration?

    /// The WireGuard receiver indices that this end accepts.
    var indices: [UInt32] { sessions + (initiation.map { [$0.index] } ?? []) }

    /// Whether the bytes have the type and length of a WireGuard handshake message.
    private static func isHandshake(_ bytes: [UInt8]) -> Bool {
        [148: initiationType, 92: responseType, 64: cookieReplyType][bytes.count] == bytes.first ?? 0
    }

    private static func index(_ bytes: ArraySlice<UInt8>) -> UInt32 { bytes.reduce(0) { $0 << 8 | UInt32($1) } }

    /// Records an outgoing WireGuard handshake, and returns false if the bytes are not a handshake.
    mutating func recordSentHandshake(_ bytes: [UInt8], now: Duration) -> Bool {
        guard Self.isHandshake(bytes) else { return false }
        if bytes[0] == Self.initiationType { initiation = (Self.index(bytes[4..<8]), now) }
        if bytes[0] == Self.responseType { beginSession(Self.index(bytes[4..<8])) }
        handshake = (bytes, now)
        return true
    }

    /// Records a handshake from the far end, and returns whether to pass it to WireGuard.
    mutating func receiveHandshake(_ bytes: [UInt8], winsTies: Bool, now: Duration) -> Bool {
        guard Self.isHandshake(bytes), exchange(&lastDeliveredHandshake, with: bytes) != bytes else { return false }
        guard let initiation else { return true }
        if bytes[0] == Self.responseType, Self.index(bytes[8..<12]) == initiation.index {
            beginSession(initiation.index)
        }
        // If both ends initiate a handshake at once, both fail and WireGuard retries only after five seconds. The end
        // for which `leads` is true therefore ignores an initiation while its own is pending.
        return bytes[0] != Self.initiationType || !winsTies || now - initiation.at > Self.handshakeLifetime
    }

    private mutating func beginSession(_ index: UInt32) {
        sessions = sessions.suffix(Self.indexLimit - 2) + [index]
        initiation = nil
        nextEchoAt = .zero
    }
}
