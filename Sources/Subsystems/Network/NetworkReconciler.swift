package import SubsystemCore
package import ClusterModel
package import ClusterState
package import Logging
package import Replication
import Synchronization
package import Tunnels

/// Reconciles one part of a machine's network, such as its firewall, with the desired state in a `NetworkPlan`.
package protocol NetworkReconciler: Sendable {
    /// Applies the plan after every change of the state and once a second; errors appear in `godwit status`.
    func reconcile(_ plan: NetworkPlan, _ state: ClusterState) async throws
    /// Removes everything that this reconciler has created, also before an agent restart.
    ///
    /// It is not called when the agent merely stops.
    func remove() async
}

/// The names and the port of the interfaces within a site.
package enum NetworkNames {
    /// The bridge to which containers are attached.
    package static let bridge = RoutedNetwork.bridge
    /// The VXLAN between the nodes of a site.
    package static let site = NetworkMember.vxlanInterface
    /// The VXLAN's UDP port.
    package static let port: UInt16 = 7419
    /// The name prefix of the interfaces on which a gateway holds a floating address for its LAN.
    package static let lanPrefix = "godwit-lan"
}

/// The dependencies of all network reconcilers.
package struct NetworkContext: Sendable {
    package let nodeInfo: LocalNodeInfo
    package let replica: Replica
    /// The machine's interfaces and routes.
    package let kernel: any KernelNetwork
    /// A runtime folder which, like the interfaces, survives a restart of the agent but not a reboot.
    package let folder: String
    package let logger: Logger
    /// The wall clock.
    package let now: @Sendable () -> Timestamp
    /// Whether this gateway is healthy enough to route its site's traffic to other sites.
    package let gatewayHealth = GatewayHealth()

    /// The address families (`ipv4`, `ipv6`) for which forwarding was off before Godwit enabled it.
    package var familiesWithoutForwarding: [String] { forwarding.familiesThatWereOff }

    var forwarding: Forwarding { Forwarding(kernel: kernel, path: folder + "/forwarding") }

    package init(
        nodeInfo: LocalNodeInfo,
        replica: Replica,
        kernel: any KernelNetwork,
        folder: String,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.nodeInfo = nodeInfo
        self.replica = replica
        self.kernel = kernel
        self.folder = folder
        self.logger = logger
        self.now = now
    }
}

/// Whether a gateway has a working route to other sites.
package final class GatewayHealth: Sendable {
    private let value = Atomic(true)
    var isHealthy: Bool { value.load(ordering: .relaxed) }

    /// Sets the value for the next round of the gateway election.
    package func set(_ isFit: Bool) { value.store(isFit, ordering: .relaxed) }
}

/// Why a reconciler cannot apply the network plan, with the remedy.
struct NetworkProblem: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}
