package import JobModel
package import ClusterState
import Elasticity

// Admits the deadlines of arrays that need more machines, and says what would make them late afterwards.
extension Placement {
    /// Arrays with admitted deadlines at one time: each is rehearsed for every later deadline.
    private static let promisedArrayLimit = 4

    /// What the machines that would be started for an array do for its deadline.
    ///
    /// Nil when it is on time without them, when none would come, and when the queue is too long to rehearse.
    /// With `mayPromise` it is admitted if they keep the deadline and no other one suffers; else it is best effort.
    package static func admission(
        ofArray submission: Submission,
        mayPromise: Bool,
        in state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp
    ) -> AdmissionSummary? {
        guard !state.machines.classes.isEmpty, submission.specification.objective != nil else { return nil }
        return admission(ofArray: submission.id, mayPromise: mayPromise, in: state, suspects: suspects, now: now) {
            var submission = submission
            submission.admission = AdmissionSummary(verdict: $0, reason: "")
            return .flow(.submitTogether(first: submission, others: []))
        }
    }

    /// The same for an array that `entering` gives a verdict, whether the state has it or not.
    static func admission(
        ofArray id: JobID,
        mayPromise: Bool,
        in state: ClusterState,
        suspects: Set<NodeID>,
        now: Timestamp,
        entering: (AdmissionSummary.Verdict) -> Command
    ) -> AdmissionSummary? {
        func entered(as verdict: AdmissionSummary.Verdict) -> ClusterState {
            var after = state
            _ = after.apply(entering(verdict))
            return after
        }
        let inTurn = entered(as: .bestEffort)
        guard let array = inTurn.job(id), let deadline = array.deadlineOfTasks else { return nil }
        var growth = Growth(inTurn, suspects: suspects, now: now)
        // The machines for a turn are started before it comes.
        guard let without = growth.course(of: array)?.end, without > deadline.seconds || array.index != nil else {
            return nil
        }
        let isForeseen = without <= deadline.seconds
        func summary(_ verdict: AdmissionSummary.Verdict, _ growth: inout Growth) -> AdmissionSummary? {
            let new = growth.startMachines()
            guard let with = growth.course(of: array) else { return nil }
            if isForeseen {
                guard verdict.isAdmitted, !with.lastUse.isEmpty, growth.isSurely(with.end, before: deadline) else {
                    return nil
                }
                let used = with.lastUse.sorted { $0.key < $1.key }.map { ($0.key, $0.value - now.seconds) }
                let reason =
                    "On time with \(growth.inventory.offer(used)), which the leader has started or is about to."
                return AdmissionSummary(
                    verdict: verdict,
                    reason: reason,
                    predictedEnd: Timestamp(seconds: with.end),
                    deadline: deadline
                )
            }
            guard with.end < without else { return nil }
            let used = new.compactMap { machine in with.lastUse[machine].map { (machine, $0 - now.seconds) } }
            guard !used.isEmpty, !verdict.isAdmitted || growth.isSurely(with.end, before: deadline) else { return nil }
            func lateness(_ end: Double) -> String { "\((Timestamp(seconds: end) - deadline).text) late" }
            let outcome = with.end <= deadline.seconds ? "On time" : "It is \(lateness(with.end)) even"
            let otherwise = without < .infinity ? lateness(without) : "no node can run it"
            return AdmissionSummary(
                verdict: verdict,
                reason:
                    "\(outcome) with \(growth.inventory.offer(used)); without \(used.count == 1 ? "it" : "them") \(otherwise).",
                predictedEnd: Timestamp(seconds: with.end),
                deadline: deadline
            )
        }
        // Rehearsals know nothing of disks.
        if mayPromise, array.specification.container.disk == nil, !array.specification.hasFixedCPUs,
            mayAdmitArray(in: state, now: now)
        {
            let after = entered(as: .feasibleAfterScaling)
            var first = Growth(after, suspects: suspects, now: now)
            if let promise = summary(.feasibleAfterScaling, &first),
                self.array(lateIn: after, since: state, suspects: suspects, now: now) == nil
            {
                return promise
            }
        }
        return summary(.bestEffort, &growth)
    }

    /// A deadline that waits for room was admitted on vCPUs which tasks might hold by then.
    private static func mayAdmitArray(in state: ClusterState, now: Timestamp) -> Bool {
        state.promisedArrays(at: now).count < promisedArrayLimit
            && !(state.activeJobs + state.jobs(in: .waitingDeadline)).contains {
                $0.state == .queued && $0.assignment == nil && $0.admission?.verdict == .feasible && !$0.isOnHold
                    && $0.deadline ?? now > now
            }
    }

    /// An array whose admitted deadline is kept in one state and not surely in the next, whatever machines may come.
    static func array(
        lateIn new: ClusterState,
        since old: ClusterState,
        except own: Set<JobID> = [],
        suspects: Set<NodeID>,
        now: Timestamp
    ) -> JobRecord? {
        let arrays = old.promisedArrays(at: now).filter { !own.contains($0.id) }
        guard !arrays.isEmpty else { return nil }
        var before = Growth(old, suspects: suspects, now: now)
        var after = Growth(new, suspects: suspects, now: now)
        _ = (before.startMachines(), after.startMachines())
        return arrays.first { array in
            guard let deadline = array.deadlineOfTasks, let was = before.course(of: array)?.end, was <= deadline.seconds
            else { return false }
            let end = after.course(of: array)?.end ?? .infinity
            return end > was + 0.001 && !after.isSurely(end, before: deadline)
        }
    }

    /// The machines of a state with the work for them, to be rehearsed.
    struct Growth {
        private(set) var inventory: MachineInventory
        private let demand: Demand

        init(_ state: ClusterState, suspects: Set<NodeID>, now: Timestamp) {
            var scheduler = Scheduler()
            inventory = MachineInventory(state, now: now)
            demand = scheduler.demand(on: inventory, supposed: inventory.supposedState(), suspects: suspects)
        }

        /// Starts those that the leader would, and gives their numbers.
        mutating func startMachines() -> [Int] {
            let orders = inventory.fleet.look(at: demand, now: inventory.now.seconds).orders
            return orders.filter { $0.action == .start || $0.action == .wake }.map(\.machine)
        }

        func course(of array: JobRecord) -> Fleet.Course? { inventory.course(of: array, demand) }

        func course(ofJob id: JobID) -> Fleet.Course? {
            inventory.fleet.course(of: id, tasks: 1, demand, now: inventory.now.seconds)
        }

        func isSurely(_ end: Double, before deadline: Timestamp) -> Bool {
            MachineInventory.stretched(end - inventory.now.seconds) <= (deadline - inventory.now).inSeconds
        }
    }
}

extension ClusterState {
    /// The arrays whose deadlines were admitted and are still to come.
    func promisedArrays(at now: Timestamp) -> [JobRecord] {
        jobs(in: .admittedArrays).filter { $0.deadlineOfTasks ?? now > now }
    }
}
