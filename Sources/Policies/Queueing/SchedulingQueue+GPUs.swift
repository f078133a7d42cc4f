package import ClusterModel

// Allocation of individual GPUs. If a node lists no devices, or a pool has no GPU request, only the GPU count is
// checked.
extension SchedulingQueue {
    /// The properties of a job that decide whether a node's GPUs can take it.
    struct GPUQuery {
        var pool: Int
        var account: Int
        /// The request in millionths of the largest GPU, or zero if the job needs none.
        var units: Int64
        var duration: Double
    }

    /// Sets a node's GPUs; call it after ``setNode(_:capacity:site:reserved:)``.
    ///
    /// A machine with reservations is split into several queue nodes, which all share the machine's devices.
    package mutating func setGPUs(_ devices: [GPUDevice]?, of node: Int, machine: Int, reserved: [Booking] = []) {
        gpuMachines[node] = devices == nil ? nil : machine
        guard let devices else { return }
        let capacity = nodes[node].capacity
        var limits = [GPUTimeline.Limit(from: -.infinity, until: .infinity, count: capacity.wholeGPUs)]
        for booking in reserved where booking.resources.gpus > 0 {
            let overlapping = reserved.filter { $0.from < booking.until && $0.until > booking.from }
            let unreserved = overlapping.reduce(capacity) { $0 - $1.resources }
            limits.append(GPUTimeline.Limit(from: booking.from, until: booking.until, count: unreserved.wholeGPUs))
        }
        gpuTimelines[machine, default: GPUTimeline()].devices = devices
        gpuTimelines[machine]?.limits[node] = limits
    }

    /// Sets the GPU request that all jobs of a pool have in common.
    package mutating func setGPURequest(_ request: GPURequest?, of pool: Int) { gpuRequests[pool] = request }

    /// The IDs of the devices that a job gets on each of its nodes if it starts at `start`.
    package func gpus(for entry: QueueEntry, on nodeIndices: [Int], start: Double, now: Double) -> [[String]] {
        let count = gpuRequests[entry.pool]?.count ?? 0
        var members: [Int: Int] = [:]
        return nodeIndices.map { node in
            members[node, default: 0] += 1
            let all = chooseGPUs(entry.gpuQuery, on: node, members: members[node] ?? 1, from: start, now: now) ?? []
            return all.suffix(count).map(\.id)
        }
    }

    func hasGPUs(_ query: GPUQuery, on node: Int, members: Int = 1, now: Double) -> Bool {
        query.units == 0 || chooseGPUs(query, on: node, members: members, from: now, now: now) != nil
    }

    /// Whether running jobs leave enough GPU capacity for a job, ignoring quotas and reservations.
    func hasUnusedGPUs(for entry: QueueEntry, on node: Int, now: Double) -> Bool {
        guard entry.size.gpus > 0, let machine = gpuMachines[node] else { return true }
        var queue = self
        var query = entry.gpuQuery
        queue.gpuTimelines[machine]?.limits = [:]
        query.units = .max
        return queue.hasGPUs(query, on: node, now: now)
    }

    /// Whether a fractional request would be placed on an unused GPU.
    func splitsGPU(_ entry: QueueEntry, on node: Int, now: Double) -> Bool {
        guard entry.size.gpus > 0, gpuRequests[entry.pool]?.share != nil,
            let device = chooseGPUs(entry.gpuQuery, on: node, from: now, now: now)?.first
        else { return false }
        return gpuTimeline(of: node)?.isInUse(device) == false
    }

    /// The earliest time at which both the GPUs and the other resources are free.
    ///
    /// `gap(t)` returns the first time at or after `t` at which the other resources are free.
    func firstTime(
        with query: GPUQuery,
        on node: Int,
        members: Int = 1,
        from: Double,
        now: Double,
        gap: (Double) -> Double?
    ) -> Double? {
        var moment = from
        while moment < .infinity, let start = gap(moment) {
            if query.units == 0 || chooseGPUs(query, on: node, members: members, from: start, now: now) != nil {
                return start
            }
            moment = gpuTimeline(of: node)?.nextEnd(after: start, now: now) ?? .infinity
        }
        return nil
    }

    /// Allocates or books devices for a job, and returns its largest use on any one node, in millionths of a GPU.
    @discardableResult
    mutating func holdGPUs(
        _ ids: [[String]],
        for entry: QueueEntry,
        on nodeIndices: [Int],
        from: Double,
        until: Double
    ) -> Int64 {
        guard let request = gpuRequests[entry.pool] else { return entry.size.gpus }
        var units = entry.size.gpus
        for (node, ids) in zip(nodeIndices, ids) {
            guard let machine = gpuMachines[node] else { continue }
            let hold = GPUTimeline.Hold(
                job: entry.id,
                node: node,
                account: entry.account,
                share: request.share,
                from: from,
                until: until
            )
            gpuTimelines[machine]?.add(hold, on: ids)
            guard let device = gpuTimelines[machine]?.devices.first(where: { $0.id == ids.first }) else { continue }
            units = max(units, request.units(of: device.memory))
        }
        return units
    }

    mutating func releaseGPUs(on node: Int, where shouldRemove: (GPUTimeline.Hold) -> Bool) {
        if let machine = gpuMachines[node] { gpuTimelines[machine]?.remove(where: shouldRemove) }
    }

    private func gpuTimeline(of node: Int) -> GPUTimeline? { gpuMachines[node].flatMap { gpuTimelines[$0] } }

    /// Chooses devices on a node.
    ///
    /// Returns nil if too few are free, and an empty list if only the GPU count is checked.
    private func chooseGPUs(
        _ query: GPUQuery,
        on node: Int,
        members: Int = 1,
        from: Double,
        now: Double
    ) -> [GPUDevice]? {
        guard let request = gpuRequests[query.pool], let timeline = gpuTimeline(of: node) else { return [] }
        let hold = GPUTimeline.Hold(
            job: JobID(rawValue: ""),
            node: node,
            account: query.account,
            share: request.share,
            from: from,
            until: from + query.duration
        )
        // The same amount of memory is a larger fraction of a smaller GPU, and may exceed the quota there.
        let atSite = accounts[query.account].siteQuotas[sites[node]]?.free.gpus ?? .max
        let maxUnits = max(query.units, min(accounts[query.account].quota.free.gpus, atSite))
        return timeline.choose(request.count * members, for: request, hold, maxUnits: maxUnits, now: now)
    }
}

extension QueueEntry {
    var gpuQuery: SchedulingQueue.GPUQuery {
        SchedulingQueue.GPUQuery(pool: pool, account: account, units: size.gpus, duration: duration)
    }
}

extension ResourceVector {
    /// The number of GPUs, rounded down.
    package var wholeGPUs: Int { Int(gpus / GPURequest.unitsPerDevice) }
}
