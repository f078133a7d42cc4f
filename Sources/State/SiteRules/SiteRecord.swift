package import ClusterModel
import StateCore

/// What the cluster knows of a site beside its nodes.
package struct SiteRecord: Sendable, Codable, Equatable {
    package let site: SiteID
    /// How long its jobs go on without a leader, where that is longer than `cluster.partitionTimeout`.
    package internal(set) var partitionTimeout = TwoPhaseTimeout()
    /// When a leader last heard one of its nodes; nil while it does.
    package internal(set) var cutOffSince: Timestamp?
    /// Nil while nothing is set.
    package internal(set) var policy: SitePolicy?
    /// The recent ones, oldest first; version 10.
    var outages: [SiteOutage]?
}

/// A time that one side keeps and the other relies on, so that it changes in two steps: wanted, then settled.
package struct TwoPhaseTimeout: Sendable, Codable, Equatable {
    /// What was set last.
    package private(set) var wanted = Duration.zero
    /// What all who must know it have confirmed.
    package private(set) var settled = Duration.zero
    /// The ``SiteTable/revision`` that brought `wanted`.
    package private(set) var revision: UInt64 = 0

    /// Whether no change is under way.
    package var isSettled: Bool { wanted == settled }
    /// Falls with the first step and rises with the second.
    package var shorter: Duration { min(wanted, settled) }
    /// Rises with the first step and falls with the second.
    package var longer: Duration { max(wanted, settled) }

    mutating func want(_ time: Duration, revision: UInt64) {
wanted = time
self.revision = revision
}

    mutating func settle(_ revision: UInt64) throws(Refusal) {
        guard revision == self.revision else { throw Refusal(.stale, "The partition timeout was changed meanwhile.") }
        settled = wanted
    }
}

/// How much may flow between two sites, each way.
package struct LinkLimit: Sendable, Codable, Equatable {
    /// The one whose name comes first.
    package let first: SiteID
    package let second: SiteID
    /// Mbit/s.
    package let megabits: Int

    /// Takes the sites in any order.
    package init(between one: SiteID, and other: SiteID, megabits: Int) {
        first = min(one, other)
        second = max(one, other)
        self.megabits = megabits
    }
}
