import JobModel
import ClusterState
import Raft
import WireFormat

/// The replicated state machine, which is the real `ClusterState`.
///
/// Log entries and snapshots carry indices into a shared table instead of encoded values, since other tests cover
/// encoding.
struct ReplicatedMachine {
    var applied: LogIndex = 0
    var state = ClusterState()
}

/// The table of commands and states that log entries and snapshots refer to.
struct ValueTable {
    private(set) var commands: [Command] = []
    private var states: [ClusterState] = []
    /// The state before the first entry.
    var initialState = ClusterState()

    /// Stores a command, and returns its table index as bytes followed by `padding` filler bytes.
    mutating func proposal(of command: Command, padding: Int) -> [UInt8] {
        commands.append(command)
        return Self.bytes(UInt64(commands.count - 1), padding: padding)
    }

    mutating func snapshot(of state: ClusterState, padding: Int) -> [UInt8] {
        states.append(state)
        return Self.bytes(UInt64(states.count - 1), padding: padding)
    }

    func command(_ bytes: [UInt8]) -> Command? { Self.number(bytes).map { commands[$0] } }

    /// The state in a snapshot, or the initial state if there is no snapshot.
    func state(_ bytes: [UInt8]) -> ClusterState? {
        bytes.isEmpty ? initialState : Self.number(bytes).map { states[$0] }
    }

    private static func bytes(_ number: UInt64, padding: Int) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.appendInteger(number)
        return bytes + [UInt8](repeating: 7, count: padding)
    }

    private static func number(_ bytes: [UInt8]) -> Int? {
        var offset = 0
        return (try? bytes.span.readInteger(at: &offset) as UInt64).map(Int.init)
    }
}
