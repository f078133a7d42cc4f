package import JobModel
package import ClusterState
import Placement

/// The leader's reconcile pass for all services, which scales each service and then plans its rollout.
package struct ServicePlanner: Sendable {
    /// How long a node must be suspect before its instances are replaced; most suspicions clear sooner.
    private static let suspectTimeout = Duration.seconds(3)

    private var scaler = ServiceScaler()
    private var suspectSince: [NodeID: Timestamp] = [:]

    package init() {}

    /// The commands to propose, in order; `suspects` are the nodes that currently do not respond.
    package mutating func commands(
        _ state: ClusterState,
        load: ServiceLoad,
        suspects: Set<NodeID>,
        now: Timestamp
    ) -> [ServiceCommand] {
        suspectSince = Dictionary(uniqueKeysWithValues: suspects.map { ($0, suspectSince[$0] ?? now) })
        let unresponsive = suspectSince.filter { now - $0.value >= Self.suspectTimeout }.keys
        let nodes = ServiceNodes(state, suspects: suspects, unresponsive: Set(unresponsive), now: now)
        var commands: [ServiceCommand] = []
        lazy var called = state.warmFunctionServices
        for var service in state.services {
            let hasRoutes = !service.settings.routes.isEmpty
            let address = state.stableAddress(of: service)
            // Keep one instance of a service that no request could wake from zero instances. One without a port may
            // be a worker that nobody connects to.
            if !hasRoutes, address == nil || service.settings.port == nil, service.settings.workspace == nil,
                case .range(0, let maximum) = service.bounds, maximum > 0,
                !called.contains(service.record.id)
            {
                service.status.scaledTo = .range(minimum: 1, maximum: maximum)
            }
            let isLoadKnown = !hasRoutes || !nodes.hasUnresponsiveIngress
            if !service.isRemoving, service.record.blockers.lock == nil,
                let command = scaler.command(for: service, at: address, load: load, isLoadKnown: isLoadKnown, now: now)
            {
                commands.append(command)
                // Apply the new count now, so that the instance for a waiting request is started in the same write.
                if case .scaleService(_, let desired, _, _, _, _) = command { service.status.desired = desired }
            }
            commands += Rollout(service: service, state: state, load: load, nodes: nodes, now: now).steps()
        }
        return commands
    }
}

/// The node status that rollouts need, computed once for all services.
struct ServiceNodes {
    /// Unresponsive nodes, whose instances do not count as available.
    let suspects: Set<NodeID>
    /// Nodes that have been suspect for so long that their instances are replaced.
    let unresponsive: Set<NodeID>
    /// The nodes whose proxies must drain an instance before it is stopped.
    let ingressNodes: [NodeID]
    /// Whether an ingress node is suspect or lost, so that its proxy may serve requests that are not reported.
    let hasUnresponsiveIngress: Bool
    /// The instances that conflict with a reservation and cannot migrate.
    let reservedInstances: Set<JobID>
    /// Where instances could migrate to; empty unless a node is being drained.
    let migrationTargets: [NodeView]

    init(_ state: ClusterState, suspects: Set<NodeID>, unresponsive: Set<NodeID>, now: Timestamp) {
        self.suspects = suspects
        self.unresponsive = unresponsive
        let active = state.members.filter { $0.state == .active }
        ingressNodes = active.filter(\.isIngress).map(\.node)
        hasUnresponsiveIngress = state.nodes.contains {
            $0.isIngress && ($0.state == .lost || $0.state == .active && suspects.contains($0.node))
        }
        reservedInstances = ReservationPlan.instancesToReplace(state, suspects: suspects, now: now)
        migrationTargets =
            active.contains(where: \.isDraining) ? NodeView.all(of: state, suspects: suspects, now: now) : []
    }
}
