import JobModel
import ClusterState
import Raft

/// What agents say to each other, beside what Raft says.
enum Packet {
    case raft(Message)
    /// Asks the leader for authority; the renewal comes back with the answer.
    case ping(Renewal, revision: UInt64)
    case grant(index: LogIndex, Renewal)
    /// The sender's process has ended, and its kernel says so.
    case hangUp
    case request(number: UInt64, ClusterRequest)
    case reply(number: UInt64, ClusterReply)

    /// Whether it does no harm when it comes twice.
    var mayBeRepeated: Bool {
        switch self {
        case .raft, .ping, .grant: true
        case .request, .reply, .hangUp: false
        }
    }
}

/// What a node remembers of its request for authority.
struct Renewal {
    /// By its own clock.
    var sent: ContinuousClock.Instant
    /// By how much its next request is to come later than usual.
    var pause: Duration
}

/// What an agent asks of the leader for somebody else.
enum ClusterRequest {
    case propose([UInt8])
    /// From which entry on a state is fresh enough.
    case readIndex
}

/// The leader's answer.
enum ClusterReply {
    case outcome(Outcome)
    case index(LogIndex)
    /// This is no leader, or it cannot now; nothing was done.
    case unavailable
}

/// Who waits for an answer.
enum Asker {
    case nobody
    case agent(Int, number: UInt64)
    case client(Int, attempt: UInt64)
    /// A client that wants to know a submission's job.
    case reader(Int, attempt: UInt64, key: String)
    /// A node that asked for authority, perhaps this one.
    case node(Int, Renewal)
    /// A leader that has others do what it concluded, even when it leads no more: a mistake.
    case decision([UInt8], until: ContinuousClock.Instant)

    var isNode: Bool { if case .node = self { true } else { false } }
}
