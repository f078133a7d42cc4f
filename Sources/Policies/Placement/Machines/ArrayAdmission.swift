package import JobModel
package import ClusterState
import Elasticity

// Admission control for arrays that need more machines to meet their deadline. The queue is simulated with and without
// the machines that autoscaling would start. A deadline is guaranteed only if it is met with a safety margin and no
// array that was admitted earlier becomes late.
extension Placement {
    /// The most arrays with admitted deadlines at a time, since every later admission simulates each of them.
    private static let admittedArrayLimit = 4

    /// Predicts how autoscaling affects the deadline of an array that is being submitted.
    ///
    /// The verdict is best effort unless `mayGuarantee` is set and the deadline can be guaranteed. Returns nil if the
    /// array is on time without new machines, none would be started, or the queue is too long to simulate.
    package static func admission(
        ofArray submission: Submission,
        mayGuarantee: Bool,
        in state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp
    ) -> AdmissionSummary? {
        guard !state.machines.classes.isEmpty, submission.specification.plannedObjective != nil else { return nil }
        return admission(ofArray: submission.id, mayGuarantee: mayGuarantee, in: state, suspects: suspects, now: now) {
            var submission = submission
            submission.admission = AdmissionSummary(verdict: $0, reason: "")
            return .flow(.submitTogether(first: submission, others: []))
        }
    }

    /// Decides on a new or existing array; `makeCommand` returns the command that would record a given verdict.
    static func admission(
        ofArray id: JobID,
        mayGuarantee: Bool,
        in state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp,
        makeCommand: (AdmissionSummary.Verdict) -> Command
    ) -> AdmissionSummary? {
        func stateAfterSubmitting(as verdict: AdmissionSummary.Verdict) -> ClusterState {
            var after = state
            _ = after.apply(makeCommand(verdict))
            return after
        }
        let asBestEffort = stateAfterSubmitting(as: .bestEffort)
        guard let array = asBestEffort.job(id), let deadline = array.deadlineOfTasks else { return nil }
        var simulation = ScalingSimulation(asBestEffort, suspects: suspects, now: now)
        // An array that is on time needs no new machines. The exception is a run of a schedule (it has an `index`),
        // which may be on time only because its machines were started in advance.
        guard let endWithoutScaling = simulation.projection(of: array)?.end,
            endWithoutScaling > deadline.seconds || array.index != nil
        else {
            return nil
        }
        let isOnTimeAlready = endWithoutScaling <= deadline.seconds
        func summary(_ verdict: AdmissionSummary.Verdict, _ simulation: inout ScalingSimulation) -> AdmissionSummary? {
            let new = simulation.startMachines()
            guard let withMachines = simulation.projection(of: array) else { return nil }
            if isOnTimeAlready {
                guard verdict.isAdmitted, !withMachines.lastUse.isEmpty,
                    simulation.endsSafely(withMachines.end, before: deadline)
                else {
                    return nil
                }
                let used = withMachines.lastUse.sorted { $0.key < $1.key }.map { ($0.key, $0.value - now.seconds) }
                let reason =
                    "On time with \(simulation.inventory.costSummary(used)), which the leader has started or is about to."
                return AdmissionSummary(
                    verdict: verdict,
                    reason: reason,
                    predictedEnd: Timestamp(seconds: withMachines.end),
                    deadline: deadline
                )
            }
            guard withMachines.end < endWithoutScaling else { return nil }
            let used = new.compactMap { machine in withMachines.lastUse[machine].map { (machine, $0 - now.seconds) } }
            guard !used.isEmpty, !verdict.isAdmitted || simulation.endsSafely(withMachines.end, before: deadline) else {
                return nil
            }
            func lateness(_ end: Double) -> String { "\((Timestamp(seconds: end) - deadline).text) late" }
            let outcome = withMachines.end <= deadline.seconds ? "On time" : "It is \(lateness(withMachines.end)) even"
            let otherwise = endWithoutScaling < .infinity ? lateness(endWithoutScaling) : "no node can run it"
            return AdmissionSummary(
                verdict: verdict,
                reason:
                    "\(outcome) with \(simulation.inventory.costSummary(used)); without \(used.count == 1 ? "it" : "them") \(otherwise).",
                predictedEnd: Timestamp(seconds: withMachines.end),
                deadline: deadline
            )
        }
        // Guarantee nothing for an array that requests disk space, which the simulation does not model.
        if mayGuarantee, array.specification.container.disk == nil, !array.specification.hasFixedCPUs,
            mayAdmitArray(in: state, now: now)
        {
            let after = stateAfterSubmitting(as: .feasibleAfterScaling)
            var admittedSimulation = ScalingSimulation(after, suspects: suspects, now: now)
            if let admitted = summary(.feasibleAfterScaling, &admittedSimulation),
                self.array(lateIn: after, since: state, suspects: suspects, now: now) == nil
            {
                return admitted
            }
        }
        return summary(.bestEffort, &simulation)
    }

