package import ClusterModel
package import ClusterState
import Synchronization

/// The containers that this node's packet filter knows, which follow the replicated state with a delay.
///
/// The network subsystem writes it, so that a job's start can wait for the rules that protect it.
package final class AppliedFirewall: Sendable {
    private let containers = Mutex<[PlacedAddress]>([])

    package init() {}

    /// Records the containers of a filter that the kernel has accepted.
    package func record(_ applied: [PlacedAddress]) { containers.withLock { $0 = applied } }

    /// The job's entry, if the filter drops connections to it.
    package func closedAddress(of job: JobID) -> PlacedAddress? {
        containers.withLock { applied in applied.first { $0.job == job && $0.refusesConnections } }
    }
}
