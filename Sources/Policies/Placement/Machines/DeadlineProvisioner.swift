package import JobModel
package import ClusterState
import Elasticity
import QoS

/// Finds the machines that keep deadlines which the nodes that are there would miss.
///
/// The line does not know these: a job with a deadline holds no vCPUs of its own, and so never waits for any.
struct DeadlineProvisioner {
    /// Where a deadline is kept.
    enum Target {
        /// On a node that is there.
        case node(NodeID)
        /// On a machine, by its number, after so many seconds; `isNew` when no job before this one needed it.
        case machine(Int, wait: Double, isNew: Bool)
    }

    /// Jobs that one look finds machines for, the earliest deadlines first.
    static let limit = 256

    private let inventory: MachineInventory
    @Boxed private var hypothetical: ClusterState
    private(set) var present: [NodeView]
    /// By machine: with the jobs that count on it.
    private var plannedViews: [Int: NodeView] = [:]
    private var allowances: [Int]

    init(_ inventory: MachineInventory, hypothetical: ClusterState, suspects: Set<NodeID>) {
        self.inventory = inventory
        self.hypothetical = hypothetical
        present = NodeView.all(of: inventory.state, suspects: suspects, now: inventory.now)
        allowances = inventory.classes.indices.map(inventory.fleet.allowance)
    }

    /// The jobs that were admitted with a machine and lack nothing else.
    static func waiting(in state: ClusterState, now: Timestamp) -> [JobRecord] {
        let all = (state.activeJobs + state.jobs(in: .waitingDeadline)).filter {
            $0.awaitsMachine && RescuePlan.lacksOnlyCapacity($0, state, now: now)
        }
        return Array(all.sorted { ($0.deadline ?? now, $0.id) < ($1.deadline ?? now, $1.id) }.prefix(limit))
    }

    /// Counts a job to the cheapest place that keeps its deadline; `stretch` says how long a wait may really take.
    mutating func place(
        _ job: PlacementCandidate,
        except home: NodeID? = nil,
        margin: (Double) -> Double = { $0 }
    ) -> Target? {
        guard job.demand != nil else { return nil }
        var budget = Placement.exactLimit
        let others = present.indices.filter { present[$0].record.node != home }
        if let found = Placement.select(job, among: present, only: others, exactBudget: &budget), found.meetsDeadline {
            present[found.index].add(job)
            return .node(present[found.index].record.node)
        }
        for number in candidates() {
            let wait = wait(for: number)
            guard var view = view(of: number), let later = job.paused(for: .seconds(saturating: margin(wait))),
                UnschedulableReason.first(to: later, on: view) == nil, view.meetsDeadline(of: later)
            else { continue }
            let isNew = isNew(number)
            view.add(later)
            plannedViews[number] = view
            if isNew, !inventory.fleet.machines[number].power.isPaid {
                allowances[inventory.fleet.machines[number].classIndex] -= 1
            }
            return .machine(number, wait: wait, isNew: isNew)
        }
        return nil
    }

    /// Seconds until a job would be done on the best node that is there; nil when none can take it.
    func timeWithoutMachines(of job: PlacementCandidate) -> Double? {
        present.filter { UnschedulableReason.first(to: job, on: $0)?.isTransient ?? true }.compactMap {
            $0.time(for: job)
        }.min()
    }

    /// The machine that boots and would have a job done first, with the seconds until then.
    func soonest(for job: PlacementCandidate) -> (machine: Int, time: Double)? {
        inventory.records.indices.filter { inventory.fleet.machines[$0].power == .booting }.compactMap { number in
            guard let view = view(of: number), UnschedulableReason.first(to: job, on: view) == nil else { return nil }
            return view.time(for: job).map { (machine: number, time: wait(for: number) + $0) }
        }.min { $0.time < $1.time }
    }

    /// Seconds until a job that counts on a machine is done there.
    func time(of job: PlacementCandidate, on number: Int) -> Double {
        guard let demand = job.demand, let view = plannedViews[number] else { return 0 }
        let vcpus = view.record.vcpus.rawValue
        let work = view.demands.reduce(0) { $0 + $1.work }
        return min(demand.deadline, wait(for: number) + max(demand.work / min(demand.limit, vcpus), work / vcpus))
    }

    private func view(of number: Int) -> NodeView? {
        plannedViews[number] ?? hypothetical.node(inventory.records[number].name).map { NodeView($0) }
    }

    private func isNew(_ number: Int) -> Bool {
        plannedViews[number] == nil && ![.on, .booting].contains(inventory.fleet.machines[number].power)
    }

