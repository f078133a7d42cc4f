import AgentConfiguration
import Capabilities
import Cluster
import ClusterModel
import NIOCore
import Network
import Tunnels

extension Parts {
    /// The cluster's network, with the capabilities of its parts.
    func network(_ cluster: ClusterNode) -> (service: NetworkService, capabilities: [Capability]) {
        let context = NetworkContext(
            own: base.settings.facts,
            replica: base.replica,
            kernel: boundaries.network.kernel,
            folder: boundaries.network.configuration.folders.runtime + "/network",
            logger: base.logger,
            now: base.now
        )
        let paths = Paths(context, boundaries.network.configuration, relay: boundaries.relay, peers: boundaries.link)
        let service = NetworkService(
            context,
            hub: base.hub,
            guards: [],
            parts: [paths]
        ) {
            guard let host = cluster.advertised?.host else { return nil }
            return try SocketAddress.makeAddressResolvingHost(host, port: 0).ipAddress.flatMap { IPAddress($0) }
        }
        // The tunnels stop last: until then this gateway may hold the address of its site.
        return (service, [.paths(paths), .network(service)])
    }
}
