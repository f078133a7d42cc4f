import AgentConfiguration
package import SubsystemCore
import JobModel
package import ClusterState
import ControlMessages
import Logging
import Methods

extension Subsystem {
    /// Keeps the replicated state within its bounds, and ended jobs on each agent's disk.
    package static func archive(_ service: ArchiveService, limits: StateLimits) -> Subsystem {
        Subsystem(
            "archive",
            routes: [Route(.archiveFetch) { request, _ in try await service.answer(request) }],
            controllers: [ArchiveController(limits: limits)],
            services: [service]
        )
    }
}

extension Method<WireArchiveFetchRequest, WireArchiveFetchReply> {
    /// Archived jobs by their numbers; the log has told every node as much.
    static let archiveFetch = Self(
        .archiveFetch,
        place: .here,
        right: .node,
        on: .anyJob,
        lane: .copies,
        lineage: .field(\.lineage)
    )
}

/// Has ended jobs leave the state, and puts the limits of the leader's configuration in force.
struct ArchiveController: LeaderController {
    let name = "job.archive"
    let limits: StateLimits

    func isConcerned(by jobs: [JobID], in state: ClusterState) -> Bool {
        state.surplusJobCount >= JobTable.archiveLimit
    }

    func steps(_ view: LeaderView) -> [LeaderStep] {
        guard view.state.mayUse(.jobArchive) else { return [] }
        let wanted = limits(after: view.state.limits)
        if wanted != view.state.limits { return [.propose(.job(.configure(wanted)), notice: "limits.changed")] }
        return view.state.surplusJobCount > 0 ? [.propose(.job(.archive))] : []
    }

    /// A default does not replace what somebody chose on another node; only the 1,000 jobs of earlier releases.
    func limits(after present: StateLimits) -> StateLimits {
        let earlier = StateLimits()
        var wanted = present
        if present.liveJobs == earlier.liveJobs
            || ![earlier.liveJobs, LimitConfiguration.defaultJobs].contains(limits.liveJobs)
        {
            wanted.liveJobs = limits.liveJobs
        }
        if limits.endedJobs != earlier.endedJobs { wanted.endedJobs = limits.endedJobs }
        if limits.endedRetention != earlier.endedRetention { wanted.endedRetention = limits.endedRetention }
        return wanted
    }
}
