package import ClusterState
package import JobModel
import Placement

/// Rebalances service instances that failures or drains have concentrated on few nodes.
///
/// The source node must have at least two more instances than the destination, so no instance moves back and forth.
package struct SpreadPlan: Sendable {
    /// How long a service must be healthy but unevenly spread before each migration attempt.
    private static let delay = Duration.seconds(20)

    private var unevenSince: [JobID: Timestamp] = [:]

    package init() {}

    /// Returns at most one migration; `suspects` are the nodes that currently do not respond.
    package mutating func command(_ state: ClusterState, suspects: Set<NodeID>, now: Timestamp) -> Command? {
        // Never migrate to an autoscaled machine, because the instance would keep that machine from being stopped.
        let eligibleNodes = state.members.filter {
            $0.acceptsAssignments && $0.takesJobs && $0.machineRank == nil && !suspects.contains($0.node)
        }
        let uneven = state.services.filter { Self.isUneven($0, over: eligibleNodes) }
        let ids = uneven.map(\.record.id)
        unevenSince = Dictionary(uniqueKeysWithValues: ids.map { ($0, unevenSince[$0] ?? now) })
        guard let service = uneven.first(where: { now - unevenSince[$0.record.id, default: now] >= Self.delay }) else {
            return nil
        }
        unevenSince[service.record.id] = now
        return Self.migration(of: service, to: eligibleNodes, state, suspects: suspects, now: now).map {
            .migration(.beginMigration($0))
        }
    }

    private static func isUneven(_ service: ServiceView, over nodes: [NodeRecord]) -> Bool {
        guard service.instances.count > 1, service.status.update == nil, service.record.specification.spread != .pack,
            service.instances.allSatisfy({ $0.isServing && $0.migrations.current == nil })
        else { return false }
        let counts = counts(of: service.instances.compactMap(\.node))
        let highestCount = counts.values.max() ?? 0
        return highestCount >= 2 && nodes.contains { counts[$0.node, default: 0] <= highestCount - 2 }
    }

    private static func migration(
        of service: ServiceView,
        to nodes: [NodeRecord],
        _ state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp
    ) -> MigrationOrder? {
        let plan = MigrationPlan()
        let views = NodeView.all(of: state, suspects: suspects, now: now)
        let onNode = counts(of: service.instances.compactMap(\.node))
        let onSite = counts(of: service.instances.compactMap { $0.node.flatMap(state.node)?.site })
        var skipped = suspects
        for job in service.instances.reversed() where job.migrations.failed?.count ?? 0 < 2 {
            guard let source = job.node.flatMap(state.node), let count = onNode[source.node], count >= 2,
                skipped.insert(source.node).inserted
            else { continue }
            let destinations = nodes.filter { node in
                onNode[node.node, default: 0] <= count - 2
                    && (node.site == source.site || onSite[node.site, default: 0] < onSite[source.site, default: 0])
            }
            let names = Set(destinations.map(\.node) + [source.node])
            guard
                let node = plan.choose(job, among: views.filter { names.contains($0.record.node) }, now: now)
                    .destination,
                !plan.isBusy(source.node, state), !plan.isBusy(node, state)
            else { continue }
            let reason =
                "Node \(source.node) has \(count) instances of its service, and \(node) has \(onNode[node] ?? 0)."
            return MigrationOrder(job: job.id, to: node, by: nil, reason: reason, time: now)
        }
        return nil
    }

    private static func counts<Place: Hashable>(of places: [Place]) -> [Place: Int] {
        places.reduce(into: [:]) { $0[$1, default: 0] += 1 }
    }
}
