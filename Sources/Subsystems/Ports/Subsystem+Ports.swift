import AgentMessages
package import SubsystemCore
package import ClusterModel
package import Containers
import ControlMessages
package import LinuxSystem
import Methods
package import NIO
package import Peers
package import Replication

/// Access to this node's containers for port forwarding and `job exec`; by default there are none.
package struct JobContainers: Sendable {
    /// Starts a program in a job's main container or in the named one; nil if that is not on this node.
    package typealias Run = @Sendable ([String], JobID, String?, TerminalSize?) throws -> ContainerCommand?

    /// The processes of a job's container.
    let processes: @Sendable (JobID) -> [Int32]
    let run: Run

    package init(
        processes: @escaping @Sendable (JobID) -> [Int32] = { _ in [] },
        run: @escaping Run = { _, _, _, _ in nil }
    ) {
        self.processes = processes
        self.run = run
    }
}

extension Subsystem {
    /// Connects users to ports, and to programs in the containers of their jobs.
    package static func ports(
        of node: NodeID,
        replica: Replica,
        link: any PeerLink,
        group: any EventLoopGroup,
        containers: JobContainers
    ) -> Subsystem {
        let service = PortService(node: node, replica: replica, link: link, group: group, containers: containers)
        return Subsystem(
            "ports",
            routes: [
                Route(.portOpen, service.open), Route(.jobExec, service.exec),
                Route(.portPass, service.handlePassRequest),
                Route(bidirectional: .portConnect, service.connect),
            ]
        )
    }
}

extension Method<WirePortPassRequest, WirePortOpenReply> {
    /// Asks a node to issue a pass (a short-lived access ticket) for a connection that the leader has authorised.
    static let portPass = Self(
        .portPass,
        routing: .local,
        permission: .node,
        on: .wrappedContent,
        timeout: { _ in .seconds(15) }
    )
}
