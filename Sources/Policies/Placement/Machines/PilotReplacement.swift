import JobModel
import ClusterState
import Elasticity
import Queueing

/// Drains pilots (nodes that run as batch jobs) before their allocations end, and requests successors for their jobs.
///
/// Planning starts early enough before the drain to cover a successor's expected wait in the batch queue. Each job that
/// must migrate is assigned a destination that drains later or never. If there is no such destination, a new pilot is
/// requested. The drain begins on time even without a successor.
struct PilotReplacement {
    /// An existing node or a planned machine, with the jobs that count on it.
    private struct Target {
        var view: NodeView
        /// The machine index, or nil for a permanent node.
        var machine: Int?
        /// When the target itself will be drained.
        var drainTime: Timestamp?
    }

    private var targets: [Target] = []

    /// Starts or retains successors in `pass`, and returns the pilots to drain now.
    static func plan(_ pass: inout ScalingPass, hypothetical: ClusterState) -> [NodeID] {
        let inventory = pass.inventory
        let now = pass.inventory.now
        let pilots = inventory.records.indices.compactMap { number in
            inventory.drainTime(of: number).map { (number: number, drain: $0) }
        }
        var succession: PilotReplacement?
        var due: [NodeID] = []
        for (number, drain) in pilots.sorted(by: { ($0.drain, $0.number) < ($1.drain, $1.number) }) {
            let record = inventory.records[number]
            let classIndex = inventory.fleet.machines[number].classIndex
            var isDue = drain <= now || pass.observation.reports[MachinePhaseID(record)] == .reclaimed
            let leadTime = MachineInventory.withSafetyMargin(
                inventory.fleet.startupTime(of: classIndex, isSuspended: false)
            )
            if isDue || drain - now <= .seconds(saturating: leadTime), let node = inventory.state.node(record.name) {
                let jobs = inventory.state.jobsLeft(on: record.name).filter {
                    $0.migrations.current == nil && !$0.role.isReplacedByParent
                        && PilotAllocation.canResumeElsewhere($0.specification, node)
                }.map { PlacementCandidate($0, now: now).migratingFrom(node) }.filter {
                    isDue || $0.maximumRunTime.map { now + $0 > drain } != false
                }
                if !jobs.isEmpty, succession == nil { succession = PilotReplacement(inventory, pass.observation) }
                let destinations = jobs.map {
                    succession?.findDestination($0, leaving: number, at: drain, &pass, hypothetical) ?? .missing
                }
                // Drain early if the successor is already running, because it wastes core hours while it idles.
                let isSuccessorIdle = destinations.contains(.idleMachine) && !destinations.contains(.missing)
                if isSuccessorIdle, (drain - now).inSeconds > inventory.fleet.idleTimeout(of: classIndex) {
                    isDue = true
                }
            }
            if isDue, record.reclaimed == nil { due.append(record.name) }
        }
        return due
    }

    private init(_ inventory: MachineInventory, _ observation: MachineObservation) {
        let numbers = Dictionary(inventory.records.enumerated().map { ($1.name, $0) }) { first, _ in first }
        for view in NodeView.all(of: inventory.state, suspects: observation.suspects, now: inventory.now) {
            let machine = numbers[view.record.node]
            guard machine.map({ inventory.records[$0].power != .booting }) ?? true else { continue }
            targets.append(Target(view: view, machine: machine, drainTime: machine.flatMap(inventory.drainTime)))
        }
    }

    private enum Destination { case node, idleMachine, missing }

    /// Finds or requests a destination for a job; the result is `missing` until the destination is running.
    private mutating func findDestination(
        _ job: PlacementCandidate,
        leaving source: Int,
        at drain: Timestamp,
        _ pass: inout ScalingPass,
        _ hypothetical: ClusterState
    ) -> Destination {
        let now = pass.inventory.now.seconds
        func accepts(_ view: NodeView) -> Bool {
            let used = view.committedVCPUs.rawValue + view.bestEffortVCPUs.rawValue
            return UnschedulableReason.firstBlocker(for: job, on: view) == nil
                && (view.jobCount == 0 || used + job.parallelism <= view.record.vcpus.rawValue + 1e-9)
        }
        var index = targets.firstIndex {
            $0.machine != source && $0.drainTime ?? .distantFuture > drain && accepts($0.view)
        }
        if index == nil {
            for number in candidates(pass.inventory, like: source) {
                guard let node = hypothetical.node(pass.inventory.records[number].name) else { continue }
                let view = NodeView(node, agreements: targets.first?.view.agreements)
                guard accepts(view) else { continue }
                if pass.inventory.fleet.machines[number].power != .booting {
                    let reason = ScalingOrder.Reason.succession(
                        job: job.specification.name,
                        of: pass.inventory.records[source].name.rawValue
                    )
                    pass.apply(pass.inventory.fleet.start(number, because: reason, now: now))
                }
                index = targets.count
                targets.append(Target(view: view, machine: number))
                break
            }
        }
        guard let index else { return .missing }
        targets[index].view.add(job)
        guard let number = targets[index].machine else { return .node }
        pass.inventory.fleet.markNeeded(number, now: now)
        let machine = pass.inventory.fleet.machines[number]
        return machine.power == .booting ? .missing : machine.jobCount == 0 ? .idleMachine : .node
    }

    /// The possible successors in the same class: queued pilots that no job relies on yet, and then one new pilot.
    private func candidates(_ inventory: MachineInventory, like source: Int) -> [Int] {
        let fleet = inventory.fleet
        let classIndex = inventory.fleet.machines[source].classIndex
        let claimedMachines = Set(targets.compactMap(\.machine))
        let queued = fleet.machines(of: classIndex).filter {
            fleet.machines[$0].power == .booting && !claimedMachines.contains($0)
        }
        guard fleet.startableCount(of: classIndex) > 0, !fleet.isBackingOff(classIndex, now: inventory.now.seconds)
        else {
            return queued
        }
        return queued
            + fleet.machines(of: classIndex).filter {
                fleet.machines[$0].power == .off && !fleet.machines[$0].isScaleUpDisabled
            }
            .prefix(1)
    }
}

extension Timestamp {
    fileprivate static let distantFuture = Timestamp(rawValue: .max)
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
