import TLS
package import WireFormat

/// The encryption keys of a cluster's gossip; one key encrypts outgoing datagrams, and any key can decrypt.
///
/// Rotation has three steps, each of which must reach every agent before the next begins: `addRandomKey`, `use`, and
/// `remove` for the old key. So every agent can always decrypt what another sends. Descriptions and mirrors never show
/// a key.
package struct GossipKeyring: Sendable, Equatable {
    /// The most keys at once.
    package static let keyLimit = 8
    /// Bytes of a key.
    package static let keyByteCount = AuthenticatedCipher.keyByteCount
    /// The maximum size of the result of `encoded()`.
    package static let encodedByteLimit = 4 + keyLimit * (2 + keyByteCount)

    /// The number of the first key of a keyring.
    package static let firstNumber: UInt16 = 1

    private static let encodingVersion: UInt8 = 1

    /// The number of the key that encrypts outgoing datagrams, always one of `keyNumbers`.
    package private(set) var sendingNumber: UInt16
    private var keys: [UInt16: [UInt8]]

    private init(sendingNumber: UInt16, keys: [UInt16: [UInt8]]) {
        self.sendingNumber = sendingNumber
        self.keys = keys
    }

    /// Creates a keyring with one given key, which must be cryptographically random.
    ///
    /// - Precondition: `key` has `keyByteCount` bytes and `number` is not 0.
    package init(key: [UInt8], number: UInt16 = firstNumber) {
        precondition(key.count == Self.keyByteCount && number != 0, "a key of \(key.count) bytes, number \(number)")
        self.init(sendingNumber: number, keys: [number: key])
    }

    /// A keyring with one new random key, numbered `firstNumber`.
    /// - Throws: `TLSError` if the random generator fails.
    package static func random() throws -> GossipKeyring {
        GossipKeyring(key: try SecureRandom.bytes(keyByteCount))
    }

    /// The numbers of all keys, ascending.
    package var keyNumbers: [UInt16] { keys.keys.sorted() }

    /// The key with this number.
    func key(_ number: UInt16) -> [UInt8]? { keys[number] }

    /// Eight hexadecimal digits that identify a key without revealing it; nil for an unknown number.
    package func fingerprint(of number: UInt16) -> String? {
        guard let key = keys[number],
            let derived = try? KeyDerivation.expand(key, info: Array("godwit gossip fingerprint".utf8))
        else { return nil }
        return derived.prefix(4).map { String($0 >> 4, radix: 16) + String($0 & 15, radix: 16) }.joined()
    }

    // MARK: Changing keys

    /// Adds a new random decryption key.
    /// - Returns: its number, one above the highest.
    /// - Throws: `GossipKeyringError` when the keyring is full; `TLSError` if the random generator fails.
    @discardableResult
    package mutating func addRandomKey() throws -> UInt16 { try addNext(SecureRandom.bytes(Self.keyByteCount)) }

    /// Like ``addRandomKey()``, with a key that the caller provides.
    @discardableResult
    package mutating func addNext(_ key: [UInt8]) throws(GossipKeyringError) -> UInt16 {
        let highest = keyNumbers.last ?? 0
        // After 65,535, wrap around to the lowest free number, whose previous key was retired long ago.
        let number = highest < .max ? highest + 1 : (1...UInt16.max).first { keys[$0] == nil } ?? 1
        try add(key, number: number)
        return number
    }

    /// Adds a decryption key; adding the same key again has no effect.
    /// - Throws: `GossipKeyringError` when the keyring is full or the number belongs to another key.
    package mutating func add(_ key: [UInt8], number: UInt16) throws(GossipKeyringError) {
        guard key.count == Self.keyByteCount, number != 0 else {
            throw .unusable(number: number, byteCount: key.count)
        }
        if let present = keys[number] {
            guard present == key else { throw .taken(number: number) }
            return
        }
        guard keys.count < Self.keyLimit else { throw .full(numbers: keyNumbers, sending: sendingNumber) }
        keys[number] = key
    }

    /// Sends with this key from now on.
    /// - Throws: `GossipKeyringError` if the key is not in the keyring.
    package mutating func use(_ number: UInt16) throws(GossipKeyringError) {
        guard keys[number] != nil else { throw .unknown(number: number, numbers: keyNumbers) }
        sendingNumber = number
    }

    /// Removes a key, so that datagrams encrypted with it are rejected.
    /// - Throws: `GossipKeyringError` for the key that is in use, or one that is not there.
    package mutating func remove(_ number: UInt16) throws(GossipKeyringError) {
        guard keys[number] != nil else { throw .unknown(number: number, numbers: keyNumbers) }
        guard number != sendingNumber else { throw .inUse(number: number) }
        keys[number] = nil
    }

    // MARK: Bytes

    /// Encodes the keyring for transfer and storage, in the layout of `proto/gossip.md`.
    ///
    /// Whoever has these bytes can read and write the cluster's gossip.
    package func encoded() -> [UInt8] {
        var bytes: [UInt8] = [Self.encodingVersion, UInt8(keys.count)]
        bytes.appendInteger(sendingNumber)
        for (number, key) in keys.sorted(by: { $0.key < $1.key }) {
            bytes.appendInteger(number)
            bytes += key
        }
        return bytes
    }

    /// Reads what `encoded` wrote.
    /// - Throws: `DecodeError` for anything else.
    package static func decode(_ bytes: Span<UInt8>) throws(DecodeError) -> GossipKeyring {
        var offset = 0
        let version = try bytes.readInteger(UInt8.self, at: &offset)
        guard version == encodingVersion else {
            throw .invalid(field: "version of a keyring", value: UInt64(version))
        }
        let count = Int(try bytes.readInteger(UInt8.self, at: &offset))
        guard count > 0 else { throw .invalid(field: "keys of a keyring", value: 0) }
        guard count <= keyLimit else { throw .tooLong(field: "keys of a keyring", count: count, limit: keyLimit) }
        let sending = try bytes.readInteger(UInt16.self, at: &offset)
        var keys: [UInt16: [UInt8]] = [:]
        var last: UInt16 = 0
        for _ in 0..<count {
            let number = try bytes.readInteger(UInt16.self, at: &offset)
            // Numbers must ascend, so that the encoding is canonical.
            guard number > last else { throw .invalid(field: "number of a key", value: UInt64(number)) }
            last = number
            keys[number] = try bytes.readBytes(keyByteCount, at: &offset)
        }
        try bytes.requireEnd(at: offset)
        guard keys[sending] != nil else { throw .invalid(field: "number of the sending key", value: UInt64(sending)) }
        return GossipKeyring(sendingNumber: sending, keys: keys)
    }

    /// Reads the keyring from a file that only its owner may read.
    /// - Throws: `TLSError`, whose message includes the remedy.
    package static func load(_ path: String) throws -> GossipKeyring {
        let bytes = try SecretStore.read(path, missingHint: "join the cluster again to get the keyring")
        do { return try decode(bytes.span) } catch {
            throw TLSError(.file, "\(path) holds no keyring (\(error)): delete it and join the cluster again")
        }
    }

    /// Writes the keyring to a file with mode 0600, replacing any existing file.
    /// - Throws: `TLSError`, whose message includes the remedy.
    package func save(_ path: String) throws { try SecretStore.replace(path, with: encoded()) }
}

