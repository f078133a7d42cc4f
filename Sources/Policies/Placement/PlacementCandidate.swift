package import JobModel
package import ClusterState
package import QoS

/// A job as placement sees it: its requests, constraints and remaining work.
package struct PlacementCandidate: Sendable {
    package let id: JobID
    @Boxed package private(set) var specification: JobSpecification
    package let submitTime: Timestamp
    /// The submitting user.
    ///
    /// If nil, the job cannot run on nodes that belong to a user.
    package private(set) var submitter: UserID?
    /// What the job counts against its account's limit at a site.
    private(set) var siteCharge: Amounts
    /// The time to which the durations are relative.
    var now: Timestamp
    /// The remainder of the time limit.
    private(set) var runTimeLeft: Duration?
    /// The current memory limit, or zero without one.
    package let memory: ByteCount
    /// A fixed vCPU allocation, which takes precedence over all deadlines.
    package private(set) var pinnedVCPUs: VCPUCount?
    /// The deadline, or nil for a best-effort job.
    package let deadline: Timestamp?
    /// The remaining work to schedule; nil for best-effort jobs, pinned jobs and missed deadlines.
    package private(set) var demand: FluidDemand?
    /// The remaining work, like `demand`, but also set for a pinned job.
    let work: FluidDemand?
    private(set) var hasAdmittedDeadline = false
    /// The location of the checkpoint to restore, or nil if the job starts from the beginning.
    package let checkpoint: CheckpointLocation?
    /// The node that can undo the file writes of a job that has crashed before its first checkpoint.
    private(set) var rollbackNode: NodeID?
    /// For a build: the node that has made the last image of its dataset, and therefore has the layer cache.
    private(set) var cacheNode: NodeID?
    /// The node that has built the job's image.
    private(set) var imageNode: NodeID?
    /// The platform of the memory image, if the job is restored or migrated.
    private(set) var platform: NodePlatform?
    /// Whether the job is running, in which case it may move only to a node that is certain to be compatible.
    private var isMigrating = false
    /// The IP address that the job already has.
    package let address: IPv4Prefix?
    /// A key shared by jobs that should be spread apart: jobs with equal labels, or instances of one service.
    ///
    /// It is empty for other jobs.
    private(set) var spreadKey: String
    /// The role of the job's record.
    ///
    /// A job that is not submitted yet counts as an ordinary job.
    private(set) var role = JobRole.job
    /// The `mountFaultOwner` of the job's record; nil for a job that is not submitted yet.
    private(set) var mountFaultOwner: JobID?
    /// A hash of the job ID, for breaking ties.
    let seed: UInt64
    /// The vCPUs to commit: the pinned or guaranteed amount, or the mean rate needed until the deadline.
    private(set) var rate: Double
    /// The most vCPUs that the job can use at once.
    let parallelism: Double
    /// Whether the job waits for dedicated vCPUs.
    private(set) var needsDedicatedCPUs = false
    /// The number of its GPUs, whole or shared.
    let gpuCount: Int
    @BoxedOptional private(set) var gpuRequest: GPURequest?
    /// The job's GPU claims on each node where it is placed.
    var heldGPUs: [NodeID: [GPUClaim]] = [:]
    private(set) var spread: JobSpecification.Spread
    /// Whether any ordinary node with capacity can run the job, so that the other filters can be skipped.
    private(set) var isUnconstrained: Bool
    /// The job's site preference, or nil if it has none.
    var siteRanking: SiteRanking?

    /// Describes a submitted job.
    package init(_ record: JobRecord, now: Timestamp) {
        self.init(
            JobView(record, now: now),
            record.specification,
            memory: record.memoryLimit,
            checkpoint: record.checkpoints.resumption.flatMap { record.checkpoint($0.generation) }.map {
                CheckpointLocation($0, lastNode: record.node)
            },
            address: record.address,
            now: now
        )
        needsDedicatedCPUs = record.holdsCPU
        hasAdmittedDeadline = record.hasAdmittedDeadline
        submitter = record.submitter
        siteCharge = record.demand
        runTimeLeft = record.runTimeLeft(at: now)
        if gpuCount > 0 {
            gpuRequest = record.gpuRequest
            // A migration that is only planned has no devices at its destination yet.
            for node in record.occupiedNodes
            where node != record.migrations.current?.destination || record.gpus(on: node) != nil {
                heldGPUs[node] = record.gpuClaims(on: node)
            }
        }
        if record.state == .queued, checkpoint == nil, specification.tracksFiles, specification.rollsBackRestarts,
            record.wasInterrupted
        {
            rollbackNode = record.node
        }
        role = record.role
        mountFaultOwner = record.mountFaultOwner
        guard let service = record.serviceID else { return }
        spreadKey = service.rawValue
        if spread == .nodes { spread = .sites }
    }

    /// Describes a submitted job, including its CPU guarantee if it is a service instance.
    init(_ record: JobRecord, in state: ClusterState, now: Timestamp) {
        self.init(record, now: now)
        if pinnedVCPUs == nil, let guarantee = state.guarantee(of: record) { rate = guarantee.rawValue }
        func writer(of version: DatasetVersion?) -> NodeID? { version?.job.flatMap { state.job($0)?.node } }
        if specification.build != nil, let dataset = specification.outputDataset {
            cacheNode = writer(of: state.datasets[dataset]?.newestUsable)
        }
        // A job that is placed as it is submitted has no pinned version yet.
        if case .dataset(let image) = record.pinnedImage {
            imageNode = writer(of: try? state.readableVersion(image, for: record.submitter, at: now))
        }
    }

    /// Describes a job that is not submitted yet, as for `job plan`.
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
        submitTime = view.submitted
        siteCharge = Amounts(specification.resources)
        self.now = now
        runTimeLeft = specification.scheduling.timeLimit
        self.memory = memory ?? .zero
        pinnedVCPUs = view.pinnedAllocation
        deadline = view.deadline
        let unlimitedCapacity = VCPUCount(65_536)
        work = QoSController().demand(of: view, capacity: unlimitedCapacity, now: now)
        var needed = view.pinnedAllocation == nil ? work : nil
        if view.idleSecondsLeft > 0, let seconds = needed?.deadline {
            needed?.deadline = max(0.001, seconds - view.idleSecondsLeft)
        }
        demand = needed
        self.checkpoint = checkpoint
        platform = checkpoint?.platform
        self.address = address
        spreadKey = specification.labels.map { $0.key + "\u{1F}" + $0.value }.joined(separator: "\u{1E}")
        seed = stableHash(view.id.rawValue)
        rate = pinnedVCPUs?.rawValue ?? demand.map { min($0.maximumVCPUs, $0.work / $0.deadline) } ?? 0
        parallelism = specification.execution.usesClusterResources ? specification.resources.cpus.rawValue : 0
        gpuCount = specification.resources.gpus
        _gpuRequest = BoxedOptional(wrappedValue: specification.resources.gpuRequest)
        spread = specification.spread
        let isRestricted = specification.allowedSites != nil
        isUnconstrained =
            !specification.isPortable && checkpoint == nil && !isRestricted && specification.network == nil
            && specification.constraints == JobSpecification.Constraints()
            && specification.scheduling.queue == nil && specification.resources.gpus == 0
            && specification.container.addedCapabilities.isEmpty && specification.container.disk == nil
            && specification.requiredCPUs == nil && !specification.execution.needsLoginNode
            && !specification.isExclusive && !specification.needsHostAccess
            && specification.volumes.isEmpty
    }

    /// The job as it would be after making no progress for `pause`; nil if its deadline would pass in that time.
    func paused(for pause: Duration) -> PlacementCandidate? {
        guard var demand else { return self }
        demand.deadline -= pause.inSeconds
        guard demand.deadline > 0 else { return nil }
        var copy = self
        copy.demand = demand
        copy.now = now + pause
        copy.rate = min(demand.maximumVCPUs, demand.work / demand.deadline)
        return copy
    }

    /// A copy whose declared run time counts as CPU demand with a deadline, so that it can preempt other jobs.
    var withRunTimeAsDemand: PlacementCandidate {
        guard specification.resources.gpuOptions.runTime != nil else { return self }
        var copy = self
        copy.demand = work
        copy.pinnedVCPUs = nil
        return copy
    }

    /// A copy that demands no CPU time for its deadline.
    var withoutDemand: PlacementCandidate {
        var copy = self
        copy.demand = nil
        return copy
    }

    /// The job as a candidate for migration from `node`.
    func migratingFrom(_ node: NodeRecord?) -> PlacementCandidate {
        var copy = self
        copy.platform = node?.platform
        copy.isMigrating = true
        if copy.platform != nil { copy.isUnconstrained = false }
        return copy
    }

    /// Why a node cannot restore the job's memory image, or nil if it can.
    func platformMismatch(on node: NodeRecord) -> PlatformMismatch? {
        PlatformMismatch.first(from: platform, to: node.platform, isStrict: isMigrating)
    }

    /// The account that the job is charged to.
    var account: AccountID { specification.scheduling.account ?? AccountID(rawValue: submitter?.rawValue ?? "") }

    /// Why the agreements of the job's account keep it from a site, or nil.
    func agreementBlocker(at site: SiteID, _ agreements: SiteUsage?) -> UnschedulableReason? {
        guard let agreements else { return nil }
        return switch agreements.denial(of: id, in: account, siteCharge, at: site) {
        case .otherSites(let sites): .accountSites(account, sites)
        case .limit(let limit): .siteLimit(account, site, limit: limit)
        case nil: nil
        }
    }

    /// Whether the job has no claim to CPU, and uses what other jobs leave.
    var isBestEffort: Bool { pinnedVCPUs == nil && demand == nil && !role.hasCPUGuarantee }

    /// Ranks a node by what it lacks of earlier work: the job's checkpoint, file journal or layer cache.
    func restoreCost(on node: NodeRecord) -> Double {
        if let checkpoint { return checkpoint.restoreCost(on: node) }
        return (rollbackNode ?? cacheNode ?? node.node) == node.node ? 0 : 1
    }

    /// Whether a node has built the job's image and has all the vCPUs free that the job can use.
    ///
    /// Any other node may first have to fetch and unpack gigabytes. A job with dedicated vCPUs has no such
    /// preference, to match the queue's simulation.
    func prefersForImage(_ node: NodeView) -> Bool {
        guard imageNode == node.record.node, spread != .pack, !needsDedicatedCPUs else { return false }
        return node.capacity.load(for: self) + min(1, parallelism / max(0.01, node.capacity.vcpus)) <= 1 + 1e-9
    }
}

