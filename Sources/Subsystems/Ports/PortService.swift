import JobModel
import AgentMessages
import ClusterState
import Containers
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
import NIO
import Peers
import Replication
import SwiftProtobuf
import Synchronization
import TLS
import Transport
import Waiting

/// Answers `godwit forward` and `godwit job exec`.
///
/// The leader authorizes and audits a request. The target's node then issues a short-lived access ticket, called a pass
/// (see ``PassTable``), which the client presents with each connection.
final class PortService: Sendable {
    private let node: NodeID
    private let replica: Replica
    private let link: any PeerLink
    private let group: any EventLoopGroup
    private let containers: JobContainers
    private let passes = Mutex(PassTable())

    init(
        node: NodeID,
        replica: Replica,
        link: any PeerLink,
        group: any EventLoopGroup,
        containers: JobContainers
    ) {
        self.node = node
        self.replica = replica
        self.link = link
        self.group = group
        self.containers = containers
    }

    // MARK: On the leader

    func open(_ request: WirePortOpenRequest, _ call: RPCCall) async throws -> WirePortOpenReply {
        let userRequest = try currentUserRequest()
        let state = await replica.state
        let job = request.job.isEmpty ? nil : state.container(of: try await replica.resolve(request.job))
        var passRequest = WirePortPassRequest()
        passRequest.jobID = job?.id.rawValue ?? ""
        passRequest.address = request.address
        passRequest.port = request.port
        _ = try PortTarget(passRequest)
        if let job {
            let auditMessage = "Asked to forward to port \(request.port) of job '\(job.specification.name)'."
            return try await grantAccess(
                passRequest,
                on: hostNode(of: job, call),
                AuditSubject(job),
                auditMessage,
                call
            )
        }
        let from = request.node.isEmpty ? userRequest.origin.agent : NodeID(rawValue: request.node)
        guard from == node || state.node(from) != nil else { throw RPCFailure.noNode(from.rawValue, state) }
        let auditMessage = "Asked to forward to \(request.address):\(request.port) from node \(from)."
        return try await grantAccess(passRequest, on: from, .address(from: from), auditMessage, call)
    }

    func exec(_ request: WireJobExecRequest, _ call: RPCCall) async throws -> WirePortOpenReply {
        let job = try await replica.state.container(of: replica.resolve(request.job.nameOrID, changedBy: call.request))
        let hostNode = try hostNode(of: job, call)
        guard let program = request.isOwn ? "its own program" : request.command.first else {
            throw RPCFailure(.invalid, "name a program")
        }
        guard !job.isPaused else {
            throw RPCFailure(.conflict, "the job is paused; resume it with `godwit job resume \(job.id)`")
        }
        let extra: ExtraContainer?
        do { extra = try job.specification.extraContainer(named: request.container) } catch {
            throw RPCFailure(.invalid, "\(error)")
        }
        // The arguments are left out of the audit log, because they may be secret.
        let place = extra.map { "\($0.title) of " } ?? ""
        let auditMessage = "Asked to run \(program.prefix(100)) in \(place)job '\(job.specification.name)'."
        let passRequest = WirePortPassRequest.with {
            $0.jobID = job.id.rawValue
            $0.command = request.isOwn ? [] : request.command
            $0.isOwn = request.isOwn
            $0.container = extra?.name ?? ""
        }
        return try await grantAccess(passRequest, on: hostNode, AuditSubject(job), auditMessage, call)
    }

    private func currentUserRequest() throws -> UserRequest {
        guard let userRequest = AuditedOperation.currentRequest else {
            throw RPCFailure(.unavailable, "the cluster was just upgraded; try again", isSafeToRetry: true)
        }
        return userRequest
    }

    /// Checks that the caller may enter a job's container, and returns the node that runs it.
    private func hostNode(of job: JobRecord, _ call: RPCCall) throws -> NodeID {
        try call.request.requireOwner(of: job)
        let name = job.specification.name
        guard !job.specification.type.isOwnerOnly || job.submitter.rawValue == call.peer.commonName else {
            throw RPCFailure(
                .forbidden,
                "'\(name)' is a workspace of \(job.submitter), and only its owner can enter it"
            )
        }
        guard !job.specification.scansImage else {
            throw RPCFailure(.forbidden, "'\(name)' scans an image, and nobody may enter it, so that its result holds")
        }
        guard !job.specification.isRemoteCall else {
            throw RPCFailure(.conflict, "call '\(name)' is in AWS, where it cannot be entered; see `godwit job logs`")
        }
        guard !job.specification.isMirrored else {
            let remedy = "try `srun --overlap --jobid \(job.mirror?.id ?? "ID") --pty bash` on the login node"
            throw RPCFailure(.conflict, "job '\(name)' is a mirrored job, and has no container; \(remedy)")
        }
        guard job.service == nil else {
            throw RPCFailure(.conflict, "no instance of service '\(name)' runs; see `godwit service show \(name)`")
        }
        guard job.function == nil else {
            throw RPCFailure(.conflict, "'\(name)' is a function; name one of its running calls, as '\(name)[N]'")
        }
        guard job.state.mayHaveContainer, let hostNode = job.node else {
            throw RPCFailure(.conflict, "job '\(name)' is not running; `godwit job explain \(name)` says why")
        }
        return hostNode
    }

