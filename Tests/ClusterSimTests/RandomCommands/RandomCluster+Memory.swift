import ClusterState
import JobModel

extension RandomCluster {
    func memoryCommand() -> MemoryCommand? {
        let growing = anyJob { $0.specification.resources.maxMemory != nil && $0.state.mayHaveContainer }
        guard let job = growing else { return nil }
        let amount = (job.memoryLimit ?? .zero) + dice.pick([dice.bytes, .gibibytes(4)])
        guard job.resources.memoryShortage != nil, dice.oneIn(2) else {
            return .reportMemoryShortage(job: job.id, incarnation: job.incarnation, used: amount, time: now)
        }
        let method = dice.pick(MemoryGrowth.Method.allCases)
        return .growMemory(MemoryGrowth(of: job, method, to: amount, because: "The node is full.", time: now))
    }
}

extension Invariant {
    static let ofMemory: [Self] = [
        .job("a memory shortage belongs to the job's current container") { job, _ in
            guard let shortage = job.resources.memoryShortage, job.state != .migrating else { return true }
            return job.state.mayHaveContainer && shortage.incarnation == job.incarnation && shortage.node == job.node
        },
        .cluster("memory grows within the job's maximum, and in place only within its node") { step in
            let raises = step.acceptance.decisions.filter { $0.decision.reason?.code.rawValue == "memoryRaised" }
            return raises.allSatisfy { raise in
                guard let job = step.state.job(raise.decision.job), let limit = job.memoryLimit,
                    limit <= job.specification.resources.maxMemory ?? .zero
                else { return false }
                guard job.state == .running, job.migrations.current == nil, let node = job.node else { return true }
                let others = step.state.activeJobs.filter { $0.id != job.id && $0.occupiedNodes.contains(node) }
                let total = others.compactMap(\.memoryLimit).reduce(limit, +)
                return total <= step.state.node(node)?.memory ?? .zero
            }
        },
    ]
}