/// Where the checkpoint that a job will restore is stored.
package struct CheckpointLocation: Sendable, Equatable {
    /// The nodes that have the checkpoint, in the order in which they got it.
    package let holders: [NodeID]
    /// Whether other nodes can fetch the checkpoint, which requires it to be encrypted.
    package let isTransferable: Bool
    /// The node that ran the job last.
    let lastNode: NodeID?
    /// The platform of the node that took the checkpoint.
    let platform: NodePlatform?

    init(_ entry: CatalogEntry, lastNode: NodeID?) {
        holders = entry.holders
        isTransferable = entry.seal != nil
        self.lastNode = lastNode
        platform = entry.platform
    }

    /// The cost of restoring on a node: 0 on the job's last node, 1 on another holder, and 2 if a fetch is needed.
    ///
    /// An older kernel adds 4, because it may lack features that the job uses.
    func restoreCost(on node: NodeRecord) -> Double {
        let hasOlderKernel = PlatformMismatch.first(from: platform, to: node.platform, isStrict: true) != nil
        guard holders.contains(node.node) else { return hasOlderKernel ? 6 : 2 }
        return (hasOlderKernel ? 4 : 0) + (node.node == lastNode ? 0 : 1)
    }
}

/// Breaks ties between nodes deterministically, but differently for each job.
enum TieBreak {
    /// The finalizer of SplitMix64, in which every input bit affects every output bit.
    static func mix(_ job: UInt64, _ node: UInt64) -> UInt64 {
        var mixed = job ^ (node &* 0x9E37_79B9_7F4A_7C15)
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }
}
