package import JobModel

/// A bounded set of the versions of files or bucket objects that have already triggered a call of a function.
///
/// The set holds a fingerprint of each recent version, and a watermark that covers all older ones, so no version gets a
/// second call. The leader makes calls in the order of ``Key``. An object that appears late can fall below the
/// watermark without ever getting a call, so such objects are reported as `forgotten` rather than `handled`.
package struct HandledObjects: Sendable, Equatable {
    /// One version of one object, without its name.
    package struct Key: Sendable, Codable, Hashable, Comparable {
        /// Milliseconds since the epoch, by the clock of the source.
        let arrived: Int64
        /// A hash of the name and the version.
        package let fingerprint: UInt64

        package static func < (left: Self, right: Self) -> Bool {
            (left.arrived, left.fingerprint) < (right.arrived, right.fingerprint)
        }
    }

    /// The maximum number of fingerprints per function.
    package static let limit = 250_000
    /// The maximum number of fingerprints of all functions together.
    static let clusterLimit = 1_000_000

    /// The time of arrival, by fingerprint.
    private var arrivals = SortedMap<UInt64, Int64>()
    private var watermark: Key?

    package init() {}

    /// How many fingerprints it holds.
    package var count: Int { arrivals.count }

    /// Whether old fingerprints have been dropped and replaced by the watermark.
    package var hasWatermark: Bool { watermark != nil }

    /// Whether a version has been handled.
    package func contains(_ key: Key) -> Bool {
        watermark.map { key <= $0 } == true || arrivals[key.fingerprint] != nil
    }

    /// Whether an object in a listing has been handled.
    package enum Verdict: Sendable, Equatable {
        /// It needs a call, which records this key.
        case new(Key)
        case handled
        /// Its version was handled, but it has been stored again or its attributes have changed.
        case touched
        /// It is older than the watermark, so it may or may not have been handled.
        case forgotten
    }

    /// Looks an object up.
    ///
    /// A file that was created again after it was handled counts as new, even with the same version.
    package func verdict(on object: SourceObject) -> Verdict {
        var key = Key(object)
        // A recreated file is told apart by a sequence number, from 2 on, that is appended to its version. Its creation
        // time cannot be part of the key, because listings may report that time differently.
        var successor = object
        for number in 2... {
            guard let arrived = arrivals[key.fingerprint] else { break }
            guard arrived < key.arrived else { return .handled }
            successor.version = "\(object.version) \(number)"
            key = Key(successor)
            let isRecreated = object.creationTime.map { arrived < $0.rawValue / 1_000_000 } ?? false
            guard isRecreated || arrivals[key.fingerprint] != nil else { return .touched }
        }
        return watermark.map { key <= $0 } == true ? .forgotten : .new(key)
    }

    /// The key under which to record a message of a queue; nil if its fingerprint is remembered.
    ///
    /// The key is above the watermark even if the clock has gone back, because a message that wrongly counted as
    /// handled would be acknowledged, and so be lost.
    package func newKey(ofMessage id: String, version: String, at time: Timestamp) -> Key? {
        let key = Key(SourceObject(name: id, version: version, size: .zero, arrivalTime: time))
        guard arrivals[key.fingerprint] == nil else { return nil }
        return Key(arrived: max(key.arrived, watermark.map { $0.arrived + 1 } ?? .min), fingerprint: key.fingerprint)
    }

    /// Remembers a version; beyond `limit` fingerprints, the oldest tenth is folded into the watermark.
    package mutating func insert(_ key: Key, limit: Int = limit) {
        guard !contains(key) else { return }
        arrivals[key.fingerprint] = key.arrived
        if count > limit { evictOldest() }
    }

    /// Drops the oldest tenth of the fingerprints, and advances the watermark to cover them.
    ///
    /// Dropping many at once makes the sorting rare.
    mutating func evictOldest() {
        let oldest = arrivals.map { Key(arrived: $0.value, fingerprint: $0.key) }.sorted().prefix(count / 10 + 1)
        for key in oldest { arrivals[key.fingerprint] = nil }
        watermark = oldest.last ?? watermark
    }
}

extension HandledObjects.Key {
    /// The key of an object in a listing.
    package init(_ object: SourceObject) {
        self.init(
            arrived: object.arrivalTime.rawValue / 1_000_000,
            fingerprint: stableHash("\(object.name)\0\(object.version)")
        )
    }
}

// All fingerprints are stored in one string: a JSON value for each would make snapshots several times larger and
// slower.
extension HandledObjects: Codable {
    private enum CodingKeys: String, CodingKey {
        case arrivals, watermark
    }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        watermark = try container.decodeIfPresent(Key.self, forKey: .watermark)
        var fields = try container.decode(String.self, forKey: .arrivals).utf8.split(separator: UInt8(ascii: " "))[...]
        while let first = fields.popFirst() {
            guard let fingerprint = UInt64(Substring(first), radix: 36),
                let arrived = fields.popFirst().flatMap({ Int64(Substring($0), radix: 36) })
            else {
                throw DecodingError.dataCorruptedError(
                    forKey: .arrivals,
                    in: container,
                    debugDescription: "a fingerprint or its time is not a number"
                )
            }
            arrivals[fingerprint] = arrived
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        var text = ""
        for (fingerprint, arrived) in arrivals {
            text += "\(String(fingerprint, radix: 36)) \(String(arrived, radix: 36)) "
        }
        try container.encode(text, forKey: .arrivals)
        try container.encodeIfPresent(watermark, forKey: .watermark)
    }
}
