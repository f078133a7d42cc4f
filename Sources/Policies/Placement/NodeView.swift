package import JobModel
package import ClusterState
import QoS

/// A node as placement sees it: its facts, and what it has promised to the jobs that run there or are about to.
package struct NodeView: Sendable {
    @Boxed package private(set) var record: NodeRecord
    /// Whether gossip suspects it, or the leader does not hear from it: nothing new is placed there.
    package let isSuspect: Bool
    /// Its means, and what of them is promised.
    private(set) var capacity: NodeCapacity
    /// Its best-effort jobs.
    package private(set) var bestEffortCount = 0
    /// All its jobs.
    package private(set) var jobCount = 0
    /// The work promised, by deadline.
    private(set) var demands: [FluidDemand] = []
    /// That part of it whose deadlines were admitted.
    private var admittedDemands: [FluidDemand] = []
    private(set) var pinned = 0.0
    /// Whether an admitted deadline counts on vCPUs that are held for it, or on its memory limit.
    private var isGuaranteed = (vcpus: false, memory: false)
    /// What of its disk its jobs are promised.
    private(set) var disk = ByteCount.zero
    /// Jobs by their labels.
    private(set) var spreadCounts: [String: Int] = [:]
    /// The gangs that have a member there.
    private(set) var gangs: Set<JobID> = []
    /// What its jobs hold of the GPUs that it lists.
    private(set) var gpuClaims: [GPUClaim] = []

    /// Those that are near or under way, for jobs that move; a ``Scheduler`` leaves them to its line.
    private(set) var reservations: [Reservation] = []

    /// Addresses of its range that no job has; 0 without a bridge.
    private(set) var freeAddresses = 0

    /// Memory limits of its jobs.
    package var memory: ByteCount { ByteCount(rawValue: capacity.memory) }
    /// Devices of its jobs.
    package var deviceCount: Int { capacity.devices + Set(gpuClaims.filter { $0.share != nil }.map(\.device)).count }
    /// vCPUs, as means until the deadlines, that its jobs with deadlines and pinned allocations must have.
    package var committedVCPUs: VCPUCount { VCPUCount(capacity.committedVCPUs) }
    /// vCPUs that its best-effort jobs could use.
    package var bestEffortVCPUs: VCPUCount { VCPUCount(capacity.bestEffortVCPUs) }

    /// A node without jobs.
    package init(_ record: NodeRecord, isSuspect: Bool = false) {
        self.record = record
        self.isSuspect = isSuspect
        capacity = NodeCapacity(
            vcpus: record.vcpus.rawValue,
            memoryLimit: record.memory.rawValue,
            deviceLimit: record.deviceCount,
            isSchedulable: record.acceptsAssignments && !isSuspect && record.vcpus > .zero,
            takesJobs: record.takesJobs,
            hasAllFeatures: record.missingFeatures.isEmpty && record.owner == nil
                && MountKey.unavailable(by: record.labels).isEmpty,
            machineRank: record.machineRank,
            seed: stableHash(record.node.rawValue)
        )
        capacity.isPilot = PilotAllocation.isPilot(record)
        countAddresses(except: [])
    }

    /// Every node of a state that has not left, by name, with its jobs.
    package static func all(of state: ClusterState, suspects: Set<NodeID>, now: Timestamp) -> [NodeView] {
        var views = state.nodes.filter { $0.state != .left }.map {
            NodeView($0, isSuspect: suspects.contains($0.node))
        }
        let used = views.contains { $0.record.network != nil } ? state.usedAddresses : []
        for index in views.indices { views[index].countAddresses(except: used) }
        var indices: [NodeID: Int] = [:]
        for (index, view) in views.enumerated() { indices[view.record.node] = index }
        for reservation in state.shares.reservations
        where reservation.end > now && reservation.start - now <= ReservationPlan.horizon {
            for node in reservation.nodes {
                if let index = indices[node] { views[index].reservations.append(reservation) }
            }
        }
        for job in state.jobs(in: .active) {
            // One that moves takes room on both sides until it has left.
            let nodes = job.occupiedNodes
            guard !nodes.isEmpty else { continue }
            let candidate = PlacementCandidate(job, in: state, now: now)
            for node in nodes { if let index = indices[node] { views[index].add(candidate) } }
        }
        return views
    }

    /// The same node without its jobs.
    var withoutJobs: NodeView {
        var view = NodeView(record, isSuspect: isSuspect)
        view.reservations = reservations
        view.freeAddresses = freeAddresses
        return view
    }

    /// Promises the node's means to a job.
    package mutating func add(_ job: PlacementCandidate) {
        jobCount += 1
        capacity.add(job)
        if job.devices > 0, record.gpuDevices != nil { gpuClaims += claims(of: job) }
        if let wanted = job.specification.container.disk { disk = min(disk + wanted, .bytes(1 << 61)) }
        if let demand = job.demand {
            let place = demands.firstIndex { $0.deadline > demand.deadline } ?? demands.endIndex
            demands.insert(demand, at: place)
            if job.hasAdmittedDeadline { admittedDemands.append(demand) }
        } else if let vcpus = job.pinned {
            pinned += vcpus.rawValue
        } else if job.isBestEffort {
            bestEffortCount += 1
        }
        if job.hasAdmittedDeadline, job.work != nil {
            isGuaranteed = (isGuaranteed.vcpus || job.pinned != nil, isGuaranteed.memory || job.memory > .zero)
        }
        // It gets one when it begins.
        if let wanted = job.specification.network, wanted.address == nil, job.address == nil { freeAddresses -= 1 }
        if job.specification.type.isCoscheduled, let gang = job.id.lineage?.parent { gangs.insert(gang) }
        if !job.spreadKey.isEmpty { spreadCounts[job.spreadKey, default: 0] += 1 }
    }

    mutating func countAddresses(except used: Set<IPv4Address>) {
        guard let network = record.network else { return }
        let others = [network.subnet.address, network.subnet.last, network.gateway].compactMap { $0 }
        freeAddresses = network.range.count - used.union(others).count { network.range.contains($0) }
    }

    /// The exact answer, in O(n^2 log n) of the node's jobs with deadlines.
    func meetsDeadline(of job: PlacementCandidate) -> Bool {
        guard let demand = job.demand else { return true }
        let totalVCPUs = record.vcpus.rawValue
        let free = totalVCPUs - pinned
        guard free > 0, demand.work <= min(demand.limit, totalVCPUs) * demand.deadline else { return false }
        var all = demands
        all.insert(demand, at: all.firstIndex { $0.deadline > demand.deadline } ?? all.endIndex)
        for index in all.indices { all[index].limit = min(all[index].limit, totalVCPUs) }
        return FluidSchedule.latest(all, capacity: free).isFeasible
    }

    /// Whether the admitted deadlines here lack more than they did on the same node before something changed.
    func breaksGuarantees(since before: NodeView) -> Bool {
        if isGuaranteed.vcpus, pinned > max(before.pinned, capacity.vcpus) + 1e-9 { return true }
        if isGuaranteed.memory, capacity.memory > max(before.capacity.memory, capacity.memoryLimit) { return true }
        return excess(of: admittedDemands, beside: pinned) > before.excess(of: before.admittedDemands, beside: before.pinned) + 1e-6
    }

    /// CPU seconds of this work for which the node has no room beside so many pinned vCPUs.
    ///
    /// What is out of reach even alone counts for nothing, since no change of others helps it.
    func excess(of work: [FluidDemand], beside pinned: Double) -> Double {
        let totalVCPUs = record.vcpus.rawValue
        var demands = work.map { FluidDemand(work: $0.work, deadline: $0.deadline, limit: min($0.limit, totalVCPUs)) }
        demands.removeAll { $0.work > $0.limit * $0.deadline }
        guard !demands.isEmpty, totalVCPUs > 0 else { return 0 }
        demands.sort { $0.deadline < $1.deadline }
        return FluidSchedule.latest(demands, capacity: max(totalVCPUs - pinned, 0.05 * totalVCPUs)).excess
    }
}

