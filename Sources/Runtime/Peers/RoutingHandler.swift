import AgentMessages
import ClusterState
package import ClusterModel
import ControlMessages
import Methods
package import NIO
import Replication
import TLS
package import Transport

/// Forwards each call to the agent that can answer it, so that users can connect to any agent.
///
/// Forwarding cannot loop: a forwarded call is never forwarded to a leader again, and a job's node never forwards. The
/// longest path is from the first agent to the leader, and from there to the job's node. A worker has only a view, so
/// it asks a full replica where another agent would answer from its own state.
package struct RoutingHandler: RPCHandler {
    private let node: NodeID
    private let routes: RouteTable
    private let link: any PeerLink
    private let routing: any CallRouting
    private let authenticator: any Authenticating
    private let auditor: (any CallAuditing)?
    private let leaderTimeout: Duration
    private let limiter = RequestLimiter()
    /// The rate limit of each user-owned node, in requests per second.
    private static let ownedNodeRateLimit = 500
    /// Multiplies the leader timeout while a quorum is reachable, because busy voters may need several elections.
    private static let electionFactor = 4

    /// Creates a router that passes the calls for this agent to `routes`.
    ///
    /// `leaderTimeout` is how long a call waits for a leader before it is refused.
    package init(
        node: NodeID,
        routes: RouteTable,
        link: any PeerLink,
        routing: any CallRouting,
        authenticator: any Authenticating,
        auditor: (any CallAuditing)? = nil,
        leaderTimeout: Duration = .seconds(2)
    ) {
        self.auditor = auditor
        self.node = node
        self.routes = routes
        self.authenticator = authenticator
        self.link = link
        self.routing = routing
        self.leaderTimeout = leaderTimeout
    }

    package func answerInline(_ request: RPCRequest) -> ByteBuffer? { routes.answerInline(request) }

    package func mayDeferReply(_ request: RPCRequest) -> Bool { routes.mayDeferReply(request) }

    /// Whether a request, or the forwarded request inside it, streams until its caller disconnects.
    package func isLongRunning(_ request: RPCRequest) -> Bool {
        var request = request
        if request.method == .forward, let forward = try? request.decode(WireForwardRequest.self),
            let method = WireMethod(rawValue: Int(forward.method))
        {
            request = RPCRequest(method: method, payload: ByteBuffer(bytes: forward.payload), peer: request.peer)
        }
        return (try? routes.route(of: request.method))?.method.isLongRunning(request) ?? false
    }

    package func handle(_ call: RPCCall) async throws {
        try routes.readiness?.admit(call.request)
        guard call.peer.owner != nil else { return try await handleAdmitted(call) }
        try await authenticator.admit(owned: call.request)
        try await limiter.run(for: UserID(rawValue: call.peer.commonName), perSecond: Self.ownedNodeRateLimit) {
            try await handleAdmitted(call)
        }
    }

    private func handleAdmitted(_ call: RPCCall) async throws {
        if call.method == .forward { return try await handleForwarded(call) }
        let method = try routes.route(of: call.method).method
        var events: [AuditedEvent] = [.refusal]
        if call.peer.node == nil, await routing.workerView() == nil { events.append(.read) }
        try await audited(events, of: call.request, method) { try await handleDirect(call, method) }
    }

    private func audited(
        _ events: [AuditedEvent],
        of request: RPCRequest,
        _ method: MethodDescriptor,
        _ body: () async throws -> Void
    ) async throws {
        guard let auditor, !events.isEmpty, case .user = request.peer else { return try await body() }
        try await auditor.audit(events, of: request, method, body)
    }

    private func handleDirect(_ call: RPCCall, _ method: MethodDescriptor) async throws {
        // Authorize before routing, so that an unauthorized caller cannot make this agent call another agent.
        if method.permission == .node { _ = try call.request.callingNode() }
        if method.permission == .unenrolled || call.peer.right?.satisfies(.read) != true {
            try routes.admit(call.request, to: method)
        }
        try await route(DeclaredCall(rpc: call, method: method, evidence: .connection), .fromCaller)
    }

    /// How a call reached this agent.
    private enum CallOrigin: Equatable {
        case fromCaller
        case forwarded(ForwardedCall.Target)
    }

    private func route(_ call: DeclaredCall, _ arrival: CallOrigin) async throws {
        guard case .user(_, let user, let right) = call.rpc.peer, right != .admin,
            let rate = await routing.requestRate()
        else { return try await routeAdmitted(call, arrival) }
        try await limiter.run(for: user, perSecond: rate) { try await routeAdmitted(call, arrival) }
    }

    private func routeAdmitted(_ call: DeclaredCall, _ arrival: CallOrigin) async throws {
        guard call.method.effect != .read, call.evidence != .recorded else {
            return try await dispatchWithRedirect(call, arrival)
        }
        try await sendToLeader(call, arrival, fallsBackToLocal: false) { call in
            try routes.admit(call.rpc.request, to: call.method)
            try await authenticator.runAudited(call.rpc.request, call.method, call.evidence) {
                try await dispatch(call, .forwarded(.leader))
            }
        }
    }

    /// Routes a call, and follows at most one data-residency redirect.
    ///
    /// A leader outside a job's allowed sites redirects the call instead of relaying the job's data.
    private func dispatchWithRedirect(_ call: DeclaredCall, _ arrival: CallOrigin) async throws {
        do {
            try await dispatchAndFilter(call, arrival)
        } catch let failure as RPCFailure where failure.reason.code == .dataResidency && arrival == .fromCaller {
            guard let other = failure.reason.node, call.method.streaming != .bidirectional else { throw failure }
            if other == node {
                try await handleLocally(call)
            } else {
                try await sendToJobNode(call, other, fallsBackToLocal: false)
            }
        }
    }

    /// Lets the route filter the reply before the caller gets it.
    private func dispatchAndFilter(_ call: DeclaredCall, _ arrival: CallOrigin) async throws {
        guard let review = try routes.route(of: call.rpc.method).redactReply else {
            return try await dispatch(call, arrival)
        }
        let buffer = BufferedReply()
        try await dispatch(call.answering(buffer), arrival)
        if let bytes = buffer.bytes { call.rpc.sink.reply(try await review(bytes, call.rpc.request)) }
    }

    private func dispatch(_ call: DeclaredCall, _ arrival: CallOrigin) async throws {
        if arrival == .forwarded(.holder) { return try await handleLocally(call) }
        switch call.method.routing {
        case .local, .fullReplica: try await handleLocally(call)
        case .leader: try await sendToLeader(call, arrival, fallsBackToLocal: false)
        case .leaderOrLocal: try await sendToLeader(call, arrival, fallsBackToLocal: true)
        case .namedNode(let fallsBackToLocal):
            let name = call.subject.name
            // An unknown node name is handled locally, so that the handler can report the error.
            let targetNode = NodeID(rawValue: name)
            if !name.isEmpty, targetNode != node, await routes.directory.knows(targetNode, over: link) {
                try await sendToJobNode(call, targetNode, fallsBackToLocal: fallsBackToLocal)
            } else {
                try await handleLocally(call)
            }
        case .jobsNode(let fallsBackToLocal):
            let reference = call.subject.name
            switch reference.isEmpty ? .nobody : await routing.holder(ofJob: reference, for: call.rpc.peer.viewer) {
            case .here: try await handleLocally(call)
            case .at(let holder): try await sendToJobNode(call, holder, fallsBackToLocal: fallsBackToLocal)
            case .onWorker(node) where call.method.scope == .jobOutput: try await handleLocally(call)
            case .onWorker(let holder) where call.method.scope == .jobOutput:
                try await sendToJobNode(call, holder, fallsBackToLocal: fallsBackToLocal)
            case .nobody, .unknown, .onWorker:
                // Ask the leader, which may know a job that has not been replicated here yet. A call that was already
                // forwarded to the leader is answered there.
                if arrival == .fromCaller {
                    try await sendToLeader(call, arrival, fallsBackToLocal: true)
                } else {
                    try await handleLocally(call)
                }
            }
        }
    }

    /// Answers from this agent's state, or has a full replica answer if a view is not enough.
    ///
    /// `isLastResort` says that the call is here only because the right agent did not answer.
    private func handleLocally(_ call: DeclaredCall, isLastResort: Bool = false) async throws {
        if call.method.isNew { try await routing.requireNewestFormat() }
        // The agents' most frequent calls need none of the following.
        if call.method.scope == .wrappedContent { return try await routes.handle(call.rpc) }
        guard let view = await routing.workerView() else {
            guard call.method.streaming == .serverStream, call.needsWholeState(on: node) else {
                return try await answer(call)
            }
            // A standby can become a worker during a stream.
            let sink = CheckedSink(call.rpc.sink) { try await routing.workerView()?.requireWholeState() }
            return try await answer(call.answering(sink))
        }
        let replicas = FullReplicas(replica: view, directory: routes.directory, link: link)
        guard isLastResort || call.needsWholeState(on: node) else { return try await answer(call, with: replicas) }
        if call.isForwarded { try await view.requireWholeState() }
        if let other = await replicas.reachable() {
            do {
                return try await link.forward(call.forwarded(to: .holder), to: other, answering: call.rpc.sink)
            } catch let failure as RPCFailure where failure.code == .unavailable {
                guard call.allowsPartialAnswer, call.mayBeAnsweredElsewhere(after: failure) else { throw failure }
            }
        }
        guard call.allowsPartialAnswer else { throw FullReplicas.unreachable }
        do {
            try await answer(
                call.answering(StaleReplySink(call.rpc.sink, leaderlessFor: .zero, isPartial: true)),
                with: replicas
            )
        } catch let failure as RPCFailure where failure.code == .notFound {
            throw FullReplicas.unreachable
        }
    }

    /// Runs the handler on a worker.
    private func answer(_ call: DeclaredCall, with replicas: FullReplicas) async throws {
        if call.method.scope == .assignedJob || call.method.scope == .encryptedCheckpoint {
            try await replicas.requireRegisteredSite(of: call.rpc.request, on: node)
        }
        try await audited(call.isForwarded ? [] : [.read], of: call.rpc.request, call.method) {
            try await FullReplicas.$current.withValue(replicas) { try await answer(call) }
        }
    }

    private func answer(_ call: DeclaredCall) async throws {
        let rpc = call.rpc
        if case .node(_, _, let caller, _) = rpc.peer, call.method.permission != .node,
            await !routing.isFullReplica(caller)
        {
            return try await routes.handle(rpc, for: routing.viewer(ofWorker: caller))
        }
        guard call.method.effect == .read, rpc.peer.node == nil, let time = await routing.leaderlessTime() else {
            return try await routes.handle(rpc)
        }
        try await routes.handle(call.answering(StaleReplySink(rpc.sink, leaderlessFor: time)).rpc)
    }

    private func sendToJobNode(_ call: DeclaredCall, _ holder: NodeID, fallsBackToLocal: Bool) async throws {
        // Answer locally during a partition. Forwarding would hang just when the user is investigating the outage.
        if fallsBackToLocal, call.method.scope != .jobOutput, await routing.isPartitioned(holder) {
            return try await handleLocally(call)
        }
        do {
            try await link.forward(call.forwarded(to: .holder), to: holder, answering: call.rpc.sink)
        } catch let failure as RPCFailure where fallsBackToLocal && call.mayBeAnsweredElsewhere(after: failure) {
            // Try the leader. Nodes that ran the job earlier release its output only to a Raft voter, and this node may
            // not be a voter.
            if call.method.scope == .jobOutput, case .at(let leader) = await routing.leader(), leader != holder {
                return try await sendToJobNode(call, leader, fallsBackToLocal: true)
            }
            try await handleLocally(call, isLastResort: true)
        }
    }

    /// Sends a call to the leader; `asLeader` replaces the plain handler if this agent leads.
    private func sendToLeader(
        _ call: DeclaredCall,
        _ arrival: CallOrigin,
        fallsBackToLocal: Bool,
        asLeader: ((DeclaredCall) async throws -> Void)? = nil
    ) async throws {
        // The timeout starts at the first refusal. Otherwise a slow call to the old leader would use up the time that
        // is meant for waiting for an election.
        var firstRefusal: ContinuousClock.Instant?
        var timeout = leaderTimeout
        // The failure of an attempt that may have been carried out.
        var ambiguousFailure: RPCFailure?
        // Every attempt sends the same request, so that a submission is deduplicated.
        lazy var idempotentRequest = call.method.idempotentForm(call.rpc.request)
        while true {
            let refusal: RPCFailure
            switch await routing.leader() {
            case .here where fallsBackToLocal:
                // A deposed leader must not serve stale reads.
                if await routing.isUpToDate() { return try await handleLocally(call) }
                refusal = RPCFailure(
                    .unavailable,
                    "node \(node) cannot confirm that it is the leader; try again",
                    isSafeToRetry: true
                )
                if arrival != .fromCaller { throw refusal }
                if case .at = await routing.leader() { continue }
            case .here:
                // An earlier leader may have executed the call, so a retry must carry the same idempotency key.
                let call =
                    firstRefusal == nil
                    ? call : call.replacingPayload(by: (idempotentRequest ?? call.rpc.request).payload)
                guard let asLeader else { return try await handleLocally(call) }
                return try await asLeader(call)
            case .at(let leader) where arrival == .fromCaller:
                do {
                    return try await forwardToLeader(call, idempotentRequest, to: leader)
                } catch let failure as RPCFailure
                    where failure.isSafeToRetry || fallsBackToLocal && call.mayBeAnsweredElsewhere(after: failure)
                {
                    refusal = failure
                } catch let failure as RPCFailure where failure.code == .unavailable {
                    // The leader may have died during the call. Retry only once, since `unavailable` may also be its
                    // actual reply.
                    guard idempotentRequest != nil, ambiguousFailure == nil else { throw failure }
                    ambiguousFailure = failure
                    refusal = failure
                }
            case .at(let leader):
                throw RPCFailure(
                    .unavailable,
                    "node \(node) does not lead any more, node \(leader) does; try again",
                    isSafeToRetry: true
                )
            case .unknown(let answering, let voters):
                timeout = leaderTimeout * (answering > voters / 2 ? Self.electionFactor : 1)
                refusal = RPCFailure(
                    .unavailable,
                    "node \(node) knows no leader at the moment (\(answering) of \(voters) voters answer); "
                        + (answering > voters / 2
                            ? "try again"
                            : "ask an agent that reaches a quorum, or see what `godwit status` says of this one"),
                    isSafeToRetry: true
                )
                if arrival != .fromCaller { throw refusal }
            }
            if fallsBackToLocal { return try await handleLocally(call, isLastResort: true) }
            if let firstRefusal, ContinuousClock.now >= firstRefusal + timeout { throw ambiguousFailure ?? refusal }
            firstRefusal = firstRefusal ?? ContinuousClock.now
            // An election takes tens of milliseconds, and this is the only place that waits for one.
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    /// Forwards a call to the leader, and abandons an idempotent call when the leader changes.
    ///
    /// Otherwise a hung or partitioned leader would hold its callers until the connection times out. It may still
    /// execute the call later, which is why the call must be idempotent.
    private func forwardToLeader(_ call: DeclaredCall, _ idempotentRequest: RPCRequest?, to leader: NodeID) async throws
    {
        guard let idempotentRequest else {
            return try await link.forward(call.forwarded(to: .leader), to: leader, answering: call.rpc.sink)
        }
        let forwarded = ForwardedCall(
            request: idempotentRequest,
            streaming: .unary,
            target: .leader,
            deadline: call.rpc.deadline
        )
        let buffer = BufferedReply()
        do {
            try await withThrowingTaskGroup { group in
                group.addTask(name: "call.forward") {
                    try await link.forward(forwarded, to: leader, answering: buffer)
                }
                group.addTask(name: "call.watch") {
                    var pause: Duration = .milliseconds(100)
                    repeat {
                        try await Task.sleep(for: pause)
                        pause = .milliseconds(50)
                    } while await routing.leader() == .at(leader)
                    throw RPCFailure(
                        .unavailable,
                        "node \(leader) does not lead any more; try again",
                        isSafeToRetry: true
                    )
                }
                defer { group.cancelAll() }
                try await group.next()
            }
        } catch {
            // The reply may have arrived while the call was being abandoned.
            guard let bytes = buffer.bytes else { throw error }
            return call.rpc.sink.reply(bytes)
        }
        if let bytes = buffer.bytes { call.rpc.sink.reply(bytes) }
    }

    private func handleForwarded(_ call: RPCCall) async throws {
        let sender = try call.request.callingNode()
        let forward = try call.decode(WireForwardRequest.self)
        let number = WireMethod(rawValue: Int(forward.method)) ?? .unspecified
        guard let method = number == .forward ? Method.forward.descriptor : try? routes.route(of: number).method else {
            throw RPCFailure(
                .unimplemented,
                "node \(node) does not know method \(forward.method), which node \(sender) forwarded: upgrade node \(node)",
                isSafeToRetry: true
            )
        }
        guard method.permission != .node || method.routing != .local else {
            throw RPCFailure(.invalid, "node \(sender) forwarded method \(forward.method), which cannot be forwarded")
        }
        let identity: PeerIdentity
        do {
            identity = try PeerIdentity(uri: forward.identity, organizationalUnit: forward.organizationalUnit)
        } catch {
            throw RPCFailure(.invalid, "node \(sender) forwarded a call whose caller cannot be identified: \(error)")
        }
        guard identity.cluster == call.peer.cluster else {
            throw RPCFailure(
                .forbidden,
                "node \(sender) forwarded a call of \(identity) of cluster \(identity.cluster)"
            )
        }
        let payload = ByteBuffer(bytes: forward.payload)
        let (caller, evidence) = try await authenticator.caller(
            of: RPCRequest(method: number, payload: payload, peer: identity),
            method,
            from: call.peer,
            isForHolder: forward.target == .holder
        )
        let address = (try? SocketAddress(ipAddress: forward.address, port: 0))?.ipAddress ?? ""
        let request = RPCRequest(method: number, payload: payload, peer: caller, address: address)
        let path: [NodeID] = forward.via.map(NodeID.init(rawValue:)) + [sender]
        let inner = RPCCall(request: request, deadline: call.deadline, sink: call.sink, incoming: call.incoming)
        let declared = DeclaredCall(rpc: inner, method: method, evidence: evidence, isForwarded: true)
        let arrival = CallOrigin.forwarded(forward.target == .holder ? .holder : .leader)
        // A user-owned node writes no audit entries, and a worker cannot tell whose job a call reads.
        var events: [AuditedEvent] = call.peer.owner == nil ? [] : [.refusal, .read]
        if events.isEmpty, await !routing.isFullReplica(sender) { events = [.read] }
        try await CallPath.$nodes.withValue(path) {
            try await audited(events, of: request, method) { try await route(declared, arrival) }
        }
    }
}
