package import JobModel

// Keeps automatic increases of jobs' memory limits within node capacity and account quotas.
extension ClusterState {
    /// The highest memory limit that a running job can have on a node, given the limits of the other jobs there.
    package func memoryAvailable(to job: JobRecord, on name: NodeID) -> ByteCount {
        jobs(in: .on(name)).reduce(node(name)?.memory ?? .zero) { free, other in
            other.id != job.id && other.occupiedNodes.contains(name) ? free - (other.memoryLimit ?? .zero) : free
        }
    }

    /// The highest memory limit that the account's quota leaves for a running job, given the account's other jobs.
    package func memoryQuotaAvailable(to job: JobRecord) -> ByteCount {
        guard let quota = shares.effectiveSettings(of: job.shareAccount).quota.memory else { return .bytes(.max) }
        // Sum over the jobs, because the usage ledger omits jobs that have not started yet or run on user-owned nodes.
        return jobs(in: .active).reduce(quota) { free, other in
            let isCounted = other.id != job.id && other.shareAccount == job.shareAccount && !other.occupiedNodes.isEmpty
            return isCounted ? free - (other.memoryLimit ?? .zero) : free
        }
    }

    mutating func accept(_ command: MemoryCommand) throws(Refusal) -> Acceptance {
        // Another job may have been placed since the leader planned this.
        if case .growMemory(let growth) = command, growth.method == .live, let record = job(growth.job),
            let target = growth.destination ?? record.node,
            growth.limit > min(memoryAvailable(to: record, on: target), memoryQuotaAvailable(to: record))
        {
            throw Refusal(.exhausted, "Job \(record.id) cannot have \(growth.limit) of memory on node \(target) now.")
        }
        return try jobTable.apply(command, in: context)
    }
}
