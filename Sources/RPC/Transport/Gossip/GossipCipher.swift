package import ClusterModel
package import TLS
import WireFormat

/// Encrypts and decrypts the datagrams of one gossip pool with AES-256-GCM, in the layout of `proto/gossip.md`.
///
/// The first nine bytes (version and sender) stay in clear text, so the overhead is 30 bytes. Each sender has its own
/// key, derived from the keyring, so the nonces of different nodes cannot collide. It is not thread-safe.
package final class GossipCipher {
    /// The number of leading bytes that are not encrypted.
    package static let clearByteCount = 9
    /// The bytes that encryption adds to a datagram: key number, salt, counter and authentication tag.
    package static let overheadByteCount = 2 + 4 + 8 + AuthenticatedCipher.tagByteCount
    /// The extra header bytes for the tag of a named pool, which is a site's own gossip pool.
    package static let poolTagByteCount = 4
    /// The maximum size of an encrypted datagram.
    package static let encryptedByteLimit = 8_192 + overheadByteCount
    /// How long a sender must have been silent before a new session may start with lower counters.
    package static let sessionTimeout: Duration = .seconds(300)

    private static let version: UInt8 = 1
    /// The version byte of a named pool's datagrams.
    private static let namedPoolVersion: UInt8 = 2

    /// The pool tag of an encrypted datagram: 0 for the common pool, and nil for an unknown version.
    package static func poolTag(of sealed: [UInt8]) -> UInt32? {
        guard let version = sealed.first else { return nil }
        if version == Self.version { return 0 }
        guard version == namedPoolVersion, sealed.count >= clearByteCount + poolTagByteCount else { return nil }
        return integer(sealed, clearByteCount, UInt32.self)
    }

    /// A sender's initial nonce, which is different after each restart.
    package struct Session: Sendable, Equatable {
        /// A random prefix for all nonces of the session.
        package var salt: UInt32
        /// The counter of the first datagram; higher than all counters of earlier sessions.
        package var firstCounter: UInt64

        package init(salt: UInt32, firstCounter: UInt64) {
            self.salt = salt
            self.firstCounter = firstCounter
        }

        /// A new session whose first counter is the wall time in microseconds.
        ///
        /// No node sustains a million datagrams a second, so the counters of successive sessions do not overlap. If the
        /// clock is set back, the sessions' random salts still keep their nonces distinct.
        ///
        /// - Throws: `TLSError` if the random generator fails.
        package static func random(now: Timestamp) throws(TLSError) -> Session {
            let salt = try SecureRandom.bytes(4).reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
            return Session(salt: salt, firstCounter: UInt64(max(1, now.rawValue / 1_000)))
        }
    }

    /// The receiving state for one sender.
    private final class Sender {
        var ciphers: [UInt16: AuthenticatedCipher] = [:]
        var salt: UInt32
        var window: ReplayWindow
        var lastReceivedAt: ContinuousClock.Instant

        init(salt: UInt32, window: ReplayWindow, lastReceivedAt: ContinuousClock.Instant) {
            self.salt = salt
            self.window = window
            self.lastReceivedAt = lastReceivedAt
        }
    }

    private let scope: [UInt8]
    /// The encoded pool tag; empty for the common pool.
    private let tag: [UInt8]
    /// The offset of the key number in the header.
    private let keyOffset: Int
    private let headerByteCount: Int
    private let ownKey: UInt64
    private let salt: UInt32
    private var counter: UInt64
    private let senderLimit: Int
    package private(set) var keyring: GossipKeyring
    private var sendingCipher: AuthenticatedCipher
    /// The newer generation of a bounded cache of senders.
    ///
    /// When it is full it replaces `olderSenders`, so active senders stay cached.
    private var recentSenders: [UInt64: Sender] = [:]
    private var olderSenders: [UInt64: Sender] = [:]

    /// Creates the encryption state for one pool, in which this node's member key is `sender`.
    ///
    /// `pool` is empty for the cluster-wide common pool. Any other pool needs a nonzero `tag`, which identifies it in
    /// the clear-text header. `senderLimit` is the size of the sender cache, at least 16.
    /// - Throws: `TLSError` if libcrypto runs out of memory.
    package init(
        cluster: ClusterID,
        pool: String = "",
        tag: UInt32 = 0,
        sender: UInt64,
        keyring: GossipKeyring,
        session: Session,
        senderLimit: Int = 40_000
    ) throws(TLSError) {
        precondition(senderLimit >= 16 && cluster.rawValue.utf8.count + pool.utf8.count < 255)
        precondition(pool.isEmpty == (tag == 0), "the pool '\(pool)' has the tag \(tag)")
        var bytes: [UInt8] = []
        if tag != 0 { bytes.appendInteger(tag) }
        self.tag = bytes
        keyOffset = Self.clearByteCount + bytes.count
        headerByteCount = keyOffset + 2 + 4 + 8
        scope = Array((pool.isEmpty ? cluster.rawValue : "\(cluster)/\(pool)").utf8)
        ownKey = sender
        salt = session.salt
        counter = session.firstCounter
        self.senderLimit = senderLimit
        self.keyring = keyring
        sendingCipher = try Self.cipher(keyring, keyring.sendingNumber, sender, scope)
    }

    /// Switches to a new keyring, keeping the cached ciphers of unchanged keys.
    /// - Throws: `TLSError` if libcrypto runs out of memory; nothing is changed then.
    package func replaceKeyring(_ keyring: GossipKeyring) throws(TLSError) {
        guard keyring != self.keyring else { return }
        sendingCipher = try Self.cipher(keyring, keyring.sendingNumber, ownKey, scope)
        for table in [recentSenders, olderSenders] {
            for sender in table.values {
                sender.ciphers = sender.ciphers.filter { keyring.key($0.key) == self.keyring.key($0.key) }
            }
        }
        self.keyring = keyring
    }

    // MARK: Encrypting

    /// Encrypts a datagram whose first nine bytes are its version and this node's member key (its 8-byte ID).
    /// - Throws: `GossipCipherError`; nothing may be sent then.
    package func encrypt(_ datagram: [UInt8]) throws(GossipCipherError) -> [UInt8] {
        guard datagram.count >= Self.clearByteCount,
            datagram.count + Self.overheadByteCount + tag.count <= Self.encryptedByteLimit
        else { throw .size(datagram.count) }
        guard counter < .max else { throw .countersSpent }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(datagram.count + Self.overheadByteCount + tag.count)
        bytes += datagram[..<Self.clearByteCount]
        if !tag.isEmpty {
            bytes[0] = Self.namedPoolVersion
            bytes += tag
        }
        bytes.appendInteger(keyring.sendingNumber)
        bytes.appendInteger(salt)
        bytes.appendInteger(counter)
        counter += 1
        let nonce = nonce(bytes)
        let additional = associatedData(bytes)
        bytes += datagram[Self.clearByteCount...]
        do {
            try sendingCipher.seal(&bytes, from: headerByteCount, nonce: nonce, additional: additional)
        } catch { throw .library(error.message) }
        return bytes
    }

    // MARK: Decrypting

    /// Authenticates and decrypts a datagram.
    ///
    /// - Returns: the plain datagram; it is from the named sender, of this cluster and pool, and not a replay.
    ///
    /// - Throws: the reason for dropping it; no state has changed then.
    package func decrypt(_ sealed: [UInt8], now: ContinuousClock.Instant) throws(GossipDropReason) -> [UInt8] {
        guard sealed.count >= headerByteCount + AuthenticatedCipher.tagByteCount else { throw .tooShort }
        guard sealed.count <= Self.encryptedByteLimit else { throw .tooLong }
        guard sealed[0] == (tag.isEmpty ? Self.version : Self.namedPoolVersion) else { throw .version }
        guard sealed[Self.clearByteCount..<keyOffset].elementsEqual(tag) else { throw .otherPool }
        let senderKey = Self.integer(sealed, 1, UInt64.self)
        guard senderKey != ownKey else { throw .ownName }
        let number = Self.integer(sealed, keyOffset, UInt16.self)
        let salt = Self.integer(sealed, keyOffset + 2, UInt32.self)
        let counter = Self.integer(sealed, keyOffset + 6, UInt64.self)
        guard keyring.key(number) != nil else { throw .unknownKey }
        let sender = find(senderKey)
        if let sender {
            // Checked before decryption, so that rejecting a replay is cheap.
            guard Self.passesReplayCheck(salt, counter, to: sender, now: now) else { throw .replayed }
        }
        let cipher: AuthenticatedCipher
        if let known = sender?.ciphers[number] {
            cipher = known
        } else {
            do { cipher = try Self.cipher(keyring, number, senderKey, scope) } catch { throw .forged }
        }
        var bytes = sealed
        guard
            cipher.open(
                &bytes,
                from: headerByteCount,
                nonce: nonce(sealed),
                additional: associatedData(sealed)
            )
        else { throw .forged }
        cacheSender(senderKey, sender, salt, counter, cipher, number, now: now)
        bytes.removeSubrange(Self.clearByteCount..<headerByteCount)
        // Restore the inner datagram's version, which `seal` overwrites in a named pool.
        bytes[0] = Self.version
        return bytes
    }

    /// Whether a datagram passes the replay check.
    ///
    /// A new session's counters must exceed those of the previous session, or an attacker could replay old datagrams.
    /// The rule is lifted after `sessionTimeout` of silence, for a node whose clock was set back before it restarted.
    private static func passesReplayCheck(
        _ salt: UInt32,
        _ counter: UInt64,
        to sender: Sender,
        now: ContinuousClock.Instant
    ) -> Bool {
        if salt == sender.salt { return sender.window.accepts(counter) }
        return counter > sender.window.highest || now - sender.lastReceivedAt >= sessionTimeout
    }

    private func find(_ senderKey: UInt64) -> Sender? {
        recentSenders[senderKey] ?? olderSenders[senderKey]
    }

    private func cacheSender(
        _ senderKey: UInt64,
        _ known: Sender?,
        _ salt: UInt32,
        _ counter: UInt64,
        _ cipher: AuthenticatedCipher,
        _ number: UInt16,
        now: ContinuousClock.Instant
    ) {
        let sender = known ?? Sender(salt: salt, window: ReplayWindow(first: counter), lastReceivedAt: now)
        if sender.salt == salt {
            sender.window.markSeen(counter)
        } else {
            sender.salt = salt
            sender.window = ReplayWindow(first: counter)
        }
        sender.lastReceivedAt = now
        sender.ciphers[number] = cipher
        guard recentSenders[senderKey] == nil else { return }
        if recentSenders.count >= senderLimit / 2 {
            olderSenders = recentSenders
            recentSenders = [:]
        }
        olderSenders[senderKey] = nil
        recentSenders[senderKey] = sender
    }

    /// The number of cached senders.
    package var senderCount: Int { recentSenders.count + olderSenders.count }

    // MARK: Parts of the layout

    private static func cipher(
        _ keyring: GossipKeyring,
        _ number: UInt16,
        _ sender: UInt64,
        _ scope: [UInt8]
    ) throws(TLSError) -> AuthenticatedCipher {
        guard let key = keyring.key(number) else { preconditionFailure("key \(number) is not in the keyring") }
        var info = Array("godwit gossip 1".utf8) + [0] + scope + [0]
        info.appendInteger(sender)
        return try AuthenticatedCipher(key: try KeyDerivation.expand(key, info: info))
    }

    /// The nonce, which is the salt and counter from the header.
    private func nonce(_ sealed: [UInt8]) -> [UInt8] { Array(sealed[(keyOffset + 2)..<headerByteCount]) }

    /// The additional authenticated data: the length-prefixed cluster and pool name, and the whole header.
    private func associatedData(_ sealed: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = [UInt8(scope.count)]
        bytes.reserveCapacity(1 + scope.count + headerByteCount)
        bytes += scope
        bytes += sealed[..<headerByteCount]
        return bytes
    }

    private static func integer<Value: FixedWidthInteger & UnsignedInteger>(
        _ bytes: [UInt8],
        _ offset: Int,
        _ type: Value.Type
    ) -> Value {
        bytes[offset..<(offset + Value.bitWidth / 8)].reduce(0) { $0 << 8 | Value($1) }
    }
}

