package import JobModel

/// The versions of objects that a function's trigger has made calls for, in bounded space.
///
/// It holds a fingerprint of each of the newest, and a watermark that stands for all older ones. The watermark is safe
/// because the leader makes calls in the order of ``Key``. Nothing is forgotten because a listing lacks it.
package struct HandledObjects: Sendable, Equatable {
    /// One version of one object, without its name.
    package struct Key: Sendable, Codable, Hashable, Comparable {
        /// Milliseconds since the epoch, by the clock of the source.
        let arrived: Int64
        /// Of the name and the version.
        package let fingerprint: UInt64

        package static func < (left: Self, right: Self) -> Bool {
            (left.arrived, left.fingerprint) < (right.arrived, right.fingerprint)
        }
    }

    /// The most fingerprints of one function.
    package static let limit = 250_000
    /// The most fingerprints of all functions together.
    static let clusterLimit = 1_000_000

    /// The time of arrival, by fingerprint.
    private var arrivals = SortedMap<UInt64, Int64>()
    private var watermark: Key?

    /// Nothing has been handled.
    package init() {}

    /// How many fingerprints it holds.
    package var count: Int { arrivals.count }

    /// Whether a version has been handled.
    package func contains(_ key: Key) -> Bool {
        watermark.map { key <= $0 } == true || arrivals[key.fingerprint] != nil
    }

    /// Remembers a version; beyond `limit` fingerprints, the oldest tenth is folded into the watermark.
    package mutating func insert(_ key: Key, limit: Int = limit) {
        guard !contains(key) else { return }
        arrivals[key.fingerprint] = key.arrived
        if count > limit { fold() }
    }

    /// Replaces the oldest tenth by the watermark; a tenth at once, so that few commands pay for the sorting.
    mutating func fold() {
        let oldest = arrivals.map { Key(arrived: $0.value, fingerprint: $0.key) }.sorted().prefix(count / 10 + 1)
        for key in oldest { arrivals[key.fingerprint] = nil }
        watermark = oldest.last ?? watermark
    }
}

extension HandledObjects.Key {
    /// The key of an object in a listing.
    package init(_ object: SourceObject) {
        self.init(
            arrived: object.arrived.rawValue / 1_000_000,
            fingerprint: stableHash("\(object.name)\0\(object.version)")
        )
    }
}

// One text for all fingerprints: a JSON value for each would make snapshots several times larger and slower.
extension HandledObjects: Codable {
    private enum CodingKeys: String, CodingKey {
        case arrivals, watermark
    }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        watermark = try container.decodeIfPresent(Key.self, forKey: .watermark)
        var words = try container.decode(String.self, forKey: .arrivals).utf8.split(separator: 32)[...]
        while let first = words.popFirst() {
            guard let fingerprint = UInt64(Substring(first), radix: 36),
                let arrived = words.popFirst().flatMap({ Int64(Substring($0), radix: 36) })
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
        var (container, text) = (encoder.container(keyedBy: CodingKeys.self), "")
        for (fingerprint, arrived) in arrivals {
            text += "\(String(fingerprint, radix: 36)) \(String(arrived, radix: 36)) "
        }
        try container.encode(text, forKey: .arrivals)
        try container.encodeIfPresent(watermark, forKey: .watermark)
    }
}
