package import ClusterModel
import StateCore

/// Changes what holds for sites and between them.
package enum SiteCommand: SubsystemCommand {
    /// What an administrator sets.
    case setSite(SiteChange)
    /// All who must know a site's new `partitionTimeout` do.
    case settlePartitionTimeout(site: SiteID, revision: UInt64)
    /// Fits Raft's time limits to a round trip that the leader has measured; zero is the built-in ones.
    case setElectionTimeout(timeout: Duration, roundTrip: Duration, time: Timestamp)
    /// All voters know the new election timeout.
    case settleElectionTimeout(revision: UInt64)
    /// The leader has heard no node of a site since then; nil when it hears one again.
    case setCutOff(site: SiteID, since: Timestamp?, time: Timestamp)

    /// The names in the stored form.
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

/// New settings of one site; what is nil stays.
package struct SiteChange: Sendable, Codable, Equatable {
    package var site: SiteID
    /// Zero is `cluster.partitionTimeout`.
    package var partitionTimeout: Duration?
    /// Zero Mbit/s takes the limit away.
    package var link: LinkLimit?
    package var policy: SitePolicy?
    package var by: UserID
    package var time: Timestamp

    /// Takes the values as they are; they are checked when they are applied.
    package init(site: SiteID, partitionTimeout: Duration? = nil, link: LinkLimit? = nil, by: UserID, time: Timestamp) {
        self.site = site
        self.partitionTimeout = partitionTimeout
        self.link = link
        self.by = by
        self.time = time
    }
}
