import ClusterState
import JobModel
import Raft
import Storage

/// The first part of a stored view, which stays when the node becomes a full replica.
struct ViewHeader: Sendable, Codable {
    /// The log index of the stored state.
    var index: UInt64 = 0
    var voters: [UInt64] = []
    var standbys: [UInt64] = []
    /// The last entry of a log that this node has erased.
    var erasedIndex: UInt64 = 0
    var erasedTerm: UInt64 = 0
    /// Whether the files' free pages may still hold parts of that log.
    var hasRemnants = false

    var erasedLogEnd: LogEnd { LogEnd(term: Term(rawValue: erasedTerm), index: erasedIndex) }

    var membership: Raft.Membership {
        Raft.Membership(
            voters: voters.map { RaftMemberID(rawValue: $0) },
            learners: standbys.map { RaftMemberID(rawValue: $0) }
        )
    }

    mutating func advance(to update: ViewUpdate) {
        index = update.index
        voters = update.voters
        standbys = update.standbys ?? []
    }
}

/// The stored form of a view: a header, a state, and the updates since that state.
///
/// The state is written again when the updates outgrow it, so that the cost of a change does not grow with the view.
struct ViewDisk: Sendable {
    /// The header as of the last update, whether or not that update was written.
    var header = ViewHeader()
    /// Whether the store holds a state.
    private(set) var hasState = false
    /// Whether a write has failed, so that the store lacks an update.
    var isBehind = false
    /// How many bytes of updates may still be appended.
    private var remainingBytes = 0

    /// Reads the stored parts.
    ///
    /// A state that this release cannot read is left out, because the leader sends it again; `damage` says why.
    static func load(_ parts: [[UInt8]]) throws -> (disk: ViewDisk, state: ClusterState?, damage: (any Error)?) {
        var disk = ViewDisk()
        guard let first = parts.first else { return (disk, nil, nil) }
        disk.header = try StateCoding.decode(ViewHeader.self, from: first)
        guard parts.count > 1 else { return (disk, nil, nil) }
        disk.hasState = true
        do {
            var state = try StateCoding.decode(ClusterState.self, from: parts[1])
            for part in parts.dropFirst(2) {
                let update = try StateCoding.decode(ViewUpdate.self, from: part)
                _ = state.applyViewChanges(update.changes)
                disk.header.advance(to: update)
            }
            return (disk, state, nil)
        } catch {
            return (disk, nil, error)
        }
    }

    /// The write that stores an update, which has led to `state`.
    mutating func write(of update: ViewUpdate, leadingTo state: ClusterState) throws -> ViewWrite {
        guard !isBehind, remainingBytes > 0 else { return .replace(try parts(of: state)) }
        let bytes = try StateCoding.encode(update)
        remainingBytes -= bytes.count
        return .append(bytes)
    }

    /// The parts that replace everything stored; without a state, only the header is kept.
    mutating func parts(of state: ClusterState?) throws -> [[UInt8]] {
        let encoded = try state.map { try StateCoding.encode($0) }
        hasState = encoded != nil
        isBehind = false
        remainingBytes = encoded?.count ?? 0
        return try [StateCoding.encode(header)] + (encoded.map { [$0] } ?? [])
    }
}
