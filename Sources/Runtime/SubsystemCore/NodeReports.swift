package import AgentMessages
package import ClusterModel
import ControlMessages
import SwiftProtobuf
import Synchronization

/// The latest problems and usage of nodes: this node's own, and on the leader those of all that report.
package final class NodeReports: Sendable {
    /// The size of the largest report that is kept.
    package static let byteLimit = 64 << 10

    private let reports = Mutex<[NodeID: WireNodeReport]>([:])

    package init() {}

    /// All reports, by node.
    package var all: [NodeID: WireNodeReport] { reports.withLock { $0 } }

    /// A node's latest report.
    package subscript(node: NodeID) -> WireNodeReport? { reports.withLock { $0[node] } }

    /// Stores a report, and returns the revision of the node's problems that is now known here.
    @discardableResult
    package func record(_ report: WireNodeReport, of node: NodeID) -> UInt64 {
        reports.withLock { reports in
            var report = report
            if report.omitsProblems {
                report.problems = reports[node]?.problems ?? []
                report.problemsRevision = reports[node]?.problemsRevision ?? 0
            }
            reports[node] = report
            return report.problemsRevision
        }
    }

    /// Forgets the reports of all other nodes.
    func keep(where isKept: (NodeID) -> Bool) {
        reports.withLock { reports in
            for node in reports.keys.filter({ !isKept($0) }) { reports[node] = nil }
        }
    }
}
