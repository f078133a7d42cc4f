package import JobModel
package import ClusterState
import ControlMessages
package import Methods
package import Replication
package import TLS
package import Transport

/// How the caller of a request was authenticated.
package enum CallAuthentication: Sendable, Equatable {
    /// By mutual TLS with this agent.
    case connection
    /// By the caller's signature on a request that another agent forwarded.
    case signature(RequestStamp, through: NodeID)
    /// By the unsigned assertion of the forwarding agent.
    case assertion(of: NodeID)
    /// By a voter that has already checked and audited the operation as the leader.
    case recorded
}

/// Authenticates forwarded calls, and writes users' operations to the audit log.
package protocol Authenticating: Sendable {
    /// Refuses a request from a user-owned node if that user is no longer allowed to own nodes.
    func admit(owned request: RPCRequest) async throws

    /// Authenticates the caller of a request that `sender` forwarded, or throws `RPCFailure`.
    ///
    /// `isForHolder` means that the request was sent here because it concerns this node or one of its jobs, not because
    /// this node is the leader.
    func caller(
        of request: RPCRequest,
        _ method: MethodDescriptor,
        from sender: PeerIdentity,
        isForHolder: Bool
    ) async throws -> (PeerIdentity, CallAuthentication)

    /// Runs an operation on the leader, so that it is audited and each signature takes effect only once.
    func runAudited(
        _ request: RPCRequest,
        _ method: MethodDescriptor,
        _ evidence: CallAuthentication,
        _ body: @Sendable () async throws -> Void
    ) async throws
}

