import JobModel
import ClusterState

extension NodeView {
    /// The devices that can take a job now, the best first.
    private func freeGPUs(for job: PlacementCandidate) -> [GPUDevice] {
        job.gpuRequest?.candidates(among: record.gpuDevices ?? []) { gpuClaims.load(on: $0, for: job.account) } ?? []
    }

    /// What a job holds here, or would get.
    func claims(of job: PlacementCandidate) -> [GPUClaim] {
        job.heldGPUs[record.node] ?? job.claims(on: freeGPUs(for: job).prefix(job.devices).map(\.id))
    }

    /// Whether the job's share would take a device that is still whole.
    func splitsGPU(for job: PlacementCandidate) -> Bool {
        guard job.gpuRequest?.share != nil, let best = freeGPUs(for: job).first else { return false }
        return !gpuClaims.contains { $0.device == best.id }
    }

    /// Says so when too little of its GPUs is free for a job.
    func gpuShortage(for job: PlacementCandidate) -> UnschedulableReason? {
        guard let request = job.gpuRequest else { return nil }
        guard let devices = record.gpuDevices, devices.count >= request.count else {
            let free = max(0, record.deviceCount - deviceCount)
            return free < request.count ? .devices(free: free, total: record.deviceCount, wanted: request.count) : nil
        }
        let free = freeGPUs(for: job).count
        guard free < request.count else { return nil }
        let healthy = devices.filter { $0.fault == nil && request.suits($0) }
        guard healthy.count >= request.count else { return .gpu(.unhealthy) }
        guard let share = request.share else {
            return .devices(free: free, total: healthy.count, wanted: request.count)
        }
        var most = (free: ByteCount.zero, total: ByteCount.zero)
        var isKept = false
        for var device in healthy {
            let load = gpuClaims.load(on: device, for: job.account)
            let amounts = (free: load.freeMemory(of: device), total: device.memory)
            if amounts > most { most = amounts }
            device.sharesAcrossAccounts = true
            if share <= load.freeMemory(of: device) { isKept = true }
        }
        return .gpu(.memory(free: most.free, total: most.total, wanted: share, isKeptByAccount: isKept))
    }

    /// Which of `candidates` must leave so that a job finds its GPUs, sparing the last ones; nil if all are too few.
    func holders(
        ofGPUsFor job: PlacementCandidate,
        among candidates: [JobID],
        of present: [PlacementCandidate]
    ) -> Set<JobID>? {
        guard job.devices > 0 else { return [] }
        let holders = present.filter { $0.devices > 0 }
        func isEnough(_ leaving: Set<JobID>) -> Bool {
            var view = withoutJobs
            for other in holders where !leaving.contains(other.id) { view.add(other) }
            return view.gpuShortage(for: job) == nil
        }
        var leaving = Set(candidates).intersection(holders.map(\.id))
        guard isEnough(leaving) else { return nil }
        for id in candidates.reversed() where leaving.contains(id) && isEnough(leaving.subtracting([id])) {
            leaving.remove(id)
        }
        return leaving
    }
}

extension PlacementCandidate {
    fileprivate var account: AccountID { specification.scheduling.account ?? AccountID(rawValue: submitter?.rawValue ?? "") }

    func claims(on ids: [String]) -> [GPUClaim] {
        ids.map { GPUClaim(device: $0, share: gpuRequest?.share, account: account) }
    }
}
