package import ClusterState
package import JobModel

/// Admission control for the deadline of a whole array or workflow, on the nodes that exist.
///
/// A deadline is admitted if the simulated work ends with a safety margin, and no admitted array or workflow loses its
/// own margin. The verdict is best effort while the end cannot be predicted.
package struct SharedAdmission: Sendable {
    /// The most admitted arrays and workflows, since every later admission simulates all of them.
    private static let admittedLimit = 32

    private let state: ClusterState
    private let suspects: Set<NodeID>
    private let now: Timestamp

    package init(state: ClusterState, suspects: Set<NodeID>, now: Timestamp) {
        self.state = state
        self.suspects = suspects
        self.now = now
    }

    /// The verdict on the first of the jobs that are submitted together; nil if it has no shared deadline.
    package func verdict(onSubmitting submissions: [Submission]) -> AdmissionSummary? {
        var after = state
        var candidates = submissions
        // Rename jobs whose names are taken, which a dry run allows but the submission below would refuse.
        for position in candidates.indices {
            let job = candidates[position]
            guard state.conflictingJob(named: job.specification.name, for: job.submitter) != nil else { continue }
            candidates[position].specification.name += " (new)"
        }
        guard let first = candidates.first else { return nil }
        _ = after.apply(.flow(.submitTogether(first: first, others: Array(candidates.dropFirst()))))
        guard let owner = after.job(first.id), owner.sharedDeadline != nil, !owner.state.isFinal else { return nil }
        return Self(state: after, suspects: suspects, now: now).verdict(on: owner)
    }

    /// The verdict on an array or workflow that is already submitted, ignoring any earlier admission.
    func verdict(on owner: JobRecord) -> AdmissionSummary {
        let work: SharedWork
        do { work = try SharedWork(of: owner, in: state, now: now) } catch {
            return bestEffortVerdict(owner, error.text)
        }
        let others = state.admittedSharedWork(at: now).filter { $0.owner.id != owner.id }
        guard others.count < Self.admittedLimit else {
            return bestEffortVerdict(
                owner,
                "\(Self.admittedLimit) arrays and workflows have admitted deadlines already"
            )
        }
        guard state.admittedArrays(at: now).isEmpty else {
            return bestEffortVerdict(owner, "an array that was admitted with new machines needs all nodes")
        }
        let ends = predictedEnds(of: others + [work], in: state)
        let end = ends[owner.id] ?? .infinity
        let result = summary(of: work, end: end, isOnTime: hasMargin(work, end: end))
        guard result.verdict.isAdmitted, firstDelayed(among: others, to: ends) != nil else { return result }
        return AdmissionSummary(
            verdict: .infeasible,
            reason: "The admitted deadline of another array or workflow needs the capacity that it would take.",
            deadline: work.deadline
        )
    }

    /// New verdicts on the admitted arrays and workflows.
    ///
    /// Unlike a first admission, a review requires no safety margin.
    func updatedVerdicts() -> [(owner: JobRecord, verdict: AdmissionSummary)] {
        let works = state.admittedSharedWork(at: now)
        let ends = predictedEnds(of: works, in: state)
        var result: [(owner: JobRecord, verdict: AdmissionSummary)] = []
        for owner in state.jobs(in: .admittedSharedDeadlines) where ends[owner.id] == nil {
            result.append((owner, verdict(on: owner)))
        }
        for work in works {
            let end = ends[work.owner.id] ?? .infinity
            result.append((work.owner, summary(of: work, end: end, isOnTime: end <= work.deadline.seconds)))
            // Stop here, because the later deadlines may be met once this work has lost its guarantee.
            if end > work.deadline.seconds { break }
        }
        return result
    }

    /// Finds an admitted array or workflow that the state `new` delays so much that it loses its safety margin.
    package func firstOwner(lateIn new: ClusterState, except excludedIDs: Set<JobID> = []) -> JobRecord? {
        guard state.count(of: .admittedSharedDeadlines) > 0 else { return nil }
        let ends = predictedEnds(of: new.admittedSharedWork(at: now), in: new).filter { !excludedIDs.contains($0.key) }
        return firstDelayed(among: state.admittedSharedWork(at: now), to: ends)
    }

    private func firstDelayed(among works: [SharedWork], to newEnds: [JobID: Double]) -> JobRecord? {
        let tight = works.filter { work in newEnds[work.owner.id].map { !hasMargin(work, end: $0) } ?? false }
        guard !tight.isEmpty else { return nil }
        let oldEnds = predictedEnds(of: works, in: state)
        return tight.map(\.owner).first { newEnds[$0.id, default: 0] > oldEnds[$0.id, default: 0] + 0.001 }
    }

    private func predictedEnds(of works: [SharedWork], in state: ClusterState) -> [JobID: Double] {
        SharedWorkSimulation.predictedEnds(of: works, in: state, suspects: suspects, now: now)
    }

    private func hasMargin(_ work: SharedWork, end: Double) -> Bool {
        MachineInventory.withSafetyMargin(end - now.seconds) <= (work.deadline - now).inSeconds
    }

    private func bestEffortVerdict(_ owner: JobRecord, _ cause: String) -> AdmissionSummary {
        AdmissionSummary(
            verdict: .bestEffort,
            reason: "Its deadline is not guaranteed: \(cause).",
            deadline: owner.sharedDeadline
        )
    }

    private func summary(of work: SharedWork, end: Double, isOnTime: Bool) -> AdmissionSummary {
        guard end < .infinity else {
            return bestEffortVerdict(
                work.owner,
                "it is not known when nodes and quota will have capacity for all of its jobs"
            )
        }
        let subject = "The deadline of the whole \(work.owner.role.noun)"
        let needed = Duration.seconds(saturating: MachineInventory.withSafetyMargin(end - now.seconds).rounded(.up))
        let plan = "its remaining work takes \(needed.text) on the existing nodes, with a safety margin"
        return AdmissionSummary(
            verdict: isOnTime ? .feasible : .infeasible,
            reason:
                "\(subject) \(isOnTime ? "is admitted" : "cannot be guaranteed"): "
                + "\(plan).\(Self.describeEstimates(of: work))",
            predictedEnd: Timestamp(seconds: end),
            deadline: work.deadline
        )
    }

    /// Describes up to three of the work estimates on which a verdict is based.
    private static func describeEstimates(of work: SharedWork) -> String {
        let sentences: [String] = work.stages.compactMap { stage in
            let job = stage.record.specification
            guard job.hasBareDeadline, let estimate = job.estimate else { return nil }
            return " " + (stage.record.id == work.owner.id ? "" : "'\(job.name)': ") + estimate.message(about: job)
        }
        return sentences.prefix(3).joined()
    }
}