/// Why a datagram cannot be encrypted.
package enum GossipCipherError: Error, Sendable, Equatable, CustomStringConvertible {
    /// The datagram is shorter than its clear-text header, or too long.
    case size(Int)
    /// The session has used all its counters.
    case countersSpent
    /// libcrypto failed.
    case library(String)

    package var description: String {
        switch self {
        case .size(let count):
            "a datagram of \(count) bytes cannot be encrypted: \(GossipCipher.clearByteCount) to "
                + "\(GossipCipher.encryptedByteLimit - GossipCipher.overheadByteCount) are possible"
        case .countersSpent: "all nonces of this process are used: restart the agent"
        case .library(let text): text
        }
    }
}

/// Why a datagram that arrived is dropped.
package enum GossipDropReason: String, Error, Sendable, CaseIterable {
    case tooShort
    case tooLong
    /// The datagram has an unexpected version.
    case version
    /// The datagram belongs to a pool that this node is not in.
    case otherPool
    /// The datagram's key is not in the keyring.
    case unknownKey
    /// Authentication failed: the datagram was altered, or has the wrong key, cluster or pool.
    case forged
    /// The datagram was already received, or is older than the replay window.
    case replayed
    /// It names this node as its sender: an echo, or another node with the same name.
    case ownName
}
