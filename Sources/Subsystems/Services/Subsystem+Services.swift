import ClusterState
import Replication
import ServicePlanning
package import SubsystemCore

extension Subsystem {
    /// Scales and updates services.
    package static func services(loads: ServiceLoads, reporter: ServiceReporter) -> Subsystem {
        Subsystem(
            "services",
            routes: [reporter.route],
            controllers: [ServiceController(loads: loads)],
            services: [reporter]
        ) {
            // Only the leader lists service problems. Other agents include the leader's list in their own.
            guard await loads.replica.leadingTerm != nil else { return [] }
            let state = await loads.replica.state
            let now = loads.now()
            let problems = state.services.compactMap { $0.volumeProblem(in: state, now: now) ?? $0.problem(now: now) }
            return problems + state.stacks.compactMap(\.problem)
        }
    }
}
