package import ClusterModel
package import ControlMessages
package import Ingress
import Methods
package import Peers
package import SubsystemCore
import SwiftProtobuf
import Transport
import Waiting

/// Asks an ingress node what its proxy has loaded, and answers that question for this node.
package struct IngressInquiry: Sendable {
    private let node: NodeID
    private let ingress: IngressService?
    private let link: any PeerLink

    /// `ingress` is nil on an agent that can have no proxy.
    package init(node: NodeID, ingress: IngressService?, link: any PeerLink) {
        self.node = node
        self.ingress = ingress
        self.link = link
    }

    /// The answer of a node; nil if it gives none in time.
    package func ask(_ other: NodeID, _ request: WireIngressStatusRequest) async -> WireIngressStatusReply? {
        guard other != node else { return await answer(request) }
        return try? await link.call(.ingressStatus, request, on: other)
    }

    fileprivate func answer(_ request: WireIngressStatusRequest) async -> WireIngressStatusReply {
        var reply = WireIngressStatusReply()
        guard let ingress else { return reply }
        reply.ownPorts = ingress.ownPorts.map { UInt32(clamping: $0) }
        // The question often arrives together with the change, so allow for one reload.
        let isApplied = try? await waitUntil(within: .seconds(1), every: .milliseconds(20)) {
            await ingress.hasLoaded(request.protections)
        }
        reply.isApplied = isApplied == true
        return reply
    }
}

extension Subsystem {
    /// Tells other agents what this node's proxy has loaded.
    package static func ingressStatus(_ inquiry: IngressInquiry) -> Subsystem {
        Subsystem("ingressStatus", routes: [Route(.ingressStatus) { request, _ in await inquiry.answer(request) }])
    }
}

extension Method<WireIngressStatusRequest, WireIngressStatusReply> {
    /// Asks an ingress node for its own ports, and whether it has applied the protections of some routes.
    static let ingressStatus = Self(
        .ingressStatus,
        routing: .local,
        permission: .node,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(2) }
    )
}
