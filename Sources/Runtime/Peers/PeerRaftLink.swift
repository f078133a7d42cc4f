package import ClusterModel
package import Raft
package import Replication
import Synchronization
import Transport

/// Carries a replica's Raft messages and proposals over the connections between agents.
package struct PeerRaftLink: RaftLink {
    let peers: any PeerLink
    /// Looks up the node of a Raft member.
    let node: @Sendable (RaftMemberID) -> NodeID?
    /// How long the leader may take to append proposals; it replies before they are replicated.
    let timeout: Duration = .seconds(5)

    package init(peers: any PeerLink, node: @escaping @Sendable (RaftMemberID) -> NodeID?) {
        self.peers = peers
        self.node = node
    }

    package func send(_ messages: [Raft.Message]) {
        // Send one batch per receiver, keeping the order of the messages.
        var order: [RaftMemberID] = []
        var byReceiver: [RaftMemberID: [[UInt8]]] = [:]
        var writer = MessageWriter()
        for message in messages {
            if byReceiver[message.to] == nil { order.append(message.to) }
            byReceiver[message.to, default: []].append(writer.encode(message))
        }
        for receiver in order { peers.send(byReceiver[receiver] ?? [], to: receiver) }
    }

    package func propose(
        _ proposals: [[UInt8]],
        to leader: RaftMemberID
    ) async throws(ForwardingError) -> RaftLogPosition {
        guard let node = node(leader) else {
            throw .notAppended("the node of the leader, member \(leader), is not known")
        }
        let answer: ProposeReply
        do { answer = try await peers.propose(proposals, to: node, timeout: timeout) } catch {
            if let failure = error as? RPCFailure, failure.isSafeToRetry {
                throw .notAppended("\(node) cannot be reached: \(failure)")
            }
            throw .unknown("\(node) has not answered: \(error)")
        }
        switch answer {
        case .appended(let term, let index): return RaftLogPosition(term: term, lastIndex: index)
        case .notLeader(let other, _):
            throw .notAppended(other.map { "\(node) does not lead, \($0) does" } ?? "\(node) does not lead")
        }
    }
}

/// A link that is connected after its replica is created; earlier messages are dropped, which Raft tolerates.
package final class LateBoundRaftLink: RaftLink {
    private let link = Mutex<(any RaftLink)?>(nil)

    package init() {}

    /// Sets the actual link.
    package func connect(_ other: any RaftLink) { link.withLock { $0 = other } }

    package func send(_ messages: [Raft.Message]) { link.withLock { $0 }?.send(messages) }

    package func propose(
        _ proposals: [[UInt8]],
        to leader: RaftMemberID
    ) async throws(ForwardingError) -> RaftLogPosition {
        guard let link = link.withLock({ $0 }) else { throw .notAppended("this agent is just starting") }
        return try await link.propose(proposals, to: leader)
    }
}
