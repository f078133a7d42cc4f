import ClusterModel
import ControlMessages
import Synchronization

/// Recognises log lines that another node has already supplied.
///
/// The leader has a machine's logs copied before the machine stops. If the leader changes during that copy, two nodes
/// can end up with the same log.
final class SentLines: Sendable {
    /// For each incarnation (run attempt) of the job, the time of the newest line from each node.
    private let newestTimes = Mutex<[UInt32: [NodeID: Double]]>([:])

    /// Returns the lines that are new, and remembers them.
    func unsent(_ lines: [WireLogLine], from node: NodeID) -> [WireLogLine] {
        newestTimes.withLock { newestTimes in
            lines.filter { line in
                guard line.incarnation > 0 else { return true }
                let timesByNode = newestTimes[line.incarnation] ?? [:]
                if timesByNode.contains(where: { $0.key != node && $0.value >= line.timeUnixSeconds }) { return false }
                newestTimes[line.incarnation, default: [:]][node] = line.timeUnixSeconds
                return true
            }
        }
    }
}