/// Authenticates the callers of an agent.
package struct Authenticator: Authenticating {
    private let node: NodeID
    private let replica: Replica
    private let signer: any Signer
    private let now: @Sendable () -> Timestamp

    package init(node: NodeID, replica: Replica, signer: any Signer, now: @escaping @Sendable () -> Timestamp) {
        self.node = node
        self.replica = replica
        self.signer = signer
        self.now = now
    }

    private var isOwned: Bool { signer.identity.owner != nil }

    // MARK: Authentication

    package func admit(owned request: RPCRequest) async throws {
        let caller = try request.callingNode()
        let refusal: Refusal? =
            if isOwned {
                caller.owner == node.owner ? nil : Refusal(.conflict, "Node \(node) serves only its owner's nodes.")
            } else {
                await replica.state.refusal(
                    ofOwned: caller,
                    in: request.peer.cluster,
                    issued: request.certificate?.issuedAt ?? .epoch
                )
            }
        if let refusal { throw RPCFailure(.forbidden, refusal.message, isSafeToRetry: true) }
    }

    package func caller(
        of request: RPCRequest,
        _ method: MethodDescriptor,
        from sender: PeerIdentity,
        isForHolder: Bool
    ) async throws -> (PeerIdentity, CallAuthentication) {
        if await replica.isView, await !replica.isVoter(NodeID(rawValue: sender.commonName)),
            let signed = SignedRequest(request)
        {
            await signer.lookUpKey(of: signed.signature)
        }
        let named = request.peer
        let agent = NodeID(rawValue: sender.commonName)
        if named == sender { return (named, .connection) }
        if sender.owner != nil {
            // A user-owned node is never trusted to assert who the caller is, and it must not be able to replay another
            // user's signature.
            guard named.node == nil, named.mayCall(sender) else {
                throw RPCFailure(.forbidden, "node \(agent) may forward only its owner's requests", isSafeToRetry: true)
            }
            do { return (named, .signature(try verifiedStamp(of: request), through: agent)) } catch {
                let message = "node \(agent) forwarded the request of \(named) without a valid signature: \(error.text)"
                throw RPCFailure(.forbidden, message, isSafeToRetry: true)
            }
        }
        if await replica.isVoter(agent) {
            if method.effect == .read { return (named, .assertion(of: agent)) }
            if case .forwarded = method.effect, isForHolder { return (named, .recorded) }
        }
        do {
            return (named, .signature(try verifiedStamp(of: request), through: agent))
        } catch {
            let allowsUnsigned = await !replica.state.access.isEnforced(.unsignedActs)
            // If unsigned requests are allowed, an unverifiable signature is tolerated too, because the forwarding
            // agent could simply have removed it.
            if allowsUnsigned, !error.isFinal { return (named, .assertion(of: agent)) }
            let caller = try await unsignedCaller(named, of: method, from: sender, error)
            return (caller, caller == sender ? .connection : .assertion(of: agent))
        }
    }

    /// The identity under which a read is answered that a non-voter has forwarded without a valid signature.
    private func unsignedCaller(
        _ named: PeerIdentity,
        of method: MethodDescriptor,
        from sender: PeerIdentity,
        _ problem: Unauthenticated
    ) async throws -> PeerIdentity {
        let agent = NodeID(rawValue: sender.commonName)
        let message = "node \(agent) forwarded the request of \(named) without a valid signature: \(problem.text)"
        guard !problem.isFinal, method.effect == .read else { throw RPCFailure(.forbidden, message) }
        let isWorker = await !replica.isFullReplica(agent)
        let state = await replica.state
        let isTrustedWorker = isWorker && state.trustsReads(through: agent)
        let remedy = isWorker ? ". For this node alone, use `\(ClusterState.commandToTrust(agent))`" : ""
        let isForReaders = method.permission == .user(.read) || method.permission == .anyRole
        guard isForReaders, named.right != .call, method.scope != .jobOutput else {
            throw RPCFailure(.forbidden, method.routing == .fullReplica ? message + remedy : message)
        }
        // After this refusal, a standby answers from its own state.
        let viewer: Viewer = isWorker ? .worker(agent) : named.viewer
        if !isTrustedWorker, state.visibility(for: viewer).isRestricted {
            guard isWorker, [.status, .clusterMembers].contains(method.number), let nobody = viewer.user else {
                throw RPCFailure(.forbidden, message + remedy, isSafeToRetry: true)
            }
            return .user(cluster: named.cluster, user: nobody, right: .readOwn)
        }
        // The caller gets no more access than a standby has.
        guard case .user(let cluster, let user, let right) = named else { return sender }
        return .user(cluster: cluster, user: user, right: right.permissions.contains(.viewAll) ? .read : .readOwn)
    }

    /// Why a forwarded request could not be authenticated.
    private struct Unauthenticated: Error {
        /// The reason and the remedy.
        let text: String
        /// Whether the request is refused even where the forwarding agent's assertion would suffice.
        var isFinal = false
    }

    private func verifiedStamp(of request: RPCRequest) throws(Unauthenticated) -> RequestStamp {
        guard let signed = SignedRequest(request) else {
            throw Unauthenticated(
                text:
                    "it is not signed. Upgrade the client, or connect it to the leader, which `godwit status` names; "
                    + "an administrator can allow it with `godwit access relax signed-requests`"
            )
        }
        let signedBy: PeerIdentity
        do { signedBy = try signed.signer(verifiedBy: signer) } catch {
            throw Unauthenticated(
                text:
                    "\(error). Ask another agent, or an administrator for a certificate that all agents trust (`godwit ca issue`)",
                isFinal: (error as? TLSError)?.code == .certificateRevoked
            )
        }
        guard signedBy == request.peer else {
            throw Unauthenticated(
                text: "it was signed by \(signedBy). Ask another agent, and tell an administrator",
                isFinal: true
            )
        }
        let moment = now()
        guard (moment - RequestStamp.tolerance...moment + RequestStamp.tolerance).contains(signed.time) else {
            throw Unauthenticated(
                text: "it was not signed within \(RequestStamp.tolerance.text) of \(moment), the time on node \(node). "
                    + "Correct the clock that is wrong, or ask the leader, which `godwit status` names"
            )
        }
        return RequestStamp(time: signed.time, nonce: signed.nonce)
    }

    // MARK: Audit log

    package func runAudited(
        _ request: RPCRequest,
        _ method: MethodDescriptor,
        _ evidence: CallAuthentication,
        _ body: @Sendable () async throws -> Void
    ) async throws {
        let origin = RequestOrigin(agent: node, address: request.address, isProved: true)
        var userRequest = UserRequest(user: UserID(rawValue: request.peer.commonName), time: now(), origin: origin)
        userRequest.action = Self.action(of: method)
        switch evidence {
        // Mark the signature as used, so that the node to which the request is forwarded cannot replay it.
        case .connection where method.effect != .write:
            userRequest.stamp = SignedRequest(request).map { RequestStamp(time: $0.time, nonce: $0.nonce) }
        case .connection, .recorded: break
        case .signature(let stamp, let agent):
            userRequest.stamp = stamp
            userRequest.origin.agent = agent
        case .assertion(let agent):
            userRequest.origin.agent = agent
            userRequest.origin.isProved = false
        }
        do {
            if case .forwarded(let verb) = method.effect {
                try await auditDelegation(userRequest, to: verb, request, method)
                do { return try await body() } catch var failure as RPCFailure {
                    // The signature is now used, so a retry would be refused as a replay and would hide this failure.
                    failure.isSafeToRetry = false
                    throw failure
                }
            }
            if userRequest.stamp != nil, method.idempotentForm(request) == nil {
                try await replica.requireNotReplayed(userRequest)
            }
            try await AuditedOperation.with(userRequest, body)
        } catch {
            throw RPCFailure(refusing: error) ?? error
        }
    }

    /// The action of a method whose commands do not tell what the user asked for.
    private static func action(of method: MethodDescriptor) -> Activity.Action? {
        switch method.number {
        case .jobRestart: .jobRestart
        case .jobResize: .jobResize
        case .jobExec: .jobExec
        case .portOpen: .jobForward
        default: nil
        }
    }

    private func auditDelegation(
        _ userRequest: UserRequest,
        to verb: String,
        _ request: RPCRequest,
        _ method: MethodDescriptor
    ) async throws {
        _ = try request.decode(WireSignedRequest.self)
        let state = await replica.state
        let name = method.subject(request).name
        let command: AttributedCommand
        if method.scope == .node {
            let named = NodeID(rawValue: name)
            guard named == node || state.node(named) != nil else { throw RPCFailure.noNode(name, state) }
            command = .handedOn(act: userRequest, subject: .node(name: named), what: "Asked to \(verb) node \(named).")
        } else {
            let job = try await Viewer.$present.withValue(request.peer.viewer) {
                try await replica.resolve(name, changedBy: request)
            }
            command = .handedOn(
                act: userRequest,
                subject: AuditSubject(job),
                what: "Asked to \(verb) job '\(job.specification.name)'."
            )
        }
        if let refusal = try await replica.propose(.attributed(command)).refusal { throw refusal }
    }
}

