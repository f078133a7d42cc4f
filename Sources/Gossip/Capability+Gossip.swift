package import Capabilities
import ControlMessages
import FoundationEssentials
import Methods
import SwiftProtobuf

extension Capability {
    /// Finds out within seconds who is there, and keeps the keys that this is sealed with.
    package static func gossip(_ service: GossipService) -> Capability {
        let exchange = Route(.gossipExchange) { request, _ in
            var reply = request
            reply.state = Data(try await service.answerExchange([UInt8](request.state)))
            return reply
        }
        return Capability("gossip", routes: [exchange], duties: [KeyringDuty()], services: [service])
    }
}

extension Method<WireGossipExchange, WireGossipExchange> {
    /// Gives a node all that our gossip knows and takes what its gossip knows.
    static let gossipExchange = Self(
        .gossipExchange,
        place: .here,
        right: .node,
        lane: .cluster,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(5) }
    )
}
