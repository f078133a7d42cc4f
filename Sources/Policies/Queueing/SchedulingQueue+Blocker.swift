import ClusterModel

// Explains why a job waits.
extension SchedulingQueue {
    /// The reason why a job cannot start.
    package enum Blocker: Sendable, Equatable {
        /// The quota does not allow this total, which includes the job.
        case quota(ResourceVector)
        /// Too few of a licence are free.
        case licence(LicenceTimelines.Need)
        /// No node is eligible, or none has enough free memory or GPUs.
        case nodes
        /// Only CPU is missing; this node has the most free, in thousandths of a vCPU.
        case vcpus(node: Int, free: Int64)
        /// The node is at its job limit, or either this job or a job on the node is exclusive.
        case jobs(node: Int)
        /// The node has capacity now, but the job would overlap a reservation.
        case reservation(node: Int, from: Double)
        /// These nodes have capacity, but jobs further ahead in the queue need it.
        case priority([Int])
        /// Only this many members of the gang fit now or, if `isPossible` is false, on empty nodes.
        case members(Int, isPossible: Bool)
    }

    /// Why a job did not start in the last pass, on the nodes that are not ruled out by a site's quota.
    package func blocker(to entry: QueueEntry, now: Double) -> Blocker {
        let account = accounts[entry.account]
        guard entry.accountCharge.fits(account.quota.free) else {
            return .quota(account.allocatedResources + entry.accountCharge)
        }
        if let need = licences.shortage(of: entry.licences, duration: 0, now: now) { return .licence(need) }
        if let gang = entry.gang { return blocker(to: gang, entry, now: now) }
        var found = Blocker.nodes
        var fittingNodes = [Int]()
        var last = -1
        var mostFree = Int64.min
        let set = allowedNodes(pools[entry.pool].nodes, within: siteLimits(for: entry, duration: 0, now: now))
        while let node = set.next(after: last) {
            last = node
            let need = nodes[node].clamped(entry.nodeAllocation)
            let free = nodes[node].free
            let until = nodes[node].freeUntil(for: need, isPreemptible: entry.isPreemptible, now: now)
            var unlimited = entry.gpuQuery
            unlimited.units = need.gpus == 0 ? 0 : .max
            if now + entry.duration <= until, hasGPUs(entry.gpuQuery, on: node, now: now) {
                fittingNodes.append(node)
            } else if now + entry.duration <= until, hasGPUs(unlimited, on: node, now: now) {
                found = .quota(account.allocatedResources + ResourceVector(gpus: GPURequest.unitsPerDevice))
                mostFree = .max
            } else if !hasUnusedGPUs(for: entry, on: node, now: now) {
                continue
            } else if need.fits(free) {
                found = .reservation(node: node, from: now + entry.duration <= until ? now : max(now, until))
                mostFree = .max
            } else if ResourceVector(memoryBytes: need.memoryBytes, gpus: need.gpus).fits(free),
                free.milliCPUs > mostFree
            {
                mostFree = free.milliCPUs
                found = free.jobs >= need.jobs ? .vcpus(node: node, free: max(0, free.milliCPUs)) : .jobs(node: node)
            }
        }
        return fittingNodes.isEmpty ? found : .priority(fittingNodes)
    }
}