extension PeerIdentity {
    /// The viewer that the `privacy` setting uses to filter results for this identity.
    package var viewer: Viewer {
        if case .user(_, let user, let right) = self {
            return Viewer(user: user, seesAll: right.permissions.contains(.viewAll))
        }
        if let owner { return Viewer(user: owner, seesAll: false) }
        return node == nil ? .anonymous : .agent
    }
}

extension RPCCall {
    /// Whether a job is a call whose input and result the calling user may see without the admin role.
    ///
    /// The role `call` does not act as a function's owner, even if its user is that owner.
    package func isParty(to job: JobRecord) -> Bool {
        // A node may have the same name as a user.
        guard case .user(_, let user, let right) = peer else { return false }
        return job.isCall(visibleTo: user) && (right != .call || job.caller == user)
    }

    /// The caller as a viewer, which for a node depends on whether it is a full replica.
    package var viewer: Viewer { peer.node == nil ? peer.viewer : .present }
}

extension RPCRequest {
    /// The same request of the same user, with another role.
    fileprivate func with(_ right: AccessRole) -> RPCRequest {
        guard case .user(let cluster, let user, _) = peer else { return self }
        let caller = PeerIdentity.user(cluster: cluster, user: user, right: right)
        return RPCRequest(method: method, payload: payload, peer: caller, address: address)
    }

    /// Throws unless the caller owns the job or is an administrator.
    package func requireOwner(of job: JobRecord) throws {
        if case .user(_, let user, let right) = peer, right == .admin || user == job.submitter { return }
        throw RPCFailure(
            .forbidden,
            "job '\(job.specification.name)' belongs to \(job.submitter); ask its owner or an administrator: "
                + "controlling other users' jobs requires the admin role"
        )
    }
}
