import JobModel
import ClusterState
import Raft

/// A message between simulated agents.
enum Packet {
    case raft(Message)
    /// A lease request, whose `Renewal` is echoed in the reply.
    case leaseRequest(Renewal, revision: UInt64)
    case leaseGrant(index: LogIndex, Renewal)
    /// The sender's process has exited, and its kernel has closed the connection.
    case connectionClosed
    case request(number: UInt64, ClusterRequest)
    case reply(number: UInt64, ClusterReply)
    case viewRequest(SimulatedViewRequest)
    indirect case viewUpdate(SimulatedViewUpdate)
    case viewEnded(stream: UInt64)

    /// Whether the network may duplicate the message.
    var mayBeDuplicated: Bool {
        switch self {
        case .raft, .leaseRequest, .leaseGrant: true
        case .request, .reply, .connectionClosed, .viewRequest, .viewUpdate, .viewEnded: false
        }
    }
}

/// A node's record of one lease request.
struct Renewal {
    /// When the request was sent, on the node's clock.
    var sent: ContinuousClock.Instant
    /// How much longer than usual the node will wait before its next request.
    var pause: Duration
}

/// A request that an agent forwards to the leader.
enum ClusterRequest {
    case propose([UInt8])
    /// Asks for the index that must be applied before a linearizable read.
    case readIndex
}

/// The leader's answer.
enum ClusterReply {
    case outcome(Outcome)
    case index(LogIndex)
    /// The receiver is not the leader or cannot serve now, and did nothing.
    case unavailable
}

/// The party that waits for a reply.
enum Requester {
    case nobody
    case agent(Int, number: UInt64)
    case client(Int, attempt: UInt64)
    /// A client that reads the job with this idempotency key.
    case reader(Int, attempt: UInt64, key: String)
    /// A node that requested a lease, which may be the leader itself.
    case node(Int, Renewal)
    /// A deposed leader that forwards its decision, which is an injected bug.
    case decision([UInt8], until: ContinuousClock.Instant)

    var isNode: Bool { if case .node = self { true } else { false } }
}
