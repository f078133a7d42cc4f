import JobModel
import ClusterState
import Queueing

/// The scheduler's cache of nodes, which maps cluster nodes to queue nodes and jobs to pools.
///
/// A pool is the set of nodes on which a job may run. Jobs with equal constraints share a pool, so the node filters run
/// once per pool instead of once per job. `PoolKey` must therefore contain every property of a job that affects which
/// nodes are eligible.
struct NodeCache: Sendable {
    /// A node as the queue sees it: a cluster node, or the part of one that belongs to a reservation.
    struct QueueNode: Hashable {
        var viewIndex: Int
        var reservation: ReservationID?
    }

    /// The properties of a job, other than its size, that determine its eligible nodes.
    private struct PoolKey: Hashable {
        var constraints: JobSpecification.Constraints
        var allowedSites: [SiteID]?
        /// The job's account, if that has agreements with sites.
        var account: AccountID?
        var queue: QueueID?
        var storage: [JobSpecification.Constraints?]
        var reservation: ReservationID?
        var gpus: GPURequest?
        /// The GPU that a job needs although it waits without; a pass that finds none skips the rest of the pool.
        var awaitedGPU: GPURequest?
        var capabilities: [String]
        var devices: [String]
        var usesHostNetwork: Bool
        var nestsContainers: Bool
        var isBuild: Bool
        var features: [NodeFeature]
        var disk: ByteCount?
        var requiredCPUs: VCPUCount?
        var pinnedVCPUs: VCPUCount?
        var network: [String?]?
        /// Identifies the checkpoint to restore, which gives such a job a pool of its own.
        var checkpoint: [String]?
        /// The users whose personal nodes accept the job.
        var owners: [UserID]
        var avoidedNodes: [NodeID]
        /// The job's mounts that are unavailable on some node.
        var mounts: [MountKey]
        var usesClusterResources: Bool
        var pilot: PilotKey?
    }

    /// The additional properties that determine whether a job may run on a pilot (a node that runs as a batch job).
    private struct PilotKey: Hashable {
        var isRestored: Bool
        var runTimeLeft: Duration?
        var deadline: Timestamp?
    }

    /// Whether any machine class has pilots; if not, jobs of different durations share pools.
    var mayHavePilots = false
    /// When the pools must be recomputed, because the pilots' remaining time shrinks.
    private(set) var poolsValidUntil = Timestamp(rawValue: .max)

    private(set) var records: [NodeRecord] = []
    private(set) var suspects: Set<NodeID> = []
    /// Whether any node is an autoscaled machine.
    private(set) var hasMachines = false
    private(set) var largestVCPUs = 1.0
    private(set) var largestGPUMemory = ByteCount.zero
    /// The queue's nodes, by their index in the queue.
    private(set) var queueNodes: [QueueNode] = []
    /// A view of every node seen so far, whose jobs are current only after `refresh`.
    private(set) var views: [NodeView] = []
    /// The indices in `views` of the nodes that have not left, sorted by name.
    private(set) var activeViewIndices: [Int] = []
    private var freshUntil: [Timestamp] = []
    private var jobs: [[PlacedJob]] = []
    private var viewsByJob: [JobID: [Int]] = [:]
    private var viewIndices: [NodeID: Int] = [:]
    private var siteIndices: [SiteID: Int] = [:]
    private var queueNodeIndices: [QueueNode: Int] = [:]
    private var pools: [PoolKey: (number: Int, job: PlacementCandidate)] = [:]
    private var shares = ShareTable()
    private var agreements: SiteUsage?
    /// The users who own nodes, sorted by name.
    private(set) var owners: [NodeOwner] = []
    /// The mounts that are unavailable on some node.
    private(set) var faultyMounts: Set<MountKey> = []

    /// Whether the cluster has too many nodes to visit all of them for each job.
    var isLarge: Bool { activeViewIndices.count > SchedulingQueue.samplingThreshold }

    /// A box that avoids copying the large `PlacementCandidate`.
    private final class PlacedJob: Sendable {
        let job: PlacementCandidate
        init(_ job: PlacementCandidate) { self.job = job }
    }

