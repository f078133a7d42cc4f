package import JobModel
package import ClusterState
import Elasticity
import QoS

/// Finds machines for deadlines that the existing nodes would miss.
///
/// The scheduling queue does not reveal this demand, because a job with a deadline has no dedicated vCPUs and so never
/// queues for CPU. Jobs are placed one at a time, on an existing node if possible and otherwise on the best machine
/// that is ready in time. Each placement is recorded, so two jobs never count on the same capacity.
struct DeadlineProvisioner {
    /// Where a job can meet its deadline.
    enum Target {
        /// An existing node.
        case node(NodeID)
        /// A machine that is ready in `wait` seconds; `isNew` if it must be started for this job.
        case machine(Int, wait: Double, isNew: Bool)
    }

    /// The most jobs that one pass provisions for, earliest deadline first.
    static let limit = 256

    private let inventory: MachineInventory
    @Boxed private var hypotheticalState: ClusterState
    private(set) var existingNodes: [NodeView]
    /// A view of each planned machine, with the jobs that count on it.
    private var plannedViews: [Int: NodeView] = [:]
    private var startableCounts: [Int]
    /// What accounts hold at their sites, including the jobs that were placed here.
    private var agreements: SiteUsage?

    init(_ inventory: MachineInventory, hypotheticalState: ClusterState, suspects: Set<NodeID>) {
        self.inventory = inventory
        self.hypotheticalState = hypotheticalState
        existingNodes = NodeView.all(of: inventory.state, suspects: suspects, now: inventory.now)
        agreements = existingNodes.first?.agreements
        startableCounts = inventory.classes.indices.map(inventory.fleet.startableCount)
    }

    /// The jobs whose deadlines were admitted on condition that a machine is started, and that wait for nothing else.
    static func waitingJobs(in state: ClusterState, now: Timestamp) -> [JobRecord] {
        let all = (Array(state.jobs(in: .activeQueued)) + state.jobs(in: .waitingDeadline)).filter {
            $0.awaitsMachine && RescuePlan.lacksOnlyCapacity($0, state, now: now)
        }
        return Array(all.sorted { ($0.deadline ?? now, $0.id) < ($1.deadline ?? now, $1.id) }.prefix(limit))
    }

    /// Places a job on the cheapest target that meets its deadline; `margin` pads the wait for a machine.
    mutating func place(
        _ job: PlacementCandidate,
        except currentNode: NodeID? = nil,
        margin: (Double) -> Double = { $0 }
    ) -> Target? {
        guard job.demand != nil else { return nil }
        var budget = Placement.exactTestLimit
        let others = existingNodes.indices.filter {
            existingNodes[$0].record.node != currentNode
                && job.agreementBlocker(at: existingNodes[$0].record.site, agreements) == nil
        }
        if let found = Placement.select(job, among: existingNodes, only: others, exactBudget: &budget),
            found.meetsDeadline
        {
            existingNodes[found.index].add(job)
            charge(job, at: existingNodes[found.index].record.site)
            return .node(existingNodes[found.index].record.node)
        }
        for number in candidates(for: job) {
            let wait = secondsUntilReady(for: number)
            guard var view = view(of: number), let delayedJob = job.paused(for: .seconds(saturating: margin(wait))),
                UnschedulableReason.firstBlocker(for: delayedJob, on: view) == nil, view.meetsDeadline(of: delayedJob),
                job.agreementBlocker(at: view.record.site, agreements) == nil
            else { continue }
            charge(job, at: view.record.site)
            let isNew = isNew(number)
            view.add(delayedJob)
            plannedViews[number] = view
            if isNew, !inventory.fleet.machines[number].power.isBilled {
                startableCounts[inventory.fleet.machines[number].classIndex] -= 1
            }
            return .machine(number, wait: wait, isNew: isNew)
        }
        return nil
    }

    private mutating func charge(_ job: PlacementCandidate, at site: SiteID) {
        agreements?.add(job.id, of: job.account, job.siteCharge, at: site)
    }

    /// Seconds until a job would finish on the best existing node, or nil if none can take it.
    func timeWithoutMachines(of job: PlacementCandidate) -> Double? {
        existingNodes.filter { UnschedulableReason.firstBlocker(for: job, on: $0)?.isTransient ?? true }.compactMap {
            $0.secondsToFinish(for: job)
        }.min()
    }

    /// The booting machine that would finish a job first, and the seconds until then.
    func fastestBootingMachine(for job: PlacementCandidate) -> (machine: Int, time: Double)? {
        inventory.records.indices.filter { inventory.fleet.machines[$0].power == .booting }.compactMap { number in
            guard let view = view(of: number), UnschedulableReason.firstBlocker(for: job, on: view) == nil,
                job.agreementBlocker(at: view.record.site, agreements) == nil
            else { return nil }
            return view.secondsToFinish(for: job).map { (machine: number, time: secondsUntilReady(for: number) + $0) }
        }.min { $0.time < $1.time }
    }

