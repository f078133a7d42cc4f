import JobModel
import ClusterState

extension NodeView {
    /// The devices that can take a job now, the best first.
    private func freeGPUs(for job: PlacementCandidate) -> [GPUDevice] {
        job.gpuRequest?.candidates(among: record.gpuDevices ?? []) { gpuClaims.load(on: $0, for: job.account) } ?? []
    }

    /// The GPUs that a job holds on this node, or would be given.
    func claims(of job: PlacementCandidate) -> [GPUClaim] {
        job.heldGPUs[record.node] ?? job.claims(on: freeGPUs(for: job).prefix(job.gpuCount).map(\.id))
    }

    /// Whether a request for part of a GPU would be placed on a GPU that is still completely free.
    func splitsGPU(for job: PlacementCandidate) -> Bool {
        guard job.gpuRequest?.share != nil, let best = freeGPUs(for: job).first else { return false }
        return !gpuClaims.contains { $0.device == best.id }
    }

    /// Why the node's free GPUs do not suffice for a job, or nil if they do.
    func gpuShortage(for job: PlacementCandidate) -> UnschedulableReason? {
        guard let request = job.gpuRequest else { return nil }
        guard let devices = record.gpuDevices, devices.count >= request.count else {
            let free = max(0, record.deviceCount - deviceCount)
            return free < request.count ? .devices(free: free, total: record.deviceCount, wanted: request.count) : nil
        }
        let free = freeGPUs(for: job).count
        guard free < request.count else { return nil }
        let healthy = devices.filter { $0.fault == nil && request.isSatisfiedBy($0) }
        guard healthy.count >= request.count else { return .gpu(.unhealthy) }
        guard let share = request.share else {
            return .devices(free: free, total: healthy.count, wanted: request.count)
        }
        var mostFreeDevice = (free: ByteCount.zero, total: ByteCount.zero)
        var fitsIfShared = false
        for var device in healthy {
            let load = gpuClaims.load(on: device, for: job.account)
            let amounts = (free: load.freeMemory(of: device), total: device.memory)
            if amounts > mostFreeDevice { mostFreeDevice = amounts }
            device.sharesAcrossAccounts = true
            if share <= load.freeMemory(of: device) { fitsIfShared = true }
        }
        return .gpu(
            .memory(
                free: mostFreeDevice.free,
                total: mostFreeDevice.total,
                wanted: share,
                isBlockedByAccount: fitsIfShared
            )
        )
    }

    /// A minimal set of `candidates` to evict so that a job gets its GPUs, sparing later candidates first.
    ///
    /// Returns nil if evicting all of them is not enough.
    func jobsToEvict(
        freeingGPUsFor job: PlacementCandidate,
        among candidates: [JobID],
        of present: [PlacementCandidate]
    ) -> Set<JobID>? {
        guard job.gpuCount > 0 else { return [] }
        let holders = present.filter { $0.gpuCount > 0 }
        func isEnough(_ victims: Set<JobID>) -> Bool {
            var view = withoutJobs
            for other in holders where !victims.contains(other.id) { view.add(other) }
            return view.gpuShortage(for: job) == nil
        }
        var victims = Set(candidates).intersection(holders.map(\.id))
        guard isEnough(victims) else { return nil }
        for id in candidates.reversed() where victims.contains(id) && isEnough(victims.subtracting([id])) {
            victims.remove(id)
        }
        return victims
    }
}

extension PlacementCandidate {
    func claims(on ids: [String]) -> [GPUClaim] {
        ids.map { GPUClaim(device: $0, share: gpuRequest?.share, account: account) }
    }
}
