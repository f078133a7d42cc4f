package import SubsystemCore
package import ClusterModel
package import Containers
import ControlMessages
package import LinuxSystem
import Methods
package import NIO
package import Peers
package import Replication

/// The containers of this node, as far as users reach into them; by default there are none.
package struct JobContainers: Sendable {
    /// The processes of a job's container.
    let processes: @Sendable (JobID) -> [Int32]
    /// Starts a program in it; nil when the job has none here.
    let run: @Sendable ([String], JobID, TerminalSize?) throws -> ContainerCommand?

    package init(
        processes: @escaping @Sendable (JobID) -> [Int32] = { _ in [] },
        run: @escaping @Sendable ([String], JobID, TerminalSize?) throws -> ContainerCommand? = { _, _, _ in nil }
    ) {
        (self.processes, self.run) = (processes, run)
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
                Route(.portOpen, service.open), Route(.jobExec, service.exec), Route(.portPass, service.pass),
                Route(exchanging: .portConnect, service.connect),
            ]
        )
    }
}

extension Method<WirePortPassRequest, WirePortOpenReply> {
    /// Has a node give out the pass that the leader has allowed.
    static let portPass = Self(.portPass, place: .here, right: .node, on: .content, timeout: { _ in .seconds(15) })
}