    /// Seconds until a job finishes on the machine planned for it.
    func secondsToFinish(of job: PlacementCandidate, on number: Int) -> Double {
        guard let demand = job.demand, let view = plannedViews[number] else { return 0 }
        let vcpus = view.record.vcpus.rawValue
        let work = view.demands.reduce(0) { $0 + $1.work }
        return min(
            demand.deadline,
            secondsUntilReady(for: number) + max(demand.work / min(demand.maximumVCPUs, vcpus), work / vcpus)
        )
    }

    private func view(of number: Int) -> NodeView? {
        plannedViews[number] ?? hypotheticalState.node(inventory.records[number].name).map { NodeView($0) }
    }

    private func isNew(_ number: Int) -> Bool {
        plannedViews[number] == nil && ![.on, .booting].contains(inventory.fleet.machines[number].power)
    }

    /// The usable machines: those already paid for, then new ones, then those whose class is in backoff.
    ///
    /// New ones are in the order of the account's preference for their sites, and then of price.
    private func candidates(for job: PlacementCandidate) -> [Int] {
        let account = inventory.state.shares.effectiveSettings(of: job.account)
        let fleet = inventory.fleet
        let now = inventory.now.seconds
        var tried: Set<[Int]> = []
        let usable = fleet.machines.indices.filter { number in
            let machine = fleet.machines[number]
            guard inventory.isHypothetical(number), !machine.isScaleUpDisabled, machine.jobCount == 0 else {
                return false
            }
            // Skip a machine that drains because its budget is spent. The drain would continue, so the job would only
            // wait and keep the machine from stopping.
            if inventory.records[number].power == .draining, fleet.isBudgetExhausted(machine.classIndex) {
                return false
            }
            guard isNew(number) else { return true }
            let settings = fleet.classes[machine.classIndex]
            guard
                machine.power == .stopping
                    ? settings.isAvailable && !settings.isPaused : startableCounts[machine.classIndex] > 0
            else { return false }
            // New machines of a class are identical, so one of them is enough to try.
            return !inventory.classes[machine.classIndex].nodes.isEmpty
                || tried.insert([machine.classIndex, Int(saturating: secondsUntilReady(for: number))]).inserted
        }
        func rank(_ number: Int) -> (Int, Int, Double, Double, Int) {
            let classIndex = fleet.machines[number].classIndex
            guard isNew(number) else { return (0, 0, 0, secondsUntilReady(for: number), number) }
            let preference = account.preference(for: inventory.classes[classIndex].site)
            return (
                fleet.isBackingOff(classIndex, now: now) ? 2 : 1, -preference, fleet.classes[classIndex].price,
                secondsUntilReady(for: number),
                number
            )
        }
        return usable.sorted { rank($0) < rank($1) }
    }

    /// Seconds until a machine can take a job.
    private func secondsUntilReady(for number: Int) -> Double {
        let machine = inventory.fleet.machines[number]
        let now = inventory.now.seconds
        let bootTime = max(0, inventory.fleet.readyTime(of: number, now: now) - now)
        let backoff = max(0, inventory.fleet.backoffEnd(of: machine.classIndex) - now)
        return switch machine.power {
        case .on, .draining: 0
        case .booting: bootTime
        // Stopping is assumed to take as long as starting.
        case .stopping: bootTime + max(bootTime, backoff)
        case .off, .suspended: bootTime + backoff
        }
    }
}

extension NodeView {
    /// Seconds until a job would finish here after all committed work, or nil if it has no deadline.
    fileprivate func secondsToFinish(for job: PlacementCandidate) -> Double? {
        let free = record.vcpus.rawValue - pinnedVCPUs
        guard let demand = job.demand, free > 0 else { return nil }
        let time = max(
            demand.work / min(demand.maximumVCPUs, free),
            demands.reduce(demand.work) { $0 + $1.work } / free
        )
        // Jobs with fixed CPU allocations may leave so little CPU that the predicted end would overflow a timestamp.
        return time < 1e9 ? time : nil
    }
}

extension Placement {
    /// Admits a deadline on condition that a machine is started, or returns nil if no machine would meet it.
    ///
    /// `without` is when the job would end on the existing nodes, if that is known.
    package static func admission(
        withMachineFor job: PlacementCandidate,
        without: Timestamp?,
        in state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp
    ) -> AdmissionSummary? {
        // A job with a reservation runs on the reserved nodes, so no machine would be started for it.
        guard !state.machines.classes.isEmpty, job.specification.scheduling.reservation == nil else { return nil }
        let inventory = MachineInventory(state, now: now)
        var provisioner = DeadlineProvisioner(
            inventory,
            hypotheticalState: inventory.stateWithAllMachines(),
            suspects: suspects
        )
        let waiting = DeadlineProvisioner.waitingJobs(in: state, now: now)
        guard waiting.count < DeadlineProvisioner.limit else { return nil }
        for record in waiting { _ = provisioner.place(PlacementCandidate(record, now: now)) }
        guard let deadline = job.deadline,
            case .machine(let number, _, let isNew) = provisioner.place(job, margin: MachineInventory.withSafetyMargin)
        else { return nil }
        let settings = inventory.settings(of: number)
        let time = provisioner.secondsToFinish(of: job, on: number)
        let plan =
            isNew
            ? inventory.costSummary([(number, time)])
            : "\(inventory.records[number].name), which is already being started"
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
