import AgentConfiguration
import AgentMessages
import JobModel
import ControlMessages
import Foundation
import Methods
import NIO
import Raft
import SwiftProtobuf
import Synchronization
import TLS
import Transport

@testable import Peers

/// Agents that talk to each other without sockets: the twin of `PeerConnections`.
///
/// It checks who speaks and passes calls on as the real one does, because the same `RouteTable` and `RoutingHandler`
/// answer. Raft messages arrive at once and in order unless the way is cut; cut ways lose them and refuse calls as not
/// begun.
final class PeersInMemoryNetwork: Sendable {
    private struct Agent {
        let identity: PeerIdentity
        let member: RaftMemberID
        let handler: any RPCHandler
    }
    private struct Way: Hashable {
        let from: NodeID
        let to: NodeID
    }
    private struct State {
        var agents: [NodeID: Agent] = [:]
        var cut: Set<Way> = []
        var withoutCopies: Set<NodeID> = []
    }
    private let state = Mutex(State())
    private static let cluster = ClusterID(rawValue: "flock")

    /// Makes the link of a new agent; it answers others once `attach` has told what answers.
    func link(of node: NodeID, member: RaftMemberID, directory: PeerDirectory) -> any PeerLink {
        Link(node: node, member: member, directory: directory, network: self)
    }

    /// Says what answers calls to a node, usually its `RoutingHandler`; replaces what answered before.
    func attach(_ handler: any RPCHandler, as node: NodeID, member: RaftMemberID) {
        state.withLock { $0.agents[node] = Agent(identity: Self.identity(node), member: member, handler: handler) }
    }

    /// Takes an agent off the network.
    func detach(_ node: NodeID) { state.withLock { $0.agents[node] = nil } }

    /// Cuts the way from one node to another, or mends it; the way back is another.
    func cut(from: NodeID, to: NodeID, _ isCut: Bool = true) {
        state.withLock { state in
            if isCut { state.cut.insert(Way(from: from, to: to)) } else { state.cut.remove(Way(from: from, to: to)) }
        }
    }

    /// Lets no copy come to a node, and all else: as a way does that loses what is large.
    func cutCopies(to node: NodeID, _ isCut: Bool = true) {
        state.withLock { state in
            if isCut { state.withoutCopies.insert(node) } else { state.withoutCopies.remove(node) }
        }
    }

    /// That of a node with a name such as `a-at-west`; all others are at the coast.
    static func site(of node: NodeID) -> SiteID {
        SiteID(rawValue: String(node.rawValue.split(separator: "-at-").dropFirst().first ?? "coast"))
    }

    /// A node with a name such as `bo--x` is owned.
    static func identity(_ node: NodeID) -> PeerIdentity {
        if node.owner != nil { return .owned(cluster: cluster, site: site(of: node), node: node) }
        return .node(cluster: cluster, site: site(of: node), node: node, role: .worker)
    }

    private func handler(of node: NodeID, for caller: NodeID) -> (any RPCHandler)? {
        state.withLock { state in
            // An answer needs the way back as well.
            guard !state.cut.contains(Way(from: caller, to: node)), !state.cut.contains(Way(from: node, to: caller))
            else { return nil }
            return state.agents[node]?.handler
        }
    }

    private func handlerOneWay(of node: NodeID, for caller: NodeID) -> (any RPCHandler)? {
        state.withLock { $0.cut.contains(Way(from: caller, to: node)) ? nil : $0.agents[node]?.handler }
    }

    private struct Link: PeerLink {
        let node: NodeID
        let member: RaftMemberID
        let directory: PeerDirectory
        let network: PeersInMemoryNetwork

        func send(_ messages: [[UInt8]], to member: RaftMemberID) {
            guard let node = directory.node(of: member), let handler = network.handlerOneWay(of: node, for: self.node)
            else { return }
            let delivery = WireRaftDelivery.with { delivery in
                delivery.messages = messages.map { .init($0) }
                delivery.fromMember = self.member.rawValue
                delivery.lineage = directory.lineage ?? 0
            }
            guard let bytes: [UInt8] = try? delivery.serializedBytes() else { return }
            _ = handler.answerInline(request(.raft, ByteBuffer(bytes: bytes)))
        }

        var lineage: UInt64 { directory.lineage ?? 0 }

        func prepare(_ member: RaftMemberID) {}
        func noteContact(from node: NodeID) {}
        func forget(_ node: NodeID) async {}

        private func request(_ method: WireMethod, _ payload: ByteBuffer) -> RPCRequest {
            RPCRequest(method: method, payload: payload, peer: PeersInMemoryNetwork.identity(node))
        }

