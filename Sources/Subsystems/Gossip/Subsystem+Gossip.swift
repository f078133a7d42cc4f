package import SubsystemCore
import ControlMessages
import FoundationEssentials
import Methods
import SwiftProtobuf

extension Subsystem {
    /// Finds out within seconds who is there, and keeps the keys that this is sealed with.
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
