import AgentConfiguration
import AgentMessages
package import SubsystemCore
import JobModel
package import ClusterState
import ControlMessages
import Logging
import Methods

extension Subsystem {
    /// Bounds the replicated state by moving ended jobs to the disks of the full replicas.
    package static func archive(_ service: ArchiveService, limits: StateLimits) -> Subsystem {
        Subsystem(
            "archive",
            routes: [Route(.archiveFetch) { try await service.handleFetch($0, $1) }],
            controllers: [ArchiveController(limits: limits)],
            services: [service]
        )
    }
}

extension Method<WireArchiveFetchRequest, WireArchiveFetchReply> {
    /// Fetches archived jobs by number.
    ///
    /// Only full replicas may call it.
    static let archiveFetch = Self(
        .archiveFetch,
        routing: .local,
        permission: .node,
        on: .anyJob,
        lane: .copies,
        lineage: .field(\.lineage)
    )
}

/// Archives ended jobs, and applies the limits in the leader's configuration to the state.
struct ArchiveController: LeaderController {
    let name = "job.archive"
    let limits: StateLimits

    func isTriggered(by jobs: [JobID], in state: ClusterState) -> Bool {
        state.surplusJobCount >= JobTable.archiveLimit
    }

    func steps(_ view: LeaderView) -> [LeaderStep] {
        let newLimits = limits(after: view.state.limits)
        if newLimits != view.state.limits { return [.propose(.job(.configure(newLimits)), notice: "limits.changed")] }
        return view.state.surplusJobCount > 0 ? [.propose(.job(.archive))] : []
    }

    /// Merges the leader's configured limits into the current ones.
    ///
    /// A setting that the leader has left at its default does not override a value that an earlier leader configured.
    /// The exception is the old default of 1,000 live jobs, which is always replaced.
    func limits(after current: StateLimits) -> StateLimits {
        let defaults = StateLimits()
        var newLimits = current
        if current.liveJobs == defaults.liveJobs
            || ![defaults.liveJobs, LimitConfiguration.defaultJobs].contains(limits.liveJobs)
        {
            newLimits.liveJobs = limits.liveJobs
        }
        if limits.endedJobs != defaults.endedJobs { newLimits.endedJobs = limits.endedJobs }
        if limits.endedRetention != defaults.endedRetention { newLimits.endedRetention = limits.endedRetention }
        return newLimits
    }
}
