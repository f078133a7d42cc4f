package import SubsystemCore
package import ClusterModel
package import ClusterState
package import Logging
package import Replication
import Synchronization
package import Tunnels

/// Keeps one part of a machine's network as the plan has it.
package protocol NetworkPart: Sendable {
    /// Called after every change of the state and once a second, while the network is on; what it throws is told in
    /// `godwit status`.
    func follow(_ plan: NetworkPlan, _ state: ClusterState) async throws
    /// Removes what it has made, also in an earlier run; not called when the agent only stops.
    func remove() async
}

/// The interfaces within a site.
package enum NetworkNames {
    /// Where containers are.
    package static let bridge = RoutedNetwork.bridge
    /// The VXLAN between the nodes of a site.
    package static let site = NetworkMember.link
    /// Its UDP port.
    package static let port: UInt16 = 7419
    /// With a number: where a gateway holds an address for the other machines of its site.
    package static let lanPrefix = "godwit-lan"
}

/// What all parts share.
package struct NetworkContext: Sendable {
    package let own: OwnNode
    package let replica: Replica
    /// The machine's interfaces and routes.
    package let kernel: any KernelNetwork
    /// Lasts as long as interfaces do: over restarts of the agent, and not of the machine.
    package let folder: String
    package let logger: Logger
    /// The wall clock.
    package let now: @Sendable () -> Timestamp
    /// Whether this gateway should attract its site's packets.
    package let fitness = Fitness()

    /// `ipv4` and `ipv6`, where the machine was no router before Godwit made it one.
    package var unforwarded: [String] { forwarding.familiesThatWereOff }

    var forwarding: Forwarding { Forwarding(kernel: kernel, path: folder + "/forwarding") }

    /// Takes the values as they are.
    package init(
        own: OwnNode,
        replica: Replica,
        kernel: any KernelNetwork,
        folder: String,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.own = own
        self.replica = replica
        self.kernel = kernel
        self.folder = folder
        self.logger = logger
        self.now = now
    }
}

/// Whether a gateway has a way to other sites.
package final class Fitness: Sendable {
    private let value = Atomic(true)
    var isFit: Bool { value.load(ordering: .relaxed) }

    /// Counts from the next tick on.
    package func set(_ isFit: Bool) { value.store(isFit, ordering: .relaxed) }
}

/// Why a part cannot follow the plan, with the remedy.
struct NetworkProblem: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}
