import JobModel
import ClusterState
import Elasticity
import Queueing

/// Drains pilots before their allocations end, and requests the next ones in time for the jobs that outlast them.
struct PilotSuccession {
    /// A node, or a machine that is still to come, with the jobs that count on it.
    private struct Target {
        var view: NodeView
        /// Its number, if it is a machine.
        var machine: Int?
        /// When its own jobs have to leave it.
        var drain: Timestamp?
    }

    private var targets: [Target] = []

    /// Starts and keeps machines in `look`, and returns the pilots to drain now.
    static func plan(_ look: inout MachineLook, supposed: ClusterState) -> [NodeID] {
        let inventory = look.inventory
        let now = look.inventory.now
        let pilots = inventory.records.indices.compactMap { number in
            inventory.drainTime(of: number).map { (number: number, drain: $0) }
        }
        var (succession, due): (PilotSuccession?, [NodeID]) = (nil, [])
        for (number, drain) in pilots.sorted(by: { ($0.drain, $0.number) < ($1.drain, $1.number) }) {
            let record = inventory.records[number]
            let kind = inventory.fleet.machines[number].kind
            var isDue = drain <= now || look.observation.reports[MachineStep(record)] == .reclaimed
            let lead = MachineInventory.stretched(inventory.fleet.lead(of: kind, isSuspended: false))
            if isDue || drain - now <= .seconds(saturating: lead), let node = inventory.state.node(record.name) {
                let jobs = inventory.state.jobsLeft(on: record.name).filter {
                    $0.migration == nil && !$0.role.isReplacedByParent && Allocation.canLeave($0.specification, node)
                }.map { PlacementCandidate($0, now: now).leaving(node) }.filter {
                    isDue || $0.longestStay.map { now + $0 > drain } != false
                }
                if !jobs.isEmpty, succession == nil { succession = PilotSuccession(inventory, look.observation) }
                let covers = jobs.map { succession?.cover($0, leaving: number, at: drain, &look, supposed) ?? .missing }
                // A successor that has come early would cost core hours for nothing.
                let isWaiting = covers.contains(.idleMachine) && !covers.contains(.missing)
                if isWaiting, (drain - now).inSeconds > inventory.fleet.idleTime(of: kind) { isDue = true }
            }
            if isDue, record.reclaimed == nil { due.append(record.name) }
        }
        return due
    }

    private init(_ inventory: MachineInventory, _ observation: MachineObservation) {
        let numbers = Dictionary(inventory.records.enumerated().map { ($1.name, $0) }) { first, _ in first }
        for view in NodeView.all(of: inventory.state, suspects: observation.doubted, now: inventory.now) {
            let machine = numbers[view.record.node]
            guard machine.map({ inventory.records[$0].power != .booting }) ?? true else { continue }
            targets.append(Target(view: view, machine: machine, drain: machine.flatMap(inventory.drainTime)))
        }
    }

    private enum Cover { case node, idleMachine, missing }

    /// Finds the place to which a job can go; `missing` also while that is still to come.
    private mutating func cover(
        _ job: PlacementCandidate,
        leaving source: Int,
        at drain: Timestamp,
        _ look: inout MachineLook,
        _ supposed: ClusterState
    ) -> Cover {
        let now = look.inventory.now.seconds
        func takes(_ view: NodeView) -> Bool {
            let used = view.promised.rawValue + view.unpromised.rawValue
            return UnschedulableReason.first(to: job, on: view) == nil
                && (view.jobCount == 0 || used + job.width <= view.record.vcpus.rawValue + 1e-9)
        }
        var index = targets.firstIndex { $0.machine != source && $0.drain ?? .distant > drain && takes($0.view) }
        if index == nil {
            for number in candidates(look.inventory, like: source) {
                guard let node = supposed.node(look.inventory.records[number].name), takes(NodeView(node)) else {
                    continue
                }
                if look.inventory.fleet.machines[number].power != .booting {
                    let reason = Order.Reason.succession(
                        job: job.specification.name,
                        of: look.inventory.records[source].name.rawValue
                    )
                    look.carryOut(look.inventory.fleet.start(number, because: reason, now: now))
                }
                index = targets.count
                targets.append(Target(view: NodeView(node), machine: number))
                break
            }
        }
        guard let index else { return .missing }
        targets[index].view.add(job)
        guard let number = targets[index].machine else { return .node }
        look.inventory.fleet.want(number, now: now)
        let machine = look.inventory.fleet.machines[number]
        return machine.power == .booting ? .missing : machine.jobCount == 0 ? .idleMachine : .node
    }

    /// The pilots of a class that wait in the queue and that no job counts on, then one that may be requested.
    private func candidates(_ inventory: MachineInventory, like source: Int) -> [Int] {
        let fleet = inventory.fleet
        let kind = inventory.fleet.machines[source].kind
        let counted = Set(targets.compactMap(\.machine))
        let queued = fleet.machines(of: kind).filter { fleet.machines[$0].power == .booting && !counted.contains($0) }
        guard fleet.allowance(of: kind) > 0, !fleet.isPaused(kind, now: inventory.now.seconds) else { return queued }
        return queued
            + fleet.machines(of: kind).filter { fleet.machines[$0].power == .off && !fleet.machines[$0].isBarred }
            .prefix(1)
    }
}

extension Timestamp {
    fileprivate static let distant = Timestamp(rawValue: .max)
}

extension MachineInventory {
    /// When the jobs of a running pilot have to leave it; nil for other machines.
    fileprivate func drainTime(of number: Int) -> Timestamp? {
        let record = records[number]
        guard let notice = settings(of: number).effectiveDrainTime, [.on, .draining].contains(record.power),
            let node = state.node(record.name), node.state == .active, let end = node.allocationEnd
        else { return nil }
        return min(end - notice, record.reclaimed ?? end)
    }
}
