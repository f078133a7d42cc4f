import ClusterModel
import ClusterState
import ControlMessages
import FoundationEssentials
import Methods
import NIO
import Peers
import Replication
import SwiftProtobuf
import Synchronization
import TLS
import Transport

/// Answers `godwit forward`.
final class PortService: Sendable {
    private let node: NodeID
    private let replica: Replica
    private let link: any PeerLink
    private let group: any EventLoopGroup
    private let processes: @Sendable (JobID) -> [Int32]
    private let passes = Mutex(PassTable())

    init(
        node: NodeID,
        replica: Replica,
        link: any PeerLink,
        group: any EventLoopGroup,
        processes: @escaping @Sendable (JobID) -> [Int32]
    ) {
        (self.node, self.replica, self.link, self.group, self.processes) = (node, replica, link, group, processes)
    }

    // MARK: On the leader

    func open(_ request: WirePortOpenRequest, _ call: RPCCall) async throws -> WirePortOpenReply {
        guard let act = RunningAct.present else {
            throw RPCFailure(.unavailable, "the cluster was just upgraded; try again", wasNotBegun: true)
        }
        let state = await replica.state
        let job = request.job.isEmpty ? nil : try state.resolve(request.job)
        var wanted = WirePortPassRequest()
        (wanted.user, wanted.isAdmin) = (call.peer.commonName, call.peer.right == .admin)
        (wanted.jobID, wanted.address, wanted.port) = (job?.id.rawValue ?? "", request.address, request.port)
        let target = try PortTarget(job: wanted.jobID, address: wanted.address, port: wanted.port)
        let from: NodeID
        let what: String
        if let job {
            try call.request.requireOwner(of: job)
            let name = job.specification.name
            guard job.state.mayHaveContainer, let holder = job.node else {
                throw RPCFailure(.conflict, "job '\(name)' does not run; `godwit job explain \(name)` says why")
            }
            (from, what) = (holder, "port \(request.port) of job '\(name)'")
        } else {
            from = request.node.isEmpty ? act.origin.agent : NodeID(rawValue: request.node)
            guard from == node || state.node(from) != nil else { throw RPCFailure.noNode(from.rawValue, state) }
            what = "\(request.address):\(request.port) from node \(from)"
        }
        if let objection = target.objection(from: from, isForAdmin: wanted.isAdmin, in: state) { throw objection }
        let subject = job.map { ActSubject($0) } ?? .address(from: from)
        let entry = AttributedCommand.handedOn(act: act, subject: subject, what: "Asked to forward to \(what).")
        if let refusal = try await replica.propose(.attributed(entry)).refusal { throw refusal }
        return try await from == node ? give(wanted) : link.call(.portPass, wanted, on: from)
    }

    // MARK: On the node that connects

    func pass(_ request: WirePortPassRequest, _ call: RPCCall) async throws -> WirePortOpenReply {
        guard await replica.votes(try call.request.callingNode()) else {
            throw RPCFailure(
                .forbidden,
                "\(call.peer) has no vote that node \(node) knows of, and only the leader allows passes; use `godwit forward`"
            )
        }
        return try await give(request)
    }

    private func give(_ request: WirePortPassRequest) async throws -> WirePortOpenReply {
        let target = try PortTarget(job: request.jobID, address: request.address, port: request.port)
        // This node may not have applied yet what the leader has judged by.
        let end = ContinuousClock.now + .seconds(5)
        while let objection = target.objection(from: node, isForAdmin: request.isAdmin, in: await replica.state) {
            guard .now < end else { throw objection }
            try await Task.sleep(for: .milliseconds(20))
        }
        let id = UInt64.random(in: .min ... .max)
        passes.withLock { $0.add(id, to: target, for: request.user, now: .now) }
        return .with { ($0.node, $0.pass, $0.jobID) = (node.rawValue, id, request.jobID) }
    }

    func connect(
        _ request: WirePortConnectRequest,
        _ further: AsyncThrowingMapSequence<RPCIncoming, WirePortConnectRequest>,
        _ replies: Replies<WirePortConnectReply>
    ) async throws {
        let user = replies.call.peer.commonName
        let target = try passes.withLock {
            try $0.beginConnection(request.number, of: request.pass, for: user, now: .now)
        }
        defer { passes.withLock { $0.endConnection(of: user) } }
        try await judge(target, replies.call)
        do {
            let socket = try await dial(target)
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                tasks.addTask(name: "port.carry") {
                    // When the caller is gone, carrying finds that out too, and closes the socket.
                    try? await replies.send(WirePortConnectReply())
                    try await socket.carry { bytes in
                        try await replies.send(.with { ($0.data, $0.isLast) = (bytes ?? Data(), bytes == nil) })
                    } receive: {
                        for try await piece in further { try await socket.write(piece.data) }
                        await socket.finish()
                    }
                }
                tasks.addTask(name: "port.judge") {
                    while true {
                        try await Task.sleep(for: .seconds(1))
                        try await self.judge(target, replies.call)
                    }
                }
                defer { tasks.cancelAll() }
                try await tasks.next()
            }
        } catch let error where !(error is RPCFailure || error is CancellationError) {
            throw RPCFailure(.conflict, "the connection from node \(node) to the port failed: \(error)")
        }
    }

    private func judge(_ target: PortTarget, _ call: RPCCall) async throws {
        let state = await replica.state
        if case .job(let id, _) = target, let job = state.job(id) { try call.request.requireOwner(of: job) }
        if let objection = target.objection(from: node, isForAdmin: call.peer.right == .admin, in: state) {
            throw objection
        }
    }

    private func dial(_ target: PortTarget) async throws -> CarriedSocket {
        switch target {
        case .job(let id, let port):
            let socket = try await JobPort.connect(to: port, of: processes(id))
            return try await ClientBootstrap(group: group).withConnectedSocket(
                socket,
                channelInitializer: CarriedSocket.wrap
            )
        case .address(let address, let port):
            return try await ClientBootstrap(group: group).connectTimeout(.seconds(10))
                .connect(
                    to: SocketAddress(ipAddress: "\(address)", port: Int(port)),
                    channelInitializer: CarriedSocket.wrap
                )
        }
    }
}