    mutating func update(
        _ nodes: [NodeRecord],
        suspects: Set<NodeID>,
        shares: ShareTable,
        queue: inout SchedulingQueue,
        now: Timestamp
    ) {
        // In a large cluster an unchanged node keeps its view and its pools, unless these depend on the time.
        var isKept = [Bool](repeating: false, count: views.count + nodes.count)
        if isLarge, shares.reservations.isEmpty {
            for view in activeViewIndices { isKept[view] = !views[view].capacity.isPilot }
        }
        records = nodes
        self.suspects = suspects
        self.shares = shares
        self.shares.prune(at: now)
        agreements = SiteUsage(withoutLimits: shares)
        owners = Self.owners(among: nodes)
        faultyMounts = Self.faultyMounts(among: nodes)
        largestGPUMemory = Self.largestGPUMemory(among: nodes)
        activeViewIndices = []
        queue.capacity = ResourceVector()
        largestVCPUs = max(0.01, nodes.map(\.vcpus.rawValue).max() ?? 1)
        // Permanent nodes get the lowest indices, then machines by rank, because first fit fills them in that order.
        let machines = nodes.filter { $0.machineRank != nil }.sorted { $0.machineRank ?? 0 < $1.machineRank ?? 0 }
        hasMachines = !machines.isEmpty
        for record in nodes.filter({ $0.machineRank == nil }) + machines where record.state != .left {
            let number = viewIndices[record.node] ?? views.count
            activeViewIndices.append(number)
            var nodeCapacity = ResourceVector(record.amounts)
            nodeCapacity.jobs = Int64(record.containerLimit)
            // Nodes that belong to one user are not shared, so they do not count for fair share.
            if record.state.isLive, record.owner == nil { queue.capacity += nodeCapacity }
            let isSuspect = suspects.contains(record.node)
            isKept[number] = isKept[number] && views[number].record == record && views[number].isSuspect == isSuspect
            guard !isKept[number] else { continue }
            let view = NodeView(record, isSuspect: isSuspect, agreements: agreements)
            if number == views.count {
                viewIndices[record.node] = number
                views.append(view)
                jobs.append([])
                freshUntil.append(.epoch)
            }
            views[number] = view
            freshUntil[number] = .epoch
            setQueueNodes(of: number, nodeCapacity, queue: &queue, now: now)
        }
        if !machines.isEmpty { activeViewIndices.sort { [views] in views[$0].record.node < views[$1].record.node } }
        let changed = activeViewIndices.filter { !isKept[$0] }
        let kept = activeViewIndices.filter { isKept[$0] }.compactMap { queueNodeIndices[QueueNode(viewIndex: $0)] }
        for (key, var pool) in pools {
            pool.job.now = now
            let members = kept.filter { queue.isInPool($0, pool: pool.number) }
            queue.setPool(pool.number, nodes: members + eligibleNodes(key, pool.job, among: changed))
        }
        let hasPilots = activeViewIndices.contains { views[$0].capacity.isPilot && views[$0].capacity.isSchedulable }
        poolsValidUntil = hasPilots ? now + .seconds(2) : Timestamp(rawValue: .max)
    }

    private mutating func setQueueNodes(
        of view: Int,
        _ nodeCapacity: ResourceVector,
        queue: inout SchedulingQueue,
        now: Timestamp
    ) {
        let reservations = shares.reservations.filter { $0.nodes.contains(views[view].record.node) }
        let site = siteIndex(of: views[view].record.site)
        for ownReservation in [nil] + reservations {
            let queueNode = QueueNode(viewIndex: view, reservation: ownReservation?.name)
            if queueNodeIndices[queueNode] == nil {
                queueNodeIndices[queueNode] = queueNodes.count
                queueNodes.append(queueNode)
            }
            var capacity = ownReservation?.each.map(ResourceVector.init) ?? nodeCapacity
            // If a reservation does not specify a resource, its jobs may use all that the node has.
            if capacity.milliCPUs == 0 { capacity.milliCPUs = nodeCapacity.milliCPUs }
            if capacity.memoryBytes == 0 { capacity.memoryBytes = nodeCapacity.memoryBytes }
            capacity.jobs = nodeCapacity.jobs
            let bookings = reservations.filter { $0.start >= ownReservation?.end ?? .epoch }.map {
                Booking(
                    $0.each.map(ResourceVector.init) ?? nodeCapacity,
                    from: $0.start.seconds,
                    until: $0.end.seconds,
                    isDistant: $0.start - now > ReservationPlan.horizon
                )
            }
            queue.setNode(queueNodeIndices[queueNode] ?? 0, capacity: capacity, site: site, reserved: bookings)
            queue.setGPUs(
                views[view].record.gpuDevices,
                of: queueNodeIndices[queueNode] ?? 0,
                machine: view,
                reserved: bookings
            )
        }
    }

