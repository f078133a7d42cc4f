package import Capabilities
package import ClusterModel
import ControlMessages
import Methods
package import NIO
package import Peers
package import Replication

extension Capability {
    /// Forwards TCP connections of users; `processes` are those of a job's container on this node.
    package static func ports(
        of node: NodeID,
        replica: Replica,
        link: any PeerLink,
        group: any EventLoopGroup,
        processes: @escaping @Sendable (JobID) -> [Int32]
    ) -> Capability {
        let service = PortService(node: node, replica: replica, link: link, group: group, processes: processes)
        return Capability(
            "ports",
            routes: [
                Route(.portOpen, service.open), Route(.portPass, service.pass),
                Route(exchanging: .portConnect, service.connect),
            ]
        )
    }
}

extension Method<WirePortPassRequest, WirePortOpenReply> {
    /// Has a node give out the pass that the leader has allowed.
    static let portPass = Self(.portPass, place: .here, right: .node, on: .content, timeout: { _ in .seconds(15) })
}
