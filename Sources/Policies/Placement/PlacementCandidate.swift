package import JobModel
package import ClusterState
package import QoS

/// A job as placement sees it: what it asks for, and the work that it has before it.
package struct PlacementCandidate: Sendable {
    package let id: JobID
    @Boxed package private(set) var specification: JobSpecification
    package let submitted: Timestamp
    /// Nil keeps it off owned nodes.
    package private(set) var submitter: UserID?
    /// The moment from which its times count.
    var now: Timestamp
    /// What is left of its time limit.
    private(set) var runTimeLeft: Duration?
    /// The memory limit that holds now.
    package let memory: ByteCount
    /// vCPUs that are held for it, before all deadlines.
    package private(set) var pinned: VCPUCount?
    /// When the objective must be reached; nil for best effort.
    package let deadline: Timestamp?
    /// The work still to do, seen from now; nil for best effort, for pinned jobs, and when the deadline has passed.
    package private(set) var demand: FluidDemand?
    /// The same, of a pinned job as well.
    let work: FluidDemand?
    /// Whether its deadline was admitted.
    private(set) var hasAdmittedDeadline = false
    /// Where the checkpoint is that it goes on from; nil when it starts from the beginning.
    package let checkpoint: CheckpointLocation?
    /// Where its memory is from, when it goes on with that.
    private(set) var platform: NodePlatform?
    /// Whether it runs well where it is, so that it leaves only for what is surely no worse.
    private var isLeaving = false
    /// The address of its own that it has already.
    package let address: IPv4Prefix?
    /// Equal for jobs with the same labels, and for the instances of one service; empty otherwise.
    private(set) var spreadKey: String
    /// The role of its record; a submission that has none yet counts as an ordinary job.
    private(set) var role = JobRole.job
    /// Drawn from the identity, for ties.
    let seed: UInt64
    /// Mean vCPUs that it must have from now to its deadline, or for ever when they are pinned.
    private(set) var rate: Double
    /// vCPUs that it can use at once.
    let parallelism: Double
    /// Whether it waits for them.
    private(set) var holdsCPU = false
    /// The number of its GPUs, whole or shared.
    let devices: Int
    @Rare private(set) var gpuRequest: GPURequest?
    /// What it holds on the nodes where it is placed.
    var heldGPUs: [NodeID: [GPUClaim]] = [:]
    private(set) var spread: JobSpecification.Spread
    /// Whether every node that takes jobs will do, if it has room.
    private(set) var isUnconstrained: Bool
    /// Nil when all sites are equal for it.
    var siteRanking: SiteRanking?

    /// A job of the cluster.
    package init(_ record: JobRecord, now: Timestamp) {
        var view = JobView(id: record.id, specification: record.specification, submitted: record.submitted)
        view.cpuLimit = record.cpuLimit
        view.pinnedAllocation = record.heldAllocation
        view.started = record.firstStarted
        view.consumed = record.progress(at: now)
        view.completedIterations = record.completedIterations
        view.iterations = record.measuredIterations.map {
            MeasuredIteration(duration: $0.duration, vcpus: $0.vcpus, consumed: $0.consumed)
        }
        if record.specification.kind == .iterative, let started = record.incarnationStarted {
            view.iterationStarted = started
            view.iterationConsumed = max(.zero, record.ledger.total - record.iterationBase)
        }
        self.init(
            view,
            record.specification,
            memory: record.memoryLimit,
            checkpoint: record.resumption.flatMap { record.checkpoint($0.generation) }.map {
                CheckpointLocation($0, lastNode: record.node)
            },
            address: record.address,
            now: now
        )
        (holdsCPU, hasAdmittedDeadline, submitter) = (record.holdsCPU, record.hasAdmittedDeadline, record.submitter)
        runTimeLeft = record.runTimeLeft(at: now)
        if devices > 0 {
            gpuRequest = record.gpuRequest
            // A migration that is only planned has no devices at its destination yet.
            for node in record.occupiedNodes where node != record.migration?.destination || record.gpus(on: node) != nil
            { heldGPUs[node] = record.gpuClaims(on: node) }
        }
        role = record.role
        guard let service = record.serviceID else { return }
        spreadKey = service.rawValue
        if spread == .nodes { spread = .sites }
    }

    /// A job of the cluster, with the guarantee that it has as an instance of a service.
    init(_ record: JobRecord, in state: ClusterState, now: Timestamp) {
        self.init(record, now: now)
        if pinned == nil, let guarantee = state.guarantee(of: record) { rate = guarantee.rawValue }
    }

    /// A job that is not submitted yet, as `job plan` asks about it.
    package init(id: JobID, specification: JobSpecification, submitter: UserID? = nil, now: Timestamp) {
        let view = JobView(id: id, specification: specification, submitted: now)
        self.init(view, specification, memory: specification.resources.memory, checkpoint: nil, address: nil, now: now)
        self.submitter = submitter
    }

    private init(
        _ view: JobView,
        _ specification: JobSpecification,
        memory: ByteCount?,
        checkpoint: CheckpointLocation?,
        address: IPv4Prefix?,
        now: Timestamp
    ) {
        id = view.id
        self.specification = specification
        submitted = view.submitted
        self.now = now
        runTimeLeft = specification.scheduling.timeLimit
        self.memory = memory ?? .zero
        pinned = view.pinnedAllocation
        deadline = view.deadline
        let largest = VCPUCount(65_536)
        work = QoSController().demand(of: view, capacity: largest, now: now)
        demand = pinned == nil ? work : nil
        self.checkpoint = checkpoint
        platform = checkpoint?.platform
        self.address = address
        spreadKey = specification.labels.map { $0.key + "\u{1F}" + $0.value }.joined(separator: "\u{1E}")
        seed = stableHash(view.id.rawValue)
        rate = pinned?.rawValue ?? demand.map { min($0.limit, $0.work / $0.deadline) } ?? 0
        parallelism = specification.execution.usesClusterResources ? specification.resources.cpus.rawValue : 0
        devices = specification.resources.gpus
        _gpuRequest = Rare(wrappedValue: specification.resources.gpuRequest)
        spread = specification.spread
        let isRestricted = specification.allowedSites != nil
        isUnconstrained =
            checkpoint == nil && !isRestricted && specification.network == nil
            && specification.constraints == JobSpecification.Constraints()
            && specification.scheduling.queue == nil && specification.resources.gpus == 0
            && specification.container.addedCapabilities == nil && specification.container.disk == nil
            && specification.requiredCPUs == nil && !specification.execution.needsLoginNode && !specification.isExclusive
            && specification.volumes.isEmpty
    }

    /// The same job after a time in which it does not run; nil when its deadline passes meanwhile.
    func paused(for pause: Duration) -> PlacementCandidate? {
        guard var demand else { return self }
        demand.deadline -= pause.inSeconds
        guard demand.deadline > 0 else { return nil }
        var copy = self
        copy.demand = demand
        copy.now = now + pause
        copy.rate = min(demand.limit, demand.work / demand.deadline)
        return copy
    }

    /// The same job with its declared run time on GPUs as work until its deadline, for which others are preempted.
    var withRunTimeAsDemand: PlacementCandidate {
        guard specification.resources.gpuOptions.runTime != nil else { return self }
        var copy = self
        copy.demand = work
        copy.pinned = nil
        return copy
    }

    /// The same job, as if it had no deadline to keep.
    var withoutDemand: PlacementCandidate {
        var copy = self
        copy.demand = nil
        return copy
    }

    /// The same job, which runs on a node and is to go on elsewhere with its memory.
    func leaving(_ node: NodeRecord?) -> PlacementCandidate {
        var copy = self
        copy.platform = node?.platform
        copy.isLeaving = true
        if copy.platform != nil { copy.isUnconstrained = false }
        return copy
    }

    /// What keeps its memory from a node.
    func platformObstacle(on node: NodeRecord) -> PlatformObstacle? {
        PlatformObstacle.first(from: platform, to: node.platform, isStrict: isLeaving)
    }

    /// Whether it gets what others leave.
    var isBestEffort: Bool { pinned == nil && demand == nil && !role.hasCPUGuarantee }
}

