package import JobModel

// Budget accounting for mirrored jobs, which run in an external batch system such as Slurm. They consume the same
// allocation of core hours there as pilots (agents started as batch jobs), so the two share a budget.
extension ClusterState {
    /// The first machine class of pilots that has a budget, and the same site and owner as the given login node.
    package func budgetedClass(ofMirrorNode name: NodeID) -> ClassSettings? {
        guard let node = node(name) else { return nil }
        return machines.classes.first {
            $0.timeLimit != nil && $0.site == node.site && $0.owner == node.owner?.user
                && ($0.dayBudget != nil || $0.monthBudget != nil)
        }
    }

    /// The core hours that the running mirrored jobs of a login node have used; they are charged only at their end.
    package func unchargedCoreHours(onMirrorNode name: NodeID, at now: Timestamp) -> Double {
        activeJobs(on: name).reduce(0) { sum, job in
            guard job.state == .running, let cpus = job.mirror?.cpus, let start = job.incarnationStarted else {
                return sum
            }
            return sum + Double(cpus) * max(0, (now - start).inSeconds) / 3600
        }
    }

    /// Charges a mirrored job's core hours to the budget, if the command reported that its batch allocation has ended.
    mutating func chargeMirroredJob(after command: Command, _ acceptance: Acceptance) {
        guard !acceptance.usage.isEmpty else { return }
        switch command {
        case .job(.exited(let id, _, _, _, let time, _, _)), .flow(.mirror(let id, _, _, let time)):
            guard let job = job(id), job.specification.isMirrored, let settings = job.node.flatMap(budgetedClass)
            else { return }
            let hours = acceptance.usage.reduce(0) { $0 + $1.amounts.cpuHours }
            machines.charge(coreHours: hours, to: settings, at: time)
        default: break
        }
    }
}