    /// What is paid for anyway, then what can be had now by its price, then what has just failed.
    private func candidates() -> [Int] {
        let fleet = inventory.fleet
        let now = inventory.now.seconds
        var tried: Set<[Int]> = []
        let usable = fleet.machines.indices.filter { number in
            let machine = fleet.machines[number]
            guard inventory.isHypothetical(number), !machine.isScaleUpDisabled, machine.jobCount == 0 else { return false }
            // Nothing calls off a drain for lack of money: the job would wait, and keep the machine from going.
            if inventory.records[number].power == .draining, fleet.isSpent(machine.classIndex) { return false }
            guard isNew(number) else { return true }
            let settings = fleet.classes[machine.classIndex]
            guard machine.power == .stopping ? settings.isAvailable && !settings.isFrozen : allowances[machine.classIndex] > 0
            else { return false }
            // New machines of a class are all alike.
            return !inventory.classes[machine.classIndex].nodes.isEmpty
                || tried.insert([machine.classIndex, Int(saturating: wait(for: number))]).inserted
        }
        func rank(_ number: Int) -> (Int, Double, Double, Int) {
            let classIndex = fleet.machines[number].classIndex
            guard isNew(number) else { return (0, 0, wait(for: number), number) }
            return (fleet.isBackingOff(classIndex, now: now) ? 2 : 1, fleet.classes[classIndex].price, wait(for: number), number)
        }
        return usable.sorted { rank($0) < rank($1) }
    }

    /// Seconds until a machine can take a job.
    private func wait(for number: Int) -> Double {
        let machine = inventory.fleet.machines[number]
        let now = inventory.now.seconds
        let left = max(0, inventory.fleet.readyTime(of: number, now: now) - now)
        let pause = max(0, inventory.fleet.backoffEnd(of: machine.classIndex) - now)
        return switch machine.power {
        case .on, .draining: 0
        case .booting: left
        // Stopping is taken to last as long as starting.
        case .stopping: left + max(left, pause)
        case .off, .suspended: left + pause
        }
    }
}

extension NodeView {
    /// Seconds until a job would be done here, after all work that is promised; nil for one without a deadline.
    fileprivate func time(for job: PlacementCandidate) -> Double? {
        let free = record.vcpus.rawValue - pinned
        guard let demand = job.demand, free > 0 else { return nil }
        let time = max(demand.work / min(demand.limit, free), demands.reduce(demand.work) { $0 + $1.work } / free)
        // What is left beside pinned jobs may be next to nothing, and the end beyond any timestamp.
        return time < 1e9 ? time : nil
    }
}

extension Placement {
    /// Admits a deadline with a machine that is still to come; nil when none would keep it.
    ///
    /// `without` is when the job would end on the nodes that are there, if that is known.
    package static func admission(
        withMachineFor job: PlacementCandidate,
        without: Timestamp?,
        in state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp
    ) -> AdmissionSummary? {
        // A job with a reservation runs on the nodes of that, so nobody would start the machine.
        guard !state.machines.classes.isEmpty, job.specification.scheduling.reservation == nil else { return nil }
        let inventory = MachineInventory(state, now: now)
        var provisioner = DeadlineProvisioner(inventory, hypothetical: inventory.stateWithAllMachines(), suspects: suspects)
        let waiting = DeadlineProvisioner.waiting(in: state, now: now)
        guard waiting.count < DeadlineProvisioner.limit else { return nil }
        for record in waiting { _ = provisioner.place(PlacementCandidate(record, now: now)) }
        guard let deadline = job.deadline,
            case .machine(let number, _, let isNew) = provisioner.place(job, margin: MachineInventory.withSafetyMargin)
        else { return nil }
        let settings = inventory.settings(of: number)
        let time = provisioner.time(of: job, on: number)
        let plan =
            isNew
            ? inventory.costSummary([(number, time)]) : "\(inventory.records[number].name), which is already being started"
        let end =
            without.flatMap { $0 > deadline ? $0 : nil }
            ?? provisioner.timeWithoutMachines(of: job).map { now + .seconds(saturating: $0) }
        let otherwise =
            end.map { $0 > deadline ? "\(($0 - deadline).text) late" : "possibly late" } ?? "no node can run it"
        return AdmissionSummary(
            verdict: .feasibleAfterScaling,
            reason: "On time with \(plan); without it \(otherwise).",
            predictedEnd: now + .seconds(saturating: time),
            deadline: deadline,
            required: VCPUCount(job.rate),
            available: settings.vcpus
        )
    }
}