        /// Has the other agent handle a call.
        ///
        /// As over a connection, who asks goes on when its time is over or when it is cancelled; the handler is
        /// cancelled then.
        private func perform(
            _ request: RPCRequest,
            _ node: NodeID,
            deadline: ContinuousClock.Instant?,
            _ sink: any RPCSink,
            _ further: RPCIncoming = RPCIncoming()
        ) async throws {
            guard let handler = network.handler(of: node, for: self.node) else {
                throw RPCFailure(.unavailable, "node \(node) cannot be reached: the way is cut", isSafeToRetry: true)
            }
            if let answer = handler.answerInline(request) { return sink.reply(answer) }
            let reader = Reader(sink)
            let call = RPCCall(request: request, deadline: deadline, sink: reader, incoming: further)
            let (ends, end) = AsyncStream<RPCFailure?>.makeStream(bufferingPolicy: .bufferingOldest(1))
            let handling = Task(name: "call.handle") {
                do {
                    try await handler.handle(call)
                    end.yield(nil)
                } catch {
                    end.yield(error as? RPCFailure ?? RPCFailure(.internal, "\(error)"))
                }
            }
            let timing = deadline.map { deadline in
                Task(name: "call.time") {
                    try? await Task.sleep(until: deadline, clock: .continuous)  // polls: the time limit of the call
                    end.yield(RPCFailure(.deadlineExceeded, "node \(node) has not answered in time"))
                }
            }
            defer {
                handling.cancel()
                timing?.cancel()
                reader.leave()
            }
            for await failure in ends {
                if let failure { throw failure }
                return
            }
            throw RPCFailure(.cancelled, "the call was cancelled")
        }

        func call(
            _ method: MethodDescriptor,
            payload: ByteBuffer,
            on node: NodeID,
            until deadline: ContinuousClock.Instant?
        ) async throws -> ByteBuffer {
            let answer = OneAnswer()
            try await perform(request(method.number, payload), node, deadline: deadline, answer)
            guard let bytes = answer.bytes else {
                throw RPCFailure(.internal, "node \(node) ended the call without an answer")
            }
            return bytes
        }

        /// The host of the address is the node's name.
        func call(
            _ method: MethodDescriptor,
            payload: ByteBuffer,
            at address: PeerAddress,
            until deadline: ContinuousClock.Instant
        ) async throws -> ByteBuffer {
            let signer = PlainSigner(identity: PeersInMemoryNetwork.identity(node))
            let signed = try SignedRequest.sign(payload, of: method.number, by: signer)
            return try await call(method, payload: signed, on: NodeID(rawValue: address.host), until: deadline)
        }

        func exchange(
            _ method: MethodDescriptor,
            payload: ByteBuffer,
            then further: RPCIncoming,
            with node: NodeID,
            until deadline: ContinuousClock.Instant?,
            answering sink: any RPCSink
        ) async throws {
            try await perform(request(method.number, payload), node, deadline: deadline, sink, further)
        }

        func stream(
            _ method: MethodDescriptor,
            payload: ByteBuffer,
            from node: NodeID,
            connectingWithin connectTimeout: Duration?,
            until deadline: ContinuousClock.Instant?,
            receive: @escaping @Sendable (ByteBuffer) async throws -> Void
        ) async throws {
            let pieces = Pieces { bytes in
                // The line may be cut between two pieces.
                let isLost = method.lane == .copies && network.state.withLock { $0.withoutCopies.contains(self.node) }
                guard network.handler(of: node, for: self.node) != nil, !isLost else {
                    throw RPCFailure(.unavailable, "node \(node) cannot be reached: the way is cut")
                }
                try await receive(bytes)
            }
            do { try await perform(request(method.number, payload), node, deadline: deadline, pieces) } catch {
                // What went wrong here is not what the other agent says of it.
                throw pieces.failure ?? error
            }
        }
    }

    /// Passes answers on to who asked, as long as somebody waits for them.
    private final class Reader: RPCSink {
        private let sink: Mutex<(any RPCSink)?>

        init(_ sink: any RPCSink) { self.sink = Mutex(sink) }
        func reply(_ bytes: ByteBuffer) { sink.withLock { $0?.reply(bytes) } }
        func send(_ bytes: ByteBuffer) async throws {
            guard let sink = sink.withLock({ $0 }) else { throw CancellationError() }
            try await sink.send(bytes)
        }
        func leave() { sink.withLock { $0 = nil } }
    }

    /// Hands on the messages of a stream, and keeps what their receiver throws.
    private final class Pieces: RPCSink {
        private let receive: @Sendable (ByteBuffer) async throws -> Void
        private let state = Mutex<(any Error)?>(nil)
        var failure: (any Error)? { state.withLock { $0 } }
        init(_ receive: @escaping @Sendable (ByteBuffer) async throws -> Void) { self.receive = receive }
        func reply(_ bytes: ByteBuffer) {}
        func send(_ bytes: ByteBuffer) async throws {
            do { try await receive(bytes) } catch {
                state.withLock { $0 = error }
                throw error
            }
        }
    }
}
