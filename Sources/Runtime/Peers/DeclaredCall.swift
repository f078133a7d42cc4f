import ClusterModel
import ControlMessages
import Methods
import NIO
import TLS
import Transport

/// A call with the declaration of its method.
struct DeclaredCall {
    private(set) var rpc: RPCCall
    let method: MethodDescriptor
    let evidence: CallAuthentication
    /// Whether another agent has forwarded the call to this one.
    var isForwarded = false

    var subject: MethodSubject { method.subject(rpc.request) }

    /// Whether a read that failed on another agent may be answered here.
    ///
    /// Reads are safe to repeat, but replies that a stream has already delivered cannot be taken back.
    func mayBeAnsweredElsewhere(after failure: RPCFailure) -> Bool {
        failure.isSafeToRetry || (failure.code == .unavailable && method.streaming == .unary)
    }

    func replacingPayload(by payload: ByteBuffer) -> DeclaredCall {
        let request = RPCRequest(
            method: rpc.method,
            payload: payload,
            peer: rpc.peer,
            certificate: rpc.request.certificate,
            address: rpc.request.address
        )
        var call = self
        call.rpc = RPCCall(request: request, deadline: rpc.deadline, sink: rpc.sink, incoming: rpc.incoming)
        return call
    }

    func answering(_ sink: any RPCSink) -> DeclaredCall {
        var call = self
        call.rpc = RPCCall(request: rpc.request, deadline: rpc.deadline, sink: sink, incoming: rpc.incoming)
        return call
    }

    /// Whether the answer of a node would be incomplete if that node had only a view.
    func needsWholeState(on node: NodeID) -> Bool {
        // An agent that gathers reports wants only the receiver's own part.
        if isForwarded, rpc.peer.node != nil, [.status, .jobShow, .jobExplain].contains(method.number) { return false }
        switch method.routing {
        case .local, .leader: return false
        case .fullReplica, .leaderOrLocal: return true
        case .jobsNode: return method.scope != .jobOutput
        case .namedNode:
            return [.nodeShow, .nodeLogs].contains(method.number) && !["", node.rawValue].contains(subject.name)
        }
    }

    /// Whether a worker that is cut off may answer from its view, with a warning.
    ///
    /// A list needs the client's consent, because a program would assume that the missing jobs have ended.
    var allowsPartialAnswer: Bool {
        switch method.number {
        case .status, .clusterVoters, .jobShow, .jobExplain, .jobLogs: true
        case .jobList: (try? rpc.decode(WireJobListRequest.self))?.allowsPartial == true
        default: false
        }
    }

    /// The call in its forwarded form.
    func forwarded(to target: ForwardedCall.Target) -> ForwardedCall {
        ForwardedCall(
            request: rpc.request,
            streaming: method.streaming,
            target: target,
            deadline: rpc.deadline,
            incoming: rpc.incoming
        )
    }
}
