package import ClusterModel

/// The scheduler's model of waiting jobs, running jobs, node capacity and account usage.
///
/// Jobs are ordered by admitted deadline, priority, fair share and ``Rank``, and started by a ``SchedulingPass``. A job
/// is either waiting in exactly one subqueue, or running and counted against its nodes and its account.
///
/// The caller identifies nodes, pools and accounts by indices from 0. Copies are cheap, so dry runs and simulations
/// work on a copy.
package struct SchedulingQueue: Sendable {
    /// A group of users with one quota and one fair share.
    struct Account {
        var weight = 1.0
        var pastUsage = Usage()
        var allocatedResources = ResourceVector()
        /// The moving average of the account's job run times, in seconds.
        var averageRunTime: Double?
        var hasQuota = false
        var quota = Timeline()
        /// The quota at each site that has one.
        var siteQuotas: [Int: Timeline] = [:]
    }

    /// The properties that make nodes interchangeable for a gang.
    struct NodeKind: Hashable {
        var site: Int
        var capacity: ResourceVector
    }

    /// The nodes that satisfy one set of job constraints; pools may overlap.
    struct Pool {
        var nodes = NodeSet()
        var capacity = ResourceVector()
        /// The distinct node capacities, with unlimited CPU because a CPU request is capped to fit its node.
        var distinctCapacities: [ResourceVector] = []
        /// The number of nodes of each kind.
        var nodeCounts: [NodeKind: Int] = [:]
    }

    struct RunningJob {
        var entry: QueueEntry
        var allocations: [(node: Int, resources: ResourceVector)]
        var end: Double
        var startTime: Double
        var siteCharges: [Int: ResourceVector]
    }

    /// Where a waiting job is stored.
    struct Position {
        var subqueue: Int
        var bucket: Int
        var rank: Rank
    }

    /// The seconds of future usage that running jobs add to their account's fair-share usage.
    ///
    /// Without this, one account could take all free capacity in a single pass.
    static var usageLookahead: Double { 60 }

    /// The half-life of fair-share usage, in seconds.
    package var halfLife = 7.0 * 86400
    /// The cluster's total resources, against which fair shares are measured; job slots do not count.
    package var capacity = ResourceVector() { didSet { capacity.jobs = 0 } }
    /// Whether a job is offered only the first node that fits, so that the last nodes become idle and can be stopped.
    package var usesFirstFit = false
    /// The number of waiting jobs.
    package private(set) var waitingCount = 0
    /// The software licences, which the jobs of all nodes and accounts share.
    package var licences = LicenceTimelines()
    var nodes: [Timeline] = []
    /// The site of each node.
    private(set) var sites: [Int] = []
    var accounts: [Account] = []
    var sizeClasses: [SizeClass] = []
    /// The GPU timeline of each machine.
    var gpuTimelines: [Int: GPUTimeline] = [:]
    /// The machine of each node that lists its GPUs.
    var gpuMachines: [Int: Int] = [:]
    /// The GPU request of each pool.
    var gpuRequests: [Int: GPURequest] = [:]
    /// For each pool, the serial number of the gang that last booked its nodes.
    ///
    /// That gang goes before fair share until it starts. Otherwise the later jobs of its own account would raise the
    /// share, and other accounts would take the nodes that it has been waiting for, again and again.
    var bookedGangs: [Int: Int] = [:]
    private(set) var services = ServiceAllocations()
    /// A sequence number for each node that was added with ``openNode(_:to:)``.
    private(set) var openingOrder: [Int: Int] = [:]
    private(set) var pools: [Pool] = []
    private(set) var subqueues: [Subqueue] = []
    /// The waiting jobs with admitted deadlines, sorted by rank; they are also in their subqueues.
    private(set) var admittedEntries: [QueueEntry] = []
    private(set) var runningJobs = JobMap<RunningJob>()
    private var positions = JobMap<Position>()
    private var subqueueIndices: [Subqueue.Key: Int] = [:]
    private var sizeClassIndices: [SizeClass.Key: Int] = [:]
    private var serial = 0
    /// The number of pools after the jobs were first loaded.
    private var loadedPoolCount = 0

    package init() {}

    /// Whether so many unused subqueues, size classes and pools have accumulated that a new queue would be faster.
    package var needsRebuild: Bool {
        subqueues.count + sizeClasses.count + pools.count > 1024 + 6 * waitingCount + 2 * loadedPoolCount
    }

    /// Records that all pools are in use, so that running jobs with many different constraints cause no rebuild.
    package mutating func finishLoading() { loadedPoolCount = pools.count }

    // MARK: Nodes and accounts

    /// Adds or updates a node; afterwards, call ``setPool(_:nodes:)`` for each pool that contains it.
    package mutating func setNode(_ node: Int, capacity: ResourceVector, site: Int = 0, reserved: [Booking] = []) {
        while nodes.count <= node { nodes.append(Timeline()) }
        while sites.count <= node { sites.append(0) }
        sites[node] = site
        nodes[node].set(capacity, reserved: reserved)
    }

    private func nodeKind(_ node: Int) -> NodeKind { NodeKind(site: sites[node], capacity: nodes[node].capacity) }

    /// Sets the nodes on which the jobs of a pool may start.
    package mutating func setPool(_ number: Int, nodes members: some Sequence<Int>) {
        var pool = Pool()
        var kinds = Set<ResourceVector>()
        for node in members {
            var kind = nodes[node].capacity
            pool.nodes[node] = true
            pool.capacity += kind
            pool.nodeCounts[nodeKind(node), default: 0] += 1
            kind.milliCPUs = ResourceVector.unlimited.milliCPUs
            if kinds.insert(kind).inserted { pool.distinctCapacities.append(kind) }
        }
        while pools.count <= number { pools.append(Pool()) }
        pools[number] = pool
        for sizeClass in sizeClasses.indices where sizeClasses[sizeClass].key.pool == number {
            sizeClasses[sizeClass].candidateNodes = pool.nodes
        }
    }

    /// Adds a node to the given pools without rebuilding them.
    package mutating func openNode(_ node: Int, to numbers: [Int]) {
        serial += 1
        openingOrder[node] = serial
        var kind = nodes[node].capacity
        kind.milliCPUs = ResourceVector.unlimited.milliCPUs
        for number in numbers where !pools[number].nodes[node] {
            pools[number].nodes[node] = true
            pools[number].capacity += nodes[node].capacity
            pools[number].nodeCounts[nodeKind(node), default: 0] += 1
            if !pools[number].distinctCapacities.contains(kind) { pools[number].distinctCapacities.append(kind) }
        }
        for sizeClass in sizeClasses.indices where pools[sizeClasses[sizeClass].key.pool].nodes[node] {
            sizeClasses[sizeClass].candidateNodes[node] = true
        }
    }

    /// Removes a node from all pools, like a cordon; its running jobs stay.
    package mutating func closeNode(_ node: Int) {
        for number in pools.indices where pools[number].nodes[node] {
            pools[number].nodes[node] = false
            pools[number].capacity -= nodes[node].capacity
            pools[number].nodeCounts[nodeKind(node)]? -= 1
        }
        for sizeClass in sizeClasses.indices { sizeClasses[sizeClass].candidateNodes[node] = false }
    }

    /// The pools whose jobs may start on a node now.
    package func pools(with node: Int) -> [Int] { pools.indices.filter { pools[$0].nodes[node] } }

    /// Whether the jobs of a pool may start on a node now.
    package func isInPool(_ node: Int, pool: Int) -> Bool { pools[pool].nodes[node] }

    /// Whether any job is waiting in the given pools.
    package func hasWaitingJobs(in numbers: [Int]) -> Bool {
        sizeClasses.contains { $0.count > 0 && numbers.contains($0.key.pool) }
    }

    /// Whether any gang is waiting.
    package var hasWaitingGang: Bool { subqueues.contains { $0.count > 0 && $0.key.gang != nil } }

    /// Adds an account and returns its index.
    @discardableResult
    package mutating func addAccount(weight: Double = 1, quota: ResourceVector = .unlimited) -> Int {
        var account = Account(weight: weight, hasQuota: quota != .unlimited)
        account.quota.set(quota)
        accounts.append(account)
        return accounts.count - 1
    }

    /// Sets an account's past usage, already decayed by the half-life.
    package mutating func setUsage(_ used: Usage, of account: Int) { accounts[account].pastUsage = used }

    /// Adds a finished job's run time to its account's average.
    package mutating func recordRunTime(_ seconds: Double, of account: Int) {
        accounts[account].averageRunTime = 0.8 * (accounts[account].averageRunTime ?? seconds) + 0.2 * seconds
    }

    /// The duration assumed for a job that declares none: its account's average run time, or an hour if that is
    /// unknown.
    func guessedDuration(for account: Int) -> Double { accounts[account].averageRunTime ?? 3600 }

    /// A job's expected run time in seconds, guessed if the job declares none.
    package func expectedDuration(of entry: QueueEntry) -> Double {
        entry.expectedDuration == QueueEntry.unknownDuration
            ? guessedDuration(for: entry.account) : entry.expectedDuration
    }

    /// Decays each account's usage and adds that of its running jobs.
    ///
    /// Only simulations need this; a real cluster keeps usage in the replicated state.
    package mutating func accrueUsage(seconds: Double) {
        let logOfTwo = 0.693_147_180_559_945_3
        let meanLifetime = halfLife / logOfTwo
        // Compute exp(-x) as exp(-x / 256) squared eight times, with a Padé approximant, as this module has no libm.
        let exponent = min(seconds / meanLifetime, 100) / 256
        var decay = (2 - exponent) / (2 + exponent)
        for _ in 0..<8 { decay *= decay }
        for index in accounts.indices {
            accounts[index].pastUsage =
                accounts[index].pastUsage * decay
                + Usage(accounts[index].allocatedResources, for: meanLifetime * (1 - decay))
        }
    }

    /// An account's usage of its dominant resource, divided by its weight; the lowest goes first.
    func dominantShare(of account: Int) -> Double {
        (accounts[account].pastUsage + Usage(accounts[account].allocatedResources, for: Self.usageLookahead))
            .dominantSeconds(of: capacity)
            / accounts[account].weight
    }

    // MARK: Jobs

    /// Enqueues a job that is not in the queue.
    ///
    /// When a job is re-added after an update, pass its previous entry as `before` to keep its position.
    package mutating func add(_ entry: QueueEntry, like before: QueueEntry? = nil) {
        var entry = entry
        serial += 1
        entry.rank.serial = before?.rank.serial ?? serial
        entry.rank.effectiveDeadline = entry.hasAdmittedDeadline ? effectiveDeadline(of: entry) : entry.deadline
        if let before, before.hasAdmittedDeadline, entry.hasAdmittedDeadline {
            entry.rank.effectiveDeadline = before.rank.effectiveDeadline
        }
        if entry.hasAdmittedDeadline {
            admittedEntries.insert(entry, at: admittedEntries.firstSortedIndex(where: { $0.rank >= entry.rank }))
        }
        let key = Subqueue.Key(entry)
        let sizeClass = addToSizeClass(entry)
        let subqueue = subqueueIndices[key] ?? subqueues.count
        if subqueue == subqueues.count {
            subqueueIndices[key] = subqueue
            subqueues.append(Subqueue(key: key))
        }
        let bucket =
            subqueues[subqueue].buckets.firstIndex { $0.sizeClass == sizeClass } ?? subqueues[subqueue].buckets.count
        if bucket == subqueues[subqueue].buckets.count {
            subqueues[subqueue].buckets.append(SizeBucket(sizeClass: sizeClass))
        }
        subqueues[subqueue].buckets[bucket].insert(entry)
        subqueues[subqueue].updateTotals(entry, times: 1)
        positions[entry.id] = Position(subqueue: subqueue, bucket: bucket, rank: entry.rank)
        waitingCount += 1
    }

    /// Records a job as running on nodes, without checking their capacity.
    ///
    /// A migrating job has two nodes, and a gang has one per member. `gpus` lists the job's devices on each node; if it
    /// is nil, the best free devices are chosen.
    package mutating func markRunning(_ entry: QueueEntry, on numbers: [Int], gpus: [[String]]? = nil, since: Double) {
        var entry = entry
        remove(entry.id)
        let duration = entry.neverEnds ? 100 * QueueEntry.unknownDuration : entry.duration
        let end = min(since + duration, entry.deadline > since + entry.expectedDuration ? entry.deadline : .infinity)
        if entry.size.gpus > 0 {
            let ids = gpus ?? self.gpus(for: entry, on: numbers, start: since, now: since)
            entry.size.gpus = holdGPUs(
                ids,
                for: entry,
                on: numbers,
                from: -.infinity,
                until: entry.neverEnds ? .infinity : end
            )
        }
        let run = RunningJob(
            entry: entry,
            allocations: numbers.map { ($0, nodes[$0].clamped(entry.nodeAllocation)) },
            end: end,
            startTime: since,
            siteCharges: siteCharges(of: entry, on: numbers)
        )
        for (site, charge) in run.siteCharges { accounts[entry.account].siteQuotas[site]?.allocate(charge, until: end) }
        for (node, resources) in run.allocations { nodes[node].allocate(resources, until: end) }
        accounts[entry.account].allocatedResources += entry.accountCharge
        if accounts[entry.account].hasQuota { accounts[entry.account].quota.allocate(entry.accountCharge, until: end) }
        licences.allocate(to: entry, until: end)
        if entry.neverEnds { services.add(run) }
        runningJobs[entry.id] = run
    }

    /// Removes a waiting job, or releases the resources of a running one.
    package mutating func remove(_ id: JobID) {
        if let position = positions.remove(id) {
            let entry = subqueues[position.subqueue].buckets[position.bucket].remove(position.rank)
            if entry.hasAdmittedDeadline {
                admittedEntries.remove(at: admittedEntries.firstSortedIndex(where: { $0.rank >= position.rank }))
            }
            sizeClasses[subqueues[position.subqueue].buckets[position.bucket].sizeClass].count -= 1
            subqueues[position.subqueue].updateTotals(entry, times: -1)
            waitingCount -= 1
        } else if let run = runningJobs.remove(id) {
            let account = run.entry.account
            let size = run.entry.accountCharge
            accounts[account].allocatedResources -= size
            licences.release(from: run.entry, allocatedUntil: run.end)
            if run.entry.neverEnds { services.remove(run) }
            if accounts[account].hasQuota { accounts[account].quota.release(size, allocatedUntil: run.end) }
            for (site, charge) in run.siteCharges {
                accounts[account].siteQuotas[site]?.release(charge, allocatedUntil: run.end)
            }
            for (node, resources) in run.allocations {
                nodes[node].release(resources, allocatedUntil: run.end)
                if resources.gpus > 0 { releaseGPUs(on: node) { $0.job == id } }
                for sizeClass in sizeClasses.indices
                where nodes[node].hasCapacity(for: sizeClasses[sizeClass].allTimeMinimum) {
                    if pools[sizeClasses[sizeClass].key.pool].nodes[node] {
                        sizeClasses[sizeClass].candidateNodes[node] = true
                    }
                }
            }
        }
    }

    /// The entry of a job, if it is waiting.
    package func waitingEntry(_ id: JobID) -> QueueEntry? {
        positions[id].map { subqueues[$0.subqueue].buckets[$0.bucket][$0.rank] }
    }

    /// Whether a job has resources allocated.
    package func isRunning(_ id: JobID) -> Bool { runningJobs[id] != nil }

    private mutating func addToSizeClass(_ entry: QueueEntry) -> Int {
        let key = SizeClass.Key(
            pool: entry.pool,
            magnitude: entry.nodeAllocation.magnitude,
            isPreemptible: entry.isPreemptible
        )
        let sizeClass = sizeClassIndices[key] ?? sizeClasses.count
        if sizeClass == sizeClasses.count {
            sizeClassIndices[key] = sizeClass
            sizeClasses.append(SizeClass(key: key))
        }
        let need = entry.nodeAllocation
        let isFirst = sizeClasses[sizeClass].count == 0
        sizeClasses[sizeClass].minimum = isFirst ? need : need.elementwiseMin(sizeClasses[sizeClass].minimum)
        sizeClasses[sizeClass].maximum = isFirst ? need : need.elementwiseMax(sizeClasses[sizeClass].maximum)
        if !sizeClasses[sizeClass].allTimeMinimum.fits(need) {
            sizeClasses[sizeClass].allTimeMinimum = need.elementwiseMin(sizeClasses[sizeClass].allTimeMinimum)
            sizeClasses[sizeClass].candidateNodes = pools[entry.pool].nodes
        }
        sizeClasses[sizeClass].count += 1
        return sizeClass
    }

    /// The sort key of an admitted job: its deadline, postponed if overtaking would endanger a job admitted earlier.
    ///
    /// A new job overtakes older admitted jobs only if they would still be on time when run one by one after the new
    /// job's deadline. Array tasks sort behind all other admitted jobs, because they would otherwise take every vCPU.
    /// The admission of arrays assumes this order.
    private func effectiveDeadline(of entry: QueueEntry) -> Double {
        guard entry.array == nil else { return entry.deadline + 1000 * QueueEntry.unknownDuration }
        var latest = Double.infinity
        for (overtakenCount, other) in admittedEntries.reversed().drop(while: { $0.array != nil }).enumerated() {
            // Overtake at most 256 jobs, which bounds the cost of one insertion.
            if overtakenCount < 256 {
                guard other.rank.submitted <= entry.rank.submitted else { continue }
                latest = min(latest, other.deadline) - other.expectedDuration
                if entry.deadline <= latest { continue }
            }
            return max(entry.deadline, other.rank.effectiveDeadline.nextUp)
        }
        return entry.deadline
    }
}
