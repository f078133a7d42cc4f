package import ClusterModel
import StateCore

/// Changes the address assignments of the cluster network.
package enum NetworkCommand: SubsystemCommand {
    /// Enables the network, or disables it with nil.
    case setNetwork(NetworkSettings?, by: UserID, time: Timestamp)
    /// Changes a site's subnet, LANs or gateway addresses.
    case setSiteNetwork(SiteNetworkChange, by: UserID, time: Timestamp)
    /// Records a node's network status.
    ///
    /// The first report allocates an address for the node and, if needed, a subnet for its site.
    case reportNetwork(NetworkReport)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable { case setNetwork, setSiteNetwork, reportNetwork }

    package var requiredVersion: Int { 9 }

    package var time: Timestamp? {
        switch self {
        case .setNetwork(_, _, let time), .setSiteNetwork(_, _, let time): time
        case .reportNetwork: nil
        }
    }
}

/// New values for a ``SiteNetwork``; nil leaves a value unchanged.
package struct SiteNetworkChange: Sendable, Codable, Equatable {
    package var site: SiteID
    package var subnet: IPv4Prefix?
    package var lans: [IPPrefix]?
    package var gatewayAddresses: [IPAddress]?

    /// Creates an empty change.
    package init(site: SiteID) { self.site = site }
}

/// The facts about jobs and nodes that network commands are checked against.
package struct NetworkContext: Sendable {
    /// The sites that have nodes.
    package var sites: Set<SiteID> = []
    /// The addresses that jobs have in the network, each with the job's name.
    package var jobs: [(address: IPv4Address, name: String)] = []
    /// The machines' own addresses, and the networks of bridges that were configured manually.
    package var machines: [(prefix: IPPrefix, owner: String)] = []

    package init() {}
}
