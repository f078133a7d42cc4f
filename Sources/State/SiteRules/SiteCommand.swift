package import ClusterModel
import StateCore

/// Changes the settings of sites and of the links between them.
package enum SiteCommand: SubsystemCommand {
    /// An administrator changes a site's settings.
    case setSite(SiteChange)
    /// All affected nodes have confirmed a site's new `partitionTimeout`.
    case settlePartitionTimeout(site: SiteID, revision: UInt64)
    /// Adapts Raft's election timeout to a measured round trip; zero restores the default.
    case setElectionTimeout(timeout: Duration, roundTrip: Duration, time: Timestamp)
    /// All voters know the new election timeout.
    case settleElectionTimeout(revision: UInt64)
    /// Marks a site as partitioned from the cluster or, if `since` is nil, as reachable again.
    case setCutOff(site: SiteID, since: Timestamp?, time: Timestamp)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case setSite, settlePartitionTimeout, setElectionTimeout, settleElectionTimeout, setCutOff
    }

    package var requiredVersion: Int {
        if case .setSite(let change) = self, change.policy != nil { 10 } else { 8 }
    }

    package var time: Timestamp? {
        switch self {
        case .setSite(let change): change.time
        case .setElectionTimeout(_, _, let time), .setCutOff(_, _, let time): time
        case .settlePartitionTimeout, .settleElectionTimeout: nil
        }
    }
}

/// New settings of one site; nil leaves a setting unchanged.
package struct SiteChange: Sendable, Codable, Equatable {
    package var site: SiteID
    /// The site's partition timeout; zero resets it to `cluster.partitionTimeout`.
    package var partitionTimeout: Duration?
    /// The bandwidth limit to another site; zero Mbit/s removes the limit.
    package var link: LinkLimit?
    package var policy: SitePolicy?
    package var by: UserID
    package var time: Timestamp

    /// The values are checked when they are applied.
    package init(site: SiteID, partitionTimeout: Duration? = nil, link: LinkLimit? = nil, by: UserID, time: Timestamp) {
        self.site = site
        self.partitionTimeout = partitionTimeout
        self.link = link
        self.by = by
        self.time = time
    }
}