    /// The number by which the queue knows a site.
    mutating func siteIndex(of site: SiteID) -> Int {
        let index = siteIndices[site] ?? siteIndices.count
        siteIndices[site] = index
        return index
    }

    /// The account of each pool whose jobs belong to one account with agreements.
    var poolAccounts: [Int: AccountID] {
        var accounts: [Int: AccountID] = [:]
        for (key, pool) in pools { accounts[pool.number] = key.account }
        return accounts
    }

    static func largestGPUMemory(among nodes: [NodeRecord]) -> ByteCount {
        nodes.compactMap(\.gpuDevices).joined().map(\.memory).max() ?? .zero
    }

    static func faultyMounts(among nodes: [NodeRecord]) -> Set<MountKey> {
        Set(nodes.flatMap { MountKey.unavailable(by: $0.labels) })
    }

    /// The distinct owners of the given nodes, sorted by name.
    static func owners(among nodes: [NodeRecord]) -> [NodeOwner] {
        Set(nodes.compactMap(\.owner)).sorted { $0.user < $1.user }
    }

    // MARK: Pools

    mutating func pool(
        of record: JobRecord,
        avoiding nodes: [NodeID],
        queue: inout SchedulingQueue,
        now: Timestamp
    ) -> Int {
        let scheduling = record.specification.scheduling
        let resources = record.specification.resources
        // The pool of a running job is used only to find the jobs that it competes with, so its key has fewer details.
        let isWaiting = record.state == .queued
        let entry = isWaiting ? record.checkpoints.resumption.flatMap { record.checkpoint($0.generation) } : nil
        let hasAgreements = agreements?.restricts(record.shareAccount) == true
        let key = PoolKey(
            constraints: record.specification.constraints,
            allowedSites: record.specification.allowedSites,
            account: hasAgreements ? record.shareAccount : nil,
            queue: scheduling.queue,
            storage: record.specification.volumes.map(\.nodes),
            reservation: scheduling.reservation.flatMap { shares.reservation($0)?.name },
            gpus: isWaiting ? record.gpuRequest : resources.gpuRequest,
            awaitedGPU: isWaiting && record.awaitsAnyGPU ? record.unassigned(withLocalGPUs: true).gpuRequest : nil,
            capabilities: record.specification.container.addedCapabilities,
            devices: record.specification.container.devices,
            usesHostNetwork: record.specification.usesHostNetwork,
            nestsContainers: record.specification.nestsContainers,
            isBuild: record.specification.build != nil,
            features: NodeFeature.allCases.filter(record.specification.needs),
            disk: record.specification.container.disk,
            requiredCPUs: record.specification.requiredCPUs,
            pinnedVCPUs: isWaiting ? record.fixedAllocation : nil,
            network: isWaiting
                ? record.specification.network.map {
                    [$0.text, record.address?.description, record.specification.isIsolated ? "isolated" : nil]
                } : nil,
            checkpoint: entry.map { ["\(record.id) \($0.generation)"] + $0.holders.map(\.rawValue) },
            owners: owners.filter { $0.admits(record.specification, of: record.submitter) }.map(\.user),
            avoidedNodes: nodes,
            mounts: record.mounts(among: faultyMounts).map(\.key)
                + [record.specification.fullShare(among: faultyMounts, of: record.submitter)].compactMap(\.self),
            usesClusterResources: record.specification.execution.usesClusterResources,
            pilot: mayHavePilots && isWaiting
                ? PilotKey(
                    isRestored: record.specification.checkpoint.recovery == .restore,
                    runTimeLeft: record.runTimeLeft(at: now),
                    deadline: record.deadline
                ) : nil
        )
        if let index = pools.index(forKey: key) { return pools.values[index].number }
        var specification = record.specification
        specification.network = nil
        let job =
            isWaiting
            ? PlacementCandidate(record, now: now)
            : PlacementCandidate(id: record.id, specification: specification, submitter: record.submitter, now: now)
        let number = pools.count
        pools[key] = (number, job)
        queue.setGPURequest(key.gpus, of: number)
        queue.setPool(number, nodes: eligibleNodes(key, job, among: activeViewIndices))
        return number
    }