/// How a job comes by the checkpoint that it goes on from.
package struct CheckpointLocation: Sendable, Equatable {
    /// Nodes that have its files, first the one that had them first.
    package let holders: [NodeID]
    /// Whether another node can fetch them: only those that are sealed leave their node.
    package let isTransferable: Bool
    /// The node that ran the job last.
    let lastNode: NodeID?
    /// Of the node that took it.
    let platform: NodePlatform?

    init(_ entry: CatalogEntry, lastNode: NodeID?) {
        holders = entry.holders
        isTransferable = entry.seal != nil
        self.lastNode = lastNode
        platform = entry.platform
    }

    /// How far it is to a node: nothing where the job ran and its files are, more where only the files are, yet more
    /// where they must be fetched.
    ///
    /// Farthest are nodes with an older kernel, which may lack what the job began to use.
    func distance(to node: NodeRecord) -> Double {
        let isOlder = PlatformObstacle.first(from: platform, to: node.platform, isStrict: true) != nil
        guard holders.contains(node.node) else { return isOlder ? 6 : 2 }
        return (isOlder ? 4 : 0) + (node.node == lastNode ? 0 : 1)
    }
}

/// Which of two equal nodes: the same for the same job everywhere, and different from job to job.
enum TieBreak {
    /// The finalizer of SplitMix64: every bit of both decides every bit of the result.
    static func mix(_ job: UInt64, _ node: UInt64) -> UInt64 {
        var mixed = job ^ (node &* 0x9E37_79B9_7F4A_7C15)
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }
}
