package import ClusterModel

/// The name of a gossip pool: either a site's pool, or the common pool that connects the sites.
///
/// All pools use the same port. Each datagram carries its pool's tag, which the encryption authenticates.
package struct PoolName: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// A DNS label; empty for the common pool.
    package let rawValue: String

    /// The pool of this name; nil when it is neither empty nor a DNS label.
    package init?(rawValue: String) {
        guard rawValue.isEmpty || isDNSLabel(rawValue) else { return nil }
        self.rawValue = rawValue
    }

    /// The pool of a site.
    ///
    /// - Precondition: the site's name is a DNS label, which is true of every valid site name.
    package init(_ site: SiteID) {
        precondition(isDNSLabel(site.rawValue), "'\(site)' is not a DNS label")
        rawValue = site.rawValue
    }

    private init() { rawValue = "" }

    /// The pool of all gateways, and of the nodes whose site has no gateway.
    package static let common = PoolName()

    /// A 32-bit hash that identifies the pool in datagrams; it is 0 only for the common pool.
    package var tag: UInt32 {
        guard !rawValue.isEmpty else { return 0 }
        return max(1, UInt32(truncatingIfNeeded: hash))
    }

    /// The name's hash, computed like a `MemberKey`.
    var hash: UInt64 { MemberKey(NodeID(rawValue: rawValue)).rawValue }

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    package var description: String { rawValue.isEmpty ? "common" : rawValue }
}

/// A member's entry from its own pool, as relayed to other pools.
package struct PoolEntry: Sendable, Hashable {
    /// The pool that detects the member's failure.
    package var pool: PoolName
    package var entry: MemberExchange.Entry

    package init(pool: PoolName, entry: MemberExchange.Entry) {
        self.pool = pool
        self.entry = entry
    }
}

/// The fingerprint of another pool's member table.
package struct PoolFingerprint: Sendable, Hashable {
    /// `PoolName.tag`.
    package var tag: UInt32
    /// The exclusive or of the fingerprints of its live members.
    package var root: UInt64

    package init(tag: UInt32, root: UInt64) {
        self.tag = tag
        self.root = root
    }
}
