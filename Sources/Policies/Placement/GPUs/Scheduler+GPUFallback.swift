import JobModel
import ClusterState
import Queueing

// Places the jobs that accept a remote GPU or none. Such a job is in the queue without GPUs, so a pass offers it in its
// turn wherever its other resources fit. Its GPUs are then looked for under the bookings of that pass.
extension Scheduler {
    /// Chooses local GPUs, or else a remote one, or else none; nil if the job needs a GPU and none is free.
    mutating func chooseGPUSource(
        for record: JobRecord,
        _ offer: inout SchedulingPass.Offer,
        bookings booked: [SchedulingPass.BackfillBooking],
        budget: inout Int
    ) -> PlannedAssignment? {
        let isOptional = record.specification.resources.gpuFallback?.isOptional == true
        let withoutGPUs = record.unassigned(withLocalGPUs: false)
        if record.mayTakeGPUs {
            let local = record.unassigned(withLocalGPUs: true)
            if var start = findNode(for: local, isOnTime: isOptional, booked, &budget) {
                start.gpuSource = .local
                return start
            }
            if let start = findServerAndNode(for: withoutGPUs, booked, &budget) { return start }
        }
        guard isOptional, var start = chooseNode(for: withoutGPUs, &offer, bookings: booked, budget: &budget) else {
            return nil
        }
        start.gpuSource = .absent
        start.reason += record.mayTakeGPUs ? " It runs without a GPU, since none is free." : " It stays without a GPU."
        return start
    }

    /// Records a job as running with the GPUs that were chosen for it, and its server too.
    mutating func markRunning(_ record: JobRecord, as start: PlannedAssignment) {
        let isLocal = start.gpuSource == .local
        markRunning(record.unassigned(withLocalGPUs: isLocal), on: [start.node], gpus: isLocal ? start.gpus : nil)
        guard case .remote(let node)? = start.gpuSource, let server = record.newGPUServer(at: now) else { return }
        markRunning(server, on: [node], gpus: start.gpus)
        dirtyJobs.append(server.id)
    }

    /// A copy of a queue in which the jobs that need some GPU wait for a local one, for estimates and autoscaling.
    func awaitingLocalGPUs(_ original: SchedulingQueue) -> SchedulingQueue {
        var copy = original
        for entry in localGPUEntries.values.sorted(by: { $0.id < $1.id }) {
            guard let waiting = copy.waitingEntry(entry.id) else { continue }
            copy.remove(entry.id)
            copy.add(entry, like: waiting)
        }
        return copy
    }

    /// Why a job that has found no local GPU gets no remote one either.
    mutating func remoteGPUWaitReason(for record: JobRecord, _ booked: [SchedulingPass.BackfillBooking]) -> WaitReason {
        if let server = unplaceableGPUServer(of: record) { return waitReason(for: server, booked) }
        let noPair = WaitReason.anyGPU(isAutoscaled: !state.machines.classes.isEmpty)
        let withoutGPUs = record.unassigned(withLocalGPUs: false)
        let entry = makeEntry(for: withoutGPUs)
        guard queue.offer(entry, now: now.seconds) == nil else { return noPair }
        let wait = waitReason(for: withoutGPUs, booked)
        // Autoscaling plans the job with a local GPU, so it starts no machine that lacks one.
        if case .machine = wait { return noPair }
        return wait
    }

    /// The server of a job for which no node would have a local or a remote GPU even if all were free.
    mutating func unplaceableGPUServer(of record: JobRecord) -> JobRecord? {
        guard record.awaitsAnyGPU, let server = record.unassigned(withLocalGPUs: false).newGPUServer(at: now) else {
            return nil
        }
        for holder in [server, record.unassigned(withLocalGPUs: true)] {
            let job = PlacementCandidate(holder, now: now)
            nodeCache.refresh(nodeCache.activeViewIndices, for: job, state, now: now)
            if nodeCache.activeViewIndices.contains(where: { mayFitLater(job, nodeCache.views[$0]) }) { return nil }
        }
        return server
    }

    /// Chooses a node for a server, and one of the same site for its client, without keeping either.
    private mutating func findServerAndNode(
        for client: JobRecord,
        _ booked: [SchedulingPass.BackfillBooking],
        _ budget: inout Int
    ) -> PlannedAssignment? {
        guard let server = client.newGPUServer(at: now), !queue.isRunning(server.id) else { return nil }
        let entry = makeEntry(for: client)
        let offered: [Int] = queue.offer(entry, now: now.seconds)?.nodes ?? []
        let nodes: [NodeRecord] = offered.map { nodeCache.views[nodeCache.queueNodes[$0].viewIndex].record }
        // A manually configured bridge is not connected to the cluster network.
        var sites = Set(nodes.filter { $0.network?.isRouted == true }.map(\.site))
        while let host = findNode(for: server, booked, &budget, where: { sites.contains($0.site) }),
            let site = state.node(host.node)?.site
        {
            // The client must fit beside its server, in the quotas too.
            markRunning(server, on: [host.node], gpus: host.gpus)
            let found = findNode(for: client, booked, &budget) { $0.site == site && $0.network?.isRouted == true }
            queue.remove(server.id)
            nodeCache.remove(server.id)
            if var start = found {
                start.gpuSource = .remote(server: host.node)
                start.gpus = host.gpus
                start.reason += " It uses a GPU of \(host.node), through the server '\(server.specification.name)'."
                return start
            }
            sites.remove(site)
        }
        return nil
    }

    /// The best node on which a job can start now; with `isOnTime`, only one that meets its deadline.
    private mutating func findNode(
        for record: JobRecord,
        isOnTime: Bool = false,
        _ booked: [SchedulingPass.BackfillBooking],
        _ budget: inout Int,
        where isAllowed: (NodeRecord) -> Bool = { _ in true }
    ) -> PlannedAssignment? {
        let entry = makeEntry(for: record)
        guard let offer = queue.offer(entry, now: now.seconds) else { return nil }
        var job = PlacementCandidate(record, in: state, now: now)
        job.siteRanking = SiteRanking(for: record, in: state, now: now)
        let offered: [Int] = offer.nodes.map { nodeCache.queueNodes[$0].viewIndex }
        nodeCache.refresh(job.spread == .sites ? nodeCache.activeViewIndices : offered, for: job, state, now: now)
        let allowed: [Int] = offered.filter {
            isAllowed(nodeCache.views[$0].record) && !endangersAdmittedDeadlines(job, on: $0, booked)
        }
        guard let selection = Placement.select(job, among: nodeCache.views, only: allowed, exactBudget: &budget),
            selection.meetsDeadline || !isOnTime
        else { return nil }
        let node = nodeCache.views[selection.index].record.node
        let reason = Placement.message(job, selection, among: nodeCache.views)
        return PlannedAssignment(job: record.id, node: node, reason: reason, gpus: gpus(of: offer, on: [node]))
    }
}

extension JobRecord {
    /// Whether the scheduler chooses where the job's GPUs come from.
    var hasGPUChoice: Bool {
        guard let fallback = specification.resources.gpuFallback else { return false }
        return fallback.isOptional || mayUseRemoteGPU || resources.remoteGPU != nil
    }

    /// Whether the job cannot start without a GPU, which need not be local.
    var awaitsAnyGPU: Bool { hasGPUChoice && specification.resources.gpuFallback?.isOptional == false }
}
