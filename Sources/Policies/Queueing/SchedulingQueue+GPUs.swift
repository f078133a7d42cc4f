package import ClusterModel

// Single GPUs. On a node that lists none, and in a pool without a request, only their number counts.
extension SchedulingQueue {
    /// What decides whether the devices of a node can take a job.
    struct GPUQuery {
        var pool: Int
        var account: Int
        /// What the job counts as on the largest device; zero if it needs none.
        var units: Int64
        var duration: Double
    }

    /// Lists the devices of a node after ``setNode(_:capacity:site:reserved:)``; the parts of a machine have the same.
    package mutating func setGPUs(_ devices: [GPUDevice]?, of node: Int, machine: Int, reserved: [Booking] = []) {
        gpuMachines[node] = devices == nil ? nil : machine
        guard let devices else { return }
        let capacity = nodes[node].capacity
        var limits = [GPUTimeline.Limit(from: -.infinity, until: .infinity, count: capacity.wholeGPUs)]
        for booking in reserved where booking.resources.gpus > 0 {
            let together = reserved.filter { $0.from < booking.until && $0.until > booking.from }
            let left = together.reduce(capacity) { $0 - $1.resources }
            limits.append(GPUTimeline.Limit(from: booking.from, until: booking.until, count: left.wholeGPUs))
        }
        gpuTimelines[machine, default: GPUTimeline()].devices = devices
        gpuTimelines[machine]?.limits[node] = limits
    }

    /// Says which GPUs the jobs of a pool need.
    package mutating func setGPURequest(_ request: GPURequest?, of pool: Int) { gpuRequests[pool] = request }

    /// The IDs of the devices that a job gets on each of its nodes if it starts at `start`.
    package func gpus(for entry: QueueEntry, on places: [Int], start: Double, now: Double) -> [[String]] {
        let count = gpuRequests[entry.pool]?.count ?? 0
        var members: [Int: Int] = [:]
        return places.map { node in
            members[node, default: 0] += 1
            let all = gpus(entry.gpuQuery, on: node, members: members[node] ?? 1, from: start, now: now) ?? []
            return all.suffix(count).map(\.id)
        }
    }

    func hasGPUs(_ query: GPUQuery, on node: Int, members: Int = 1, now: Double) -> Bool {
        query.units == 0 || gpus(query, on: node, members: members, from: now, now: now) != nil
    }

    /// Whether running jobs leave enough of the devices, whatever quota and reservations say.
    func hasUnusedGPUs(for entry: QueueEntry, on node: Int, now: Double) -> Bool {
        guard entry.size.gpus > 0, let machine = gpuMachines[node] else { return true }
        var queue = self
        var query = entry.gpuQuery
        queue.gpuTimelines[machine]?.limits = [:]
        query.units = .max
        return queue.hasGPUs(query, on: node, now: now)
    }

    /// Whether a share would take a device that is still whole.
    func splitsGPU(_ entry: QueueEntry, on node: Int, now: Double) -> Bool {
        guard entry.size.gpus > 0, gpuRequests[entry.pool]?.share != nil,
            let device = gpus(entry.gpuQuery, on: node, from: now, now: now)?.first
        else { return false }
        return gpuTimeline(of: node)?.isInUse(device) == false
    }

    /// The first moment at which the devices are free, and `gap` finds everything else free too.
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
            if query.units == 0 || gpus(query, on: node, members: members, from: start, now: now) != nil {
                return start
            }
            moment = gpuTimeline(of: node)?.nextEnd(after: start, now: now) ?? .infinity
        }
        return nil
    }

    /// Gives a job devices, and returns the most that they count as on one node.
    @discardableResult
    mutating func hold(_ ids: [[String]], for entry: QueueEntry, on places: [Int], from: Double, until: Double) -> Int64 {
        guard let request = gpuRequests[entry.pool] else { return entry.size.gpus }
        var units = entry.size.gpus
        for (node, ids) in zip(places, ids) {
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

    mutating func releaseGPUs(on node: Int, where isOver: (GPUTimeline.Hold) -> Bool) {
        if let machine = gpuMachines[node] { gpuTimelines[machine]?.remove(where: isOver) }
    }

    private func gpuTimeline(of node: Int) -> GPUTimeline? { gpuMachines[node].flatMap { gpuTimelines[$0] } }

    /// Nil if too few are free; empty where only their number counts.
    private func gpus(_ query: GPUQuery, on node: Int, members: Int = 1, from: Double, now: Double) -> [GPUDevice]? {
        guard let request = gpuRequests[query.pool], let timeline = gpuTimeline(of: node) else { return [] }
        let hold = GPUTimeline.Hold(
            job: JobID(rawValue: ""),
            node: node,
            account: query.account,
            share: request.share,
            from: from,
            until: from + query.duration
        )
        // A share is a larger fraction of a smaller device, which the quota may not allow.
        let mostUnits = max(query.units, accounts[query.account].quota.free.gpus)
        return timeline.choose(request.count * members, for: request, hold, mostUnits: mostUnits, now: now)
    }
}

extension QueueEntry {
    var gpuQuery: SchedulingQueue.GPUQuery { SchedulingQueue.GPUQuery(pool: pool, account: account, units: size.gpus, duration: duration) }
}

extension ResourceVector {
    /// Its GPUs, rounded down.
    package var wholeGPUs: Int { Int(gpus / GPURequest.unitsPerDevice) }
}
