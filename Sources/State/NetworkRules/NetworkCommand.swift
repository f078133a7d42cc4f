package import ClusterModel
import StateCore

/// Changes the address assignments of the cluster network.
package enum NetworkCommand: SubsystemCommand {
    /// Enables the network, or disables it with nil.
    case setNetwork(NetworkSettings?, by: UserID, time: Timestamp)
    /// Gives a site other addresses.
    case setSiteNetwork(SiteNetworkChange, by: UserID, time: Timestamp)
    /// A node's first report gives it an address, and its site a subnet.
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

/// New values for a ``SiteNetwork``; what is nil stays.
package struct SiteNetworkChange: Sendable, Codable, Equatable {
    package var site: SiteID
    package var subnet: IPv4Prefix?
    package var lans: [IPPrefix]?
    package var gatewayAddresses: [IPAddress]?

    /// Changes nothing.
    package init(site: SiteID) { self.site = site }
}

/// What the rules must know of jobs and nodes.
package struct NetworkContext: Sendable {
    /// The sites that have nodes.
    package var sites: Set<SiteID> = []
    /// The addresses that jobs have in the network, with their names.
    package var jobs: [(address: IPv4Address, name: String)] = []
    /// The machines' own addresses, and the networks of bridges that were configured manually.
    package var machines: [(prefix: IPPrefix, owner: String)] = []

    package init() {}
}