    /// Whether another array may be admitted.
    ///
    /// No array is admitted while an admitted job waits, because the tasks might take the vCPUs that the job needs.
    private static func mayAdmitArray(in state: ClusterState, now: Timestamp) -> Bool {
        state.admittedArrays(at: now).count < admittedArrayLimit
            && !state.deadlineJobs.contains {
                $0.state == .queued && $0.assignment == nil && $0.admission?.verdict == .feasible && !$0.isOnHold
                    && $0.deadline ?? now > now
            }
    }

    /// Finds an admitted array or workflow that is on time in `old` but at risk in `new`, even with autoscaling.
    static func array(
        lateIn new: ClusterState,
        since old: ClusterState,
        except excludedIDs: Set<JobID> = [],
        suspects: Set<NodeID>,
        now: Timestamp
    ) -> JobRecord? {
        let shared = SharedAdmission(state: old, suspects: suspects, now: now)
        if let owner = shared.firstOwner(lateIn: new, except: excludedIDs) { return owner }
        let arrays = old.admittedArrays(at: now).filter { !excludedIDs.contains($0.id) }
        guard !arrays.isEmpty else { return nil }
        var before = ScalingSimulation(old, suspects: suspects, now: now)
        var after = ScalingSimulation(new, suspects: suspects, now: now)
        _ = before.startMachines()
        _ = after.startMachines()
        return arrays.first { array in
            guard let deadline = array.deadlineOfTasks, let previousEnd = before.projection(of: array)?.end,
                previousEnd <= deadline.seconds
            else { return false }
            let end = after.projection(of: array)?.end ?? .infinity
            return end > previousEnd + 0.001 && !after.endsSafely(end, before: deadline)
        }
    }

    /// A state's machines and demand, for simulating what autoscaling would do.
    struct ScalingSimulation {
        private(set) var inventory: MachineInventory
        private let demand: Demand

        init(_ state: ClusterState, suspects: Set<NodeID>, now: Timestamp) {
            var scheduler = Scheduler()
            inventory = MachineInventory(state, now: now)
            demand = scheduler.demand(on: inventory, hypothetical: inventory.stateWithAllMachines(), suspects: suspects)
        }

        /// Starts the machines that the leader would start, and returns their indices.
        mutating func startMachines() -> [Int] {
            let orders = inventory.fleet.reconcile(at: demand, now: inventory.now.seconds).orders
            return orders.filter { $0.action == .start || $0.action == .wake }.map(\.machine)
        }

        func projection(of array: JobRecord) -> Fleet.Projection? { inventory.projection(of: array, demand) }

        func projection(ofJob id: JobID) -> Fleet.Projection? {
            inventory.fleet.projection(of: id, tasks: 1, demand, now: inventory.now.seconds)
        }

        func endsSafely(_ end: Double, before deadline: Timestamp) -> Bool {
            MachineInventory.withSafetyMargin(end - inventory.now.seconds) <= (deadline - inventory.now).inSeconds
        }
    }
}

extension ClusterState {
    /// The arrays whose admitted deadlines have not passed.
    func admittedArrays(at now: Timestamp) -> [JobRecord] {
        jobs(in: .admittedArrays).filter { $0.deadlineOfTasks ?? now > now }
    }
}
