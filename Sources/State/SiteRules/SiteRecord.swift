package import ClusterModel
import StateCore

/// The settings and reachability of a site.
package struct SiteRecord: Sendable, Codable, Equatable {
    package let site: SiteID
    /// How long the site's jobs keep running without a leader, if that is longer than `cluster.partitionTimeout`.
    package internal(set) var partitionTimeout = TwoPhaseTimeout()
    /// The last contact with a partitioned site; nil while the site is reachable.
    package internal(set) var cutOffSince: Timestamp?
    /// The placement and data residency settings; nil if all have their defaults.
    package internal(set) var policy: SitePolicy?
    /// Recent outages, oldest first.
    @OmitEmpty var outages: [SiteOutage] = []
}

/// A timeout that changes in two phases, because the nodes learn of a new value at different times.
///
/// A new value is first `wanted`, and becomes `settled` once all affected nodes have confirmed it.
package struct TwoPhaseTimeout: Sendable, Codable, Equatable {
    /// The desired value, which some nodes may not have confirmed yet.
    package private(set) var wanted = Duration.zero
    /// The value that all affected nodes have confirmed.
    package private(set) var settled = Duration.zero
    /// The ``SiteTable/revision`` at which `wanted` was set.
    package private(set) var revision: UInt64 = 0

    /// Whether no change is under way.
    package var isSettled: Bool { wanted == settled }
    /// The lower of the two values.
    package var shorter: Duration { min(wanted, settled) }
    /// The higher of the two values.
    package var longer: Duration { max(wanted, settled) }

    mutating func beginChange(_ time: Duration, revision: UInt64) {
        wanted = time
        self.revision = revision
    }

    mutating func confirmChange(_ revision: UInt64) throws(Refusal) {
        guard revision == self.revision else { throw Refusal(.stale, "The partition timeout was changed meanwhile.") }
        settled = wanted
    }
}

/// The bandwidth limit between two sites, in each direction.
package struct LinkLimit: Sendable, Codable, Equatable {
    /// The site whose name sorts first.
    package let first: SiteID
    package let second: SiteID
    /// The limit in Mbit/s.
    package let megabits: Int

    /// Takes the sites in any order.
    package init(between one: SiteID, and other: SiteID, megabits: Int) {
        first = min(one, other)
        second = max(one, other)
        self.megabits = megabits
    }
}
