import JobModel
import ClusterState
import Placement

extension NodeControllerSettings {
    /// What an agent that is alone would say of itself to a cluster.
    func registration(of node: NodeID, in state: ClusterState) -> NodeRegistration {
        var registration = NodeRegistration(
            node: node,
            member: 1,
            site: site,
            role: role,
            address: "",
            vcpus: capacity,
            memory: memory,
            deviceCount: devices.count,
            network: network ?? state.network.offer(of: node),
            labels: labels,
            time: .epoch
        )
        registration.gpus = gpus
        return registration
    }

    /// Nil in a cluster.
    func lone(_ node: NodeID, in state: ClusterState, claimed: Set<JobID> = []) -> Scheduler.Lone? {
        guard state.nodes.isEmpty else { return nil }
        return Scheduler.Lone(registration(of: node, in: state), containerLimit: containerLimit, claimed: claimed)
    }
}

extension NodeController {
    /// Begins the jobs whose turn it is, on an agent that is alone: nobody assigns them there.
    func beginInOrder(_ state: ClusterState) {
        guard state.nodes.isEmpty else { return scheduler = nil }
        guard mayBegin, !isStopping, state.jobCount(in: .queued) > 0 else { return }
        var scheduler = scheduler.take() ?? Scheduler()
        scheduler.look(at: state, lone: settings.lone(node, in: state, claimed: Set(claims.keys)), now: now())
        let waiting = scheduler.planAlone { record in
            // It keeps its room for this pass, and begins with one of the next.
            guard operations[record.id] == nil, containers[record.id] == nil, state.job(record.id) != nil,
                claims[record.id] == nil
            else { return true }
            beginIfRoom(record, state)
            return claims[record.id] != nil
        }
        self.scheduler = scheduler
        for (record, reason) in waiting where operations[record.id] == nil {
            tell(record, waitsFor: obstacle(toBeginning: record, state) ?? reason)
        }
    }
}
