package import SubsystemCore
package import ClusterModel
package import ControlMessages
package import Methods
package import NIO
import Raft
import SwiftProtobuf
import Synchronization
import TLS
package import Transport

/// Asks other agents what only they know, so that a user gets the whole answer from whichever agent was asked.
///
/// A question goes out in this node's name. By that the other agent knows that it is asked for itself, and asks nobody
/// in turn. Each question ends after `timeout`, and one answer to a user asks `limit` agents at most.
package final class OtherNodes: Sendable {
    /// The most agents that are asked for one answer: a connection to each costs both sides a handshake.
    package static let limit = 128
    /// How long a node's report is used again: however many people watch, it is asked twice a second.
    private static let freshness: Duration = .milliseconds(500)
    /// How long a node that did not report is not asked again: else each list would wait for it.
    private static let pause: Duration = .seconds(2)

    /// How a node answered when it was asked how it is.
    package struct Word: Sendable {
        /// Why it does not answer; nil when it does.
        package var silence: RPCFailure?
        /// What it says of itself; nil when it does not answer, or is only just starting.
        package var status: WireStatusReply?
        /// Why it says nothing of itself.
        package var reserve: RPCFailure?
        /// Whether it answers but is in no Raft group, as after the loss of its state.
        package var isOutsideGroup = false
    }

    private let link: any PeerLink
    private let asker: PeerIdentity
    private let timeout: Duration
    private let seen = Mutex<[NodeID: (at: ContinuousClock.Instant, report: WireNodeShowReply?)]>([:])

    /// Asks through `link`, in the name of a node; an agent that takes longer than `timeout` does not answer.
    package init(_ node: OwnNode, link: any PeerLink, timeout: Duration) {
        self.link = link
        self.timeout = timeout
        asker = .node(cluster: node.cluster, site: node.site, node: node.node, role: node.role)
    }

    /// Asks a node a question that has one answer.
    package func ask<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ question: Request,
        of node: NodeID
    ) async throws -> Reply {
        let held = HeldReply()
        try await listen(method, question, to: node, until: .now + timeout, held)
        guard let bytes = held.bytes else {
            throw RPCFailure(.internal, "node \(node) ended the call without an answer")
        }
        return try method.reply(bytes)
    }

    /// Passes every message of a node's answer on, for as long as there are any.
    package func listen<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ question: Request,
        to node: NodeID,
        until deadline: ContinuousClock.Instant?,
        _ sink: any RPCSink
    ) async throws {
        let request = RPCRequest(method: method.facts.number, payload: ByteBuffer(message: question), peer: asker)
        try await link.forward(
            ForwardedCall(request: request, flow: method.facts.flow, target: .holder, deadline: deadline),
            to: node,
            answering: sink
        )
    }

    /// Asks several nodes at once; those that do not answer are left out, and so are those beyond `limit`.
    package func gather<Answer: Sendable>(
        _ nodes: [NodeID],
        _ ask: @escaping @Sendable (NodeID) async throws -> Answer
    ) async -> [NodeID: Answer] {
        await withTaskGroup(of: (NodeID, Answer?).self) { group in
            for node in nodes.prefix(Self.limit) {
                group.addTask(name: "node.ask") { (node, try? await ask(node)) }
            }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }

    /// Those of some nodes that do not answer, with the reason of each.
    package func silent(among nodes: [NodeID]) async -> [NodeID: RPCFailure] {
        await gather(nodes) { [self] node in await silence(of: node) }.compactMapValues(\.self)
    }

    /// Why a node does not answer; nil when it does, at once even where its agent is busy or only just starting.
    private func silence(of node: NodeID) async -> RPCFailure? {
        let pong = await result { try await link.ping(node, timeout: timeout) }
        return if case .failure(let failure) = pong { failure } else { nil }
    }

    /// How nodes are: whether each answers, and what is wrong there.
    package func words(of nodes: [NodeID]) async -> [NodeID: Word] {
        await gather(nodes) { [self] node in
            async let pong = result { try await self.link.ping(node, timeout: self.timeout) }
            let status = await result {
                try await self.ask(.status, WireStatusRequest(), of: node)
            }
            var word = Word()
            switch await pong {
            case .success(let reply): word.isOutsideGroup = reply.member == nil
            case .failure(let failure): word.silence = failure
            }
            switch status {
            case .success(let reply): word.status = reply
            case .failure(let failure): word.reserve = failure
            }
            return word
        }
    }

    private func result<Value: Sendable>(
        of ask: @Sendable () async throws -> Value
    ) async -> Result<Value, RPCFailure> {
        do { return .success(try await ask()) } catch {
            return .failure(error as? RPCFailure ?? RPCFailure(.unavailable, "\(error)"))
        }
    }

    /// What nodes report of themselves and of the jobs that they have, and perhaps others do; nothing of one that does
    /// not answer.
    package func reports(of nodes: [NodeID]) async -> [NodeID: WireNodeShowReply] {
        let now = ContinuousClock.now
        let fresh = seen.withLock { seen in
            seen = seen.filter {
                $0.value.at.duration(to: now) < ($0.value.report == nil ? Self.pause : Self.freshness)
            }
            return seen.mapValues(\.report)
        }
        let asked = Array(nodes.filter { fresh[$0] == nil }.prefix(Self.limit))
        let told = await gather(asked) { [self] node in
            try await ask(.nodeShow, .with { $0.node = node.rawValue }, of: node)
        }
        seen.withLock { seen in
            for node in asked { seen[node] = (.now, told[node]) }
        }
        return told.merging(fresh.compactMapValues(\.self)) { new, _ in new }
    }
}

/// Keeps the answer of a call until it is known what becomes of it.
package final class HeldReply: RPCSink {
    private let reply = Mutex<ByteBuffer?>(nil)

    package init() {}

    /// Nil until the reply has come.
    package var bytes: ByteBuffer? { reply.withLock { $0 } }
    package func reply(_ bytes: ByteBuffer) { reply.withLock { $0 = bytes } }
    package func send(_ bytes: ByteBuffer) async throws { reply(bytes) }
}