    /// Checks a request, writes it to the audit log, and asks the connecting node to issue a pass.
    private func grantAccess(
        _ request: WirePortPassRequest,
        on from: NodeID,
        _ subject: AuditSubject,
        _ auditMessage: String,
        _ call: RPCCall
    ) async throws -> WirePortOpenReply {
        var passRequest = request
        passRequest.user = call.peer.commonName
        passRequest.isAdmin = call.peer.right == .admin
        let state = await replica.state
        if let denial = try PortTarget(passRequest).denial(from: from, isForAdmin: passRequest.isAdmin, in: state) {
            throw denial
        }
        let entry = AttributedCommand.handedOn(act: try currentUserRequest(), subject: subject, what: auditMessage)
        if let refusal = try await replica.propose(.attributed(entry)).refusal { throw refusal }
        return try await from == node ? issuePass(passRequest) : link.call(.portPass, passRequest, on: from)
    }

    // MARK: On the node that connects

    func handlePassRequest(_ request: WirePortPassRequest, _ call: RPCCall) async throws -> WirePortOpenReply {
        guard await replica.isVoter(try call.request.callingNode()) else {
            throw RPCFailure(
                .forbidden,
                "\(call.peer) is not a voter known to node \(node), and only the leader authorizes passes; use `godwit forward`"
            )
        }
        return try await issuePass(request)
    }

    private func issuePass(_ request: WirePortPassRequest) async throws -> WirePortOpenReply {
        let target = try PortTarget(request)
        // Retry, because this node's replica may lag behind the state in which the leader approved the request.
        try await withRetries(.constant(.milliseconds(20)), within: .seconds(5)) {
            let state = await replica.state
            if let denial = target.denial(from: node, isForAdmin: request.isAdmin, in: state) { throw denial }
        }
        let id = UInt64.random(in: .min ... .max)
        passes.withLock { $0.add(id, to: target, for: request.user, now: .now) }
        return .with {
            $0.node = node.rawValue
            $0.pass = id
            $0.jobID = request.jobID
        }
    }

    func connect(
        _ request: WirePortConnectRequest,
        _ incoming: AsyncThrowingMapSequence<RPCIncoming, WirePortConnectRequest>,
        _ replies: Replies<WirePortConnectReply>
    ) async throws {
        let user = replies.call.peer.commonName
        let target = try passes.withLock {
            try $0.beginConnection(request.number, of: request.pass, for: user, now: .now)
        }
        defer { passes.withLock { $0.endConnection(of: user) } }
        try await authorize(target, replies.call)
        do {
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                tasks.addTask(name: "port.carry") {
                    try await self.relayConnection(to: target, request, incoming, replies)
                }
                tasks.addTask(name: "port.judge") {
                    while true {
                        try await Task.sleep(for: .seconds(1))
                        try await self.authorize(target, replies.call)
                    }
                }
                defer { tasks.cancelAll() }
                try await tasks.next()
            }
        } catch let error where !(error is RPCFailure || error is CancellationError) {
            if case .command = target { throw RPCFailure(.conflict, "the command failed on node \(node): \(error)") }
            throw RPCFailure(.conflict, "the connection from node \(node) to the port failed: \(error)")
        }
    }

    private func authorize(_ target: PortTarget, _ call: RPCCall) async throws {
        let state = await replica.state
        if let job = target.job.flatMap(state.job) { try call.request.requireOwner(of: job) }
        if let job = target.job.flatMap(state.job) { try await replica.requireResidency(of: job, on: node, for: call) }
        if let denial = target.denial(from: node, isForAdmin: call.peer.right == .admin, in: state) {
            throw denial
        }
    }

    private func relayConnection(
        to target: PortTarget,
        _ request: WirePortConnectRequest,
        _ incoming: AsyncThrowingMapSequence<RPCIncoming, WirePortConnectRequest>,
        _ replies: Replies<WirePortConnectReply>
    ) async throws {
        let socket: TunnelledSocket
        switch target {
        case .command(let id, let arguments, let container):
            // No program can start in a container that is still being created or is frozen.
            try await replica.wait(within: .seconds(120), every: .milliseconds(100)) {
                guard let state = $0.job(id)?.state else { return true }
                return !state.mayHaveContainer || state == .running || state == .stopping
            }
            guard let command = try containers.run(arguments, id, container, TerminalSize(request)) else {
                let name = container.map { " '\($0)'" } ?? ""
                throw RPCFailure(.conflict, "the job has no container\(name) at the moment; try again when it runs")
            }
            return try await command.relayStreams(incoming, replies)
        case .job(let id, let port):
            let connected = try await JobPort.connect(to: port, of: containers.processes(id))
            socket = try await ClientBootstrap(group: group)
                .withConnectedSocket(connected, channelInitializer: TunnelledSocket.wrap)
        case .address(let address, let port):
            socket = try await ClientBootstrap(group: group).connectTimeout(.seconds(10))
                .connect(
                    to: SocketAddress(ipAddress: "\(address)", port: Int(port)),
                    channelInitializer: TunnelledSocket.wrap
                )
        }
        // The error is ignored: if the caller has disconnected, the relay below fails too, and closes the socket.
        try? await replies.send(WirePortConnectReply())
        try await socket.relay { bytes in
            var reply = WirePortConnectReply()
            reply.data = bytes ?? Data()
            reply.isLast = bytes == nil
            try await replies.send(reply)
        } receive: {
            for try await piece in incoming { try await socket.write(piece.data) }
            await socket.finish()
        }
    }
}