extension GossipKeyring: CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    /// A summary that contains no key material.
    package var description: String {
        "\(keys.count == 1 ? "one key" : "\(keys.count) keys"), sending with \(sendingNumber)"
    }

    package var debugDescription: String { description }

    /// Empty, because `dump` and test failures print mirrors.
    package var customMirror: Mirror { Mirror(self, children: []) }
}

/// Why a keyring change was refused.
///
/// The description includes the remedy.
package enum GossipKeyringError: Error, Sendable, Equatable, CustomStringConvertible {
    /// There is no room for a key.
    case full(numbers: [UInt16], sending: UInt16)
    /// Another key has this number.
    case taken(number: UInt16)
    /// No key has this number.
    case unknown(number: UInt16, numbers: [UInt16])
    /// The key is the current sending key.
    case inUse(number: UInt16)
    /// A key of a wrong length, or number 0.
    case unusable(number: UInt16, byteCount: Int)

    package var description: String {
        switch self {
        case .full(let numbers, let sending):
            "the keyring holds \(numbers.count) keys, which is the maximum: remove one that is not in use ("
                + numbers.filter { $0 != sending }.map(String.init).joined(separator: ", ") + ") first"
        case .taken(let number):
            "another key has the number \(number): add the new one under a number that is free"
        case .unknown(let number, let numbers):
            "the keyring has no key \(number), only \(numbers.map(String.init).joined(separator: ", ")): add it first"
        case .inUse(let number):
            "gossip is encrypted with key \(number): use another key on every agent, then remove this one"
        case .unusable(let number, let byteCount):
            "a key has \(GossipKeyring.keyByteCount) bytes and a number from 1; this has \(byteCount) bytes and the number \(number)"
        }
    }
}
