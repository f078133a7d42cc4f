import AgentMessages
package import SubsystemCore
import ControlMessages
import FoundationEssentials
import Methods
import SwiftProtobuf

extension Subsystem {
    /// Failure detection by gossip, and the rotation of its encryption keys.
    package static func gossip(_ service: GossipService) -> Subsystem {
        let exchange = Route(.gossipExchange) { request, _ in
            var reply = request
            reply.state = Data(try await service.answerExchange([UInt8](request.state)))
            return reply
        }
        return Subsystem("gossip", routes: [exchange], controllers: [KeyringController()], services: [service])
    }
}

extension Method<WireGossipExchange, WireGossipExchange> {
    /// Exchanges the full gossip state with a node (push-pull).
    static let gossipExchange = Self(
        .gossipExchange,
        routing: .local,
        permission: .node,
        lane: .cluster,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(5) }
    )
}
