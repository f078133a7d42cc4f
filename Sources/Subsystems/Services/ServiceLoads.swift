package import JobModel
import ClusterState
import Raft
package import Replication
package import ServicePlanning
package import SubsystemCore
import Synchronization
import Transport

/// Collects the nodes' service load reports while this node is the leader.
package final class ServiceLoads: Sendable {
    let replica: Replica
    let now: @Sendable () -> Timestamp
    private let leadership: Leadership
    private let termLoad = Mutex<(term: Term, load: ServiceLoad)?>(nil)

    package init(replica: Replica, leadership: Leadership, now: @escaping @Sendable () -> Timestamp) {
        self.replica = replica
        self.leadership = leadership
        self.now = now
    }

    /// Records a node's report; throws unless this node is the leader.
    package func receive(_ report: ServiceReport, from node: NodeID) async throws {
        guard let term = await replica.leadingTerm else {
            throw RPCFailure(.unavailable, "only the leader accepts service reports", isSafeToRetry: true)
        }
        if withLoad(term, { $0.receive(report, from: node, now: now()) }) == true { leadership.requestPass() }
    }

    /// Resets the idle timer of a service, if this node is the leader.
    package func recordActivity(of service: JobID) async {
        guard let term = await replica.leadingTerm else { return }
        withLoad(term) { $0.noteActivity(of: service, now: now()) }
    }

    /// The current load of all services; nil unless this node is the leader.
    package var current: ServiceLoad? {
        get async { await replica.leadingTerm.flatMap { withLoad($0) { $0 } } }
    }

    /// Gives access to the load data collected in a Raft term, which starts empty; returns nil for a past term.
    func withLoad<Result: Sendable>(_ term: Term, _ body: (inout ServiceLoad) -> Result) -> Result? {
        termLoad.withLock { termLoad in
            if let known = termLoad?.term, known > term { return nil }
            var load =
                termLoad.take().flatMap { $0.term == term ? $0.load : nil } ?? ServiceLoad(collectingSince: now())
            defer { termLoad = (term, load) }
            return body(&load)
        }
    }
}
