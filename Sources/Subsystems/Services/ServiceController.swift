import ClusterState
import JobModel
import Raft
import Replication
import ServicePlanning
import SubsystemCore

/// Scales and updates services, as decided by `ServicePlanner`.
struct ServiceController: LeaderController {
    let name = "service"
    private let loads: ServiceLoads
    private var planner = ServicePlanner()
    private var spread = SpreadPlan()

    init(loads: ServiceLoads) { self.loads = loads }

    func isTriggered(by jobs: [JobID], in state: ClusterState) -> Bool {
        jobs.contains { state.job($0).map { $0.service != nil || $0.instance != nil } ?? false }
    }

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        let services = Set(view.state.services.map(\.record.id))
        let load = loads.withLoad(view.group.term) { load in
            load.prune(keeping: services, now: view.now)
            return load
        }
        guard let load, !services.isEmpty else { return [] }
        let commands = planner.commands(view.state, load: load, suspects: view.unresponsiveNodes, now: view.now)
        guard commands.isEmpty else { return commands.map { .propose(.service($0)) } }
        return spread.command(view.state, suspects: view.unresponsiveNodes, now: view.now).map { [.propose($0)] } ?? []
    }
}