    private func eligibleNodes(_ key: PoolKey, _ job: PlacementCandidate, among numbers: [Int]) -> [Int] {
        guard key.queue.flatMap(shares.queue)?.isStopped != true else { return [] }
        return numbers.filter { view in
            let node = views[view].record
            guard node.deviceCount >= key.gpus?.count ?? 0, !key.avoidedNodes.contains(node.node) else { return false }
            switch UnschedulableReason.firstBlocker(for: job, on: views[view]) {
            case nil, .memory, .devices, .gpu(.memory), .addresses, .exclusive:
                return views[view].capacity.isSchedulable
            case .disk(_, let total, let wanted): return wanted <= total && views[view].capacity.isSchedulable
            default: return false
            }
        }.compactMap { queueNodeIndices[QueueNode(viewIndex: $0, reservation: key.reservation)] }
    }

    // MARK: Jobs

    /// Adds a job to the views of its nodes, and returns their queue indices.
    ///
    /// `gpus` lists the job's devices on each node, if the record does not have them yet.
    mutating func add(
        _ record: JobRecord,
        to nodes: [NodeID],
        gpus: [[String]]? = nil,
        in state: ClusterState,
        now: Timestamp
    ) -> [Int] {
        let numbers = nodes.compactMap { viewIndices[$0] }
        var job = PlacementCandidate(record, in: state, now: now)
        viewsByJob[record.id] = numbers
        return numbers.enumerated().compactMap { position, view in
            if let ids = gpus?[position] { job.heldGPUs = [views[view].record.node: job.claims(on: ids)] }
            let placed = PlacedJob(job)
            jobs[view].append(placed)
            views[view].add(placed.job)
            if placed.job.deadline != nil { freshUntil[view] = min(freshUntil[view], now + .seconds(1)) }
            let reservation = record.specification.scheduling.reservation
            return queueNodeIndices[QueueNode(viewIndex: view, reservation: reservation)]
                ?? queueNodeIndices[QueueNode(viewIndex: view)]
        }
    }

    mutating func remove(_ id: JobID) {
        for view in viewsByJob.removeValue(forKey: id) ?? [] {
            jobs[view].removeAll { $0.job.id == id }
            freshUntil[view] = .epoch
        }
    }

    /// Rebuilds the stale views before a job is placed.
    ///
    /// A view becomes stale because the CPU demand of its deadline jobs changes with time. Its count of free IP
    /// addresses also depends on the jobs of other nodes.
    mutating func refresh(_ numbers: [Int], for job: PlacementCandidate, _ state: ClusterState, now: Timestamp) {
        let used = job.specification.network == nil ? nil : state.usedAddresses
        for number in numbers where freshUntil[number] <= now || used != nil {
            var view = NodeView(views[number].record, isSuspect: views[number].isSuspect, agreements: agreements)
            if let used { view.countAddresses(except: used) }
            freshUntil[number] = Timestamp(rawValue: .max)
            for placed in jobs[number] {
                guard placed.job.deadline != nil, let record = state.job(placed.job.id) else {
                    view.add(placed.job)
                    continue
                }
                var current = PlacementCandidate(record, now: now)
                current.heldGPUs = placed.job.heldGPUs
                view.add(current)
                freshUntil[number] = now + .seconds(1)
            }
            views[number] = view
        }
    }

    func view(of node: NodeID) -> NodeView? { viewIndices[node].map { views[$0] } }

    /// The queue index of a node's unreserved part.
    func queueNode(of node: NodeID) -> Int? { viewIndices[node].flatMap { queueNodeIndices[QueueNode(viewIndex: $0)] } }

    func node(_ queueNode: Int) -> NodeID { views[queueNodes[queueNode].viewIndex].record.node }
}

extension NodeRecord {
    var amounts: Amounts { Amounts(vcpus: vcpus.rawValue, memory: Double(memory.rawValue), gpus: Double(deviceCount)) }
}