/// The numbers of a node that every choice looks at: small, so that looking at many nodes copies nothing else.
struct NodeCapacity: Sendable {
    let vcpus: Double
    /// Bytes.
    let memoryLimit: Int64
    let deviceLimit: Int
    /// Whether it takes new jobs at all at the moment.
    let isSchedulable: Bool
    let takesJobs: Bool
    /// False for an owned node too, and for one with an unavailable mount.
    let hasAllFeatures: Bool
    let machineRank: Int?
    let seed: UInt64
    /// Whether it ends with an allocation.
    var isPilot = false
    /// Whether it has an exclusive job.
    private(set) var isExclusive = false
    /// Promised bytes.
    private(set) var memory: Int64 = 0
    /// GPUs that are held whole.
    private(set) var devices = 0
    private(set) var committedVCPUs = 0.0
    private(set) var bestEffortVCPUs = 0.0

    init(
        vcpus: Double,
        memoryLimit: Int64,
        deviceLimit: Int,
        isSchedulable: Bool,
        takesJobs: Bool,
        hasAllFeatures: Bool = true,
        machineRank: Int?,
        seed: UInt64
    ) {
        self.vcpus = vcpus
        self.memoryLimit = memoryLimit
        self.deviceLimit = deviceLimit
        self.isSchedulable = isSchedulable
        self.takesJobs = takesJobs
        self.hasAllFeatures = hasAllFeatures
        self.machineRank = machineRank
        self.seed = seed
    }

    mutating func add(_ job: PlacementCandidate) {
        memory = memory.saturatingAdding(job.memory.rawValue)
        if job.gpuRequest?.share == nil { devices += job.devices }
        isExclusive = isExclusive || job.specification.isExclusive
        committedVCPUs += job.rate
        if job.isBestEffort { bestEffortVCPUs += min(job.parallelism, vcpus) }
    }

    /// Whether it is open and has room, whatever the job's constraints say.
    func hasCapacity(for job: PlacementCandidate) -> Bool {
        isSchedulable && !isExclusive && (job.memory == .zero || job.memory.rawValue <= memoryLimit - memory)
            && (job.devices == 0 || job.devices <= deviceLimit - devices)
            && (job.pinned.map { $0.rawValue <= vcpus } ?? true)
    }

    /// What of the node is taken, as the job would feel it: the larger of its vCPUs and its memory, 1 is all of it.
    ///
    /// Best-effort jobs hardly disturb one with a deadline. A job that needs no devices feels those of a node as one
    /// more node full of work, so that they stay free as long as others have room.
    func load(for job: PlacementCandidate) -> Double {
        guard vcpus > 0 else { return .infinity }
        let cpu = (committedVCPUs + bestEffortVCPUs * (job.isBestEffort ? 1 : 0.1)) / vcpus
        let bytes = memoryLimit > 0 ? Double(memory) / Double(memoryLimit) : 0
        return max(cpu, bytes) + (job.devices == 0 && deviceLimit > 0 ? 1 : 0)
    }

    /// Whether the job's deadline and all promised here can surely be kept: mean rates add up to less than there is.
    func meetsDeadlineByRates(of job: PlacementCandidate) -> Bool {
        guard let demand = job.demand else { return true }
        return demand.work <= min(demand.limit, vcpus) * demand.deadline
            && committedVCPUs + job.rate <= vcpus * (1 + 1e-9)
    }
}
