import AgentMessages
import ClusterModel
import ControlMessages
import FoundationEssentials
import Methods
import NIO
import SwiftProtobuf
import TLS
import Transport

/// A call that an agent forwards on behalf of its caller.
struct ForwardedCall: Sendable {
    /// The role that the receiver must have.
    enum Target: Sendable, Equatable {
        /// The leader.
        ///
        /// Any other node refuses the call without executing it.
        case leader
        /// The node that the call is about, or that runs its job.
        ///
        /// It does not forward the call again.
        case holder
    }

    /// The original request, with the original caller's identity.
    var request: RPCRequest
    /// The streaming mode of the original method.
    var streaming: StreamingMode
    var target: Target
    /// The original caller's deadline.
    var deadline: ContinuousClock.Instant?
    /// The messages that follow the first request of a bidirectional call.
    var incoming = RPCIncoming()
}

extension ForwardedCall {
    /// The wire message, which omits the timeout because the enclosing call carries it.
    var wire: WireForwardRequest {
        .with { forward in
            forward.method = UInt32(request.method.rawValue)
            forward.payload = Data(request.payload.readableBytesView)
            forward.identity = request.peer.uri
            forward.organizationalUnit = request.peer.organizationalUnit
            forward.address = request.address
            forward.via = CallPath.nodes.map(\.rawValue)
            forward.target = target == .leader ? .leader : .holder
        }
    }
}

extension Method<WireForwardRequest, Google_Protobuf_Empty> {
    /// Forwards a call to the agent that can answer it, and returns the replies of the forwarded method.
    static let forward = Self(.forward, routing: .local, permission: .node, on: .wrappedContent)
}

extension PeerLink {
    /// Forwards a call to a node, and passes each of the node's replies to `sink`.
    ///
    /// Cancelling the task also cancels the call on that node.
    func forward(_ forwarded: ForwardedCall, to node: NodeID, answering sink: any RPCSink) async throws {
        let method = Method.forward.descriptor
        let deadline = forwarded.deadline
        let payload = ByteBuffer(message: forwarded.wire)
        switch forwarded.streaming {
        case .unary: sink.reply(try await call(method, payload: payload, on: node, until: deadline))
        case .serverStream:
            try await stream(method, payload: payload, from: node, connectingWithin: nil, until: deadline) {
                try await sink.send($0)
            }
        case .bidirectional:
            try await exchange(
                method,
                payload: payload,
                then: forwarded.incoming,
                with: node,
                until: deadline,
                answering: sink
            )
        }
    }
}
