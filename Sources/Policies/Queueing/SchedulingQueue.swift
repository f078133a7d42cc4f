package import ClusterModel

/// Who waits, who runs where, and what nodes and accounts have.
///
/// Nodes, pools and accounts are numbered from 0 by the caller. A copy is cheap, and answers "what if".
package struct SchedulingQueue: Sendable {
    struct Account {
        var weight = 1.0
        var used = Usage()
        var held = ResourceVector()
        /// Seconds that its jobs have taken lately.
        var averageRunTime: Double?
        var hasQuota = false
        var quota = Timeline()
    }

    /// Nodes that are alike to a gang.
    struct NodeKind: Hashable {
        var site: Int
        var capacity: ResourceVector
    }

    struct Pool {
        var nodes = NodeSet()
        var capacity = ResourceVector()
        /// Each kind of its nodes once; a job may ask for any number of vCPUs.
        var kinds: [ResourceVector] = []
        /// How many nodes it has of each kind.
        var nodeCounts: [NodeKind: Int] = [:]
    }

    struct RunningJob {
        var entry: QueueEntry
        var places: [(node: Int, resources: ResourceVector)]
        var end: Double
        var since: Double
    }

    struct Position {
        var subqueue: Int
        var bucket: Int
        var rank: Rank
    }

    /// What runs counts as used for so many seconds ahead, so that one pass does not give all to one account.
    static var usageLookahead: Double { 60 }

    /// Seconds after which usage counts half.
    package var halfLife = 7.0 * 86400
    /// What shares are parts of.
    package var capacity = ResourceVector() { didSet { capacity.jobs = 0 } }
    /// Whether a job is offered only the first node that has room, so that the last ones fall idle.
    package var usesFirstFit = false
    /// Jobs that wait.
    package private(set) var waitingCount = 0
    var nodes: [Timeline] = []
    /// By node.
    private(set) var sites: [Int] = []
    var accounts: [Account] = []
    var sizeClasses: [SizeClass] = []
    /// By machine.
    var gpuTimelines: [Int: GPUTimeline] = [:]
    /// The machine of each node that lists its GPUs.
    var gpuMachines: [Int: Int] = [:]
    /// By pool.
    var gpuRequests: [Int: GPURequest] = [:]
    private(set) var services = ServiceHoldings()
    /// By node: a number that rises with each ``open(_:to:)``.
    private(set) var openingOrder: [Int: Int] = [:]
    private(set) var pools: [Pool] = []
    private(set) var subqueues: [Subqueue] = []
    /// The waiting jobs with admitted deadlines, by rank; they are in lanes as well.
    private(set) var admittedEntries: [QueueEntry] = []
    private(set) var runningJobs = JobMap<RunningJob>()
    private var places = JobMap<Position>()
    private var subqueueIndices: [Subqueue.Key: Int] = [:]
    private var sizeClassIndices: [SizeClass.Key: Int] = [:]
    private var serial = 0

    package init() {}

    /// Whether so many kinds of jobs have come and gone that a new line would be faster.
    package var needsRebuild: Bool { subqueues.count + sizeClasses.count + pools.count > 1024 + 6 * waitingCount }

    // MARK: Nodes and accounts

    /// Adds or changes a node; set the pools that have it afterwards.
    package mutating func setNode(_ node: Int, capacity: ResourceVector, site: Int = 0, reserved: [Booking] = []) {
        while nodes.count <= node { nodes.append(Timeline()) }
        while sites.count <= node { sites.append(0) }
        sites[node] = site
        nodes[node].set(capacity, reserved: reserved)
    }

    private func nodeKind(_ node: Int) -> NodeKind { NodeKind(site: sites[node], capacity: nodes[node].capacity) }

    /// Says on which nodes the jobs of a pool may start now.
    package mutating func setPool(_ number: Int, nodes members: some Sequence<Int>) {
        var pool = Pool()
        var kinds = Set<ResourceVector>()
        for node in members {
            var kind = nodes[node].capacity
            pool.nodes[node] = true
            pool.capacity += kind
            pool.nodeCounts[nodeKind(node), default: 0] += 1
            kind.milliCPUs = ResourceVector.unlimited.milliCPUs
            if kinds.insert(kind).inserted { pool.kinds.append(kind) }
        }
        while pools.count <= number { pools.append(Pool()) }
        pools[number] = pool
        for sizeClass in sizeClasses.indices where sizeClasses[sizeClass].key.pool == number { sizeClasses[sizeClass].candidateNodes = pool.nodes }
    }

    /// Lets the jobs of these pools start on a node, without a look at their other nodes.
    package mutating func open(_ node: Int, to numbers: [Int]) {
        serial += 1
        openingOrder[node] = serial
        var kind = nodes[node].capacity
        kind.milliCPUs = ResourceVector.unlimited.milliCPUs
        for number in numbers where !pools[number].nodes[node] {
            pools[number].nodes[node] = true
            pools[number].capacity += nodes[node].capacity
            pools[number].nodeCounts[nodeKind(node), default: 0] += 1
            if !pools[number].kinds.contains(kind) { pools[number].kinds.append(kind) }
        }
        for sizeClass in sizeClasses.indices where pools[sizeClasses[sizeClass].key.pool].nodes[node] { sizeClasses[sizeClass].candidateNodes[node] = true }
    }

    /// Lets no job start on a node any more; those that run there stay.
    package mutating func close(_ node: Int) {
        for number in pools.indices where pools[number].nodes[node] {
            pools[number].nodes[node] = false
            pools[number].capacity -= nodes[node].capacity
            pools[number].nodeCounts[nodeKind(node)]? -= 1
        }
        for sizeClass in sizeClasses.indices { sizeClasses[sizeClass].candidateNodes[node] = false }
    }

    /// The pools whose jobs may start on a node now.
    package func pools(with node: Int) -> [Int] { pools.indices.filter { pools[$0].nodes[node] } }

    /// Whether a job of one of these pools waits.
    package func hasWaiting(in numbers: [Int]) -> Bool {
        sizeClasses.contains { $0.count > 0 && numbers.contains($0.key.pool) }
    }

    /// Whether a job with several members waits.
    package var hasWaitingGang: Bool { subqueues.contains { $0.count > 0 && $0.key.gang != nil } }

    /// Adds an account, and gives its number.
    @discardableResult
    package mutating func addAccount(weight: Double = 1, quota: ResourceVector = .unlimited) -> Int {
        var account = Account(weight: weight, hasQuota: quota != .unlimited)
        account.quota.set(quota)
        accounts.append(account)
        return accounts.count - 1
    }

    /// Says what an account has used so far, faded by the half-life.
    package mutating func setUsage(_ used: Usage, of account: Int) { accounts[account].used = used }

    /// Takes note of how long a job of an account ran, for those that do not say.
    package mutating func recordRunTime(_ seconds: Double, of account: Int) {
        accounts[account].averageRunTime = 0.8 * (accounts[account].averageRunTime ?? seconds) + 0.2 * seconds
    }

    /// How long a job is taken to run that does not say: an hour, until one of its account has ended.
    func guessedDuration(for account: Int) -> Double { accounts[account].averageRunTime ?? 3600 }

    /// Seconds that a job is taken to run.
    package func expectedDuration(of entry: QueueEntry) -> Double {
        entry.expectedDuration == QueueEntry.unknownDuration ? guessedDuration(for: entry.account) : entry.expectedDuration
    }

    /// Lets time pass for the usage, where nobody else keeps it.
    package mutating func accrueUsage(seconds: Double) {
        let meanLifetime = halfLife / 0.693_147_180_559_945_3
        // exp(-x) by squaring its Padé approximant: pure targets have no libm.
        let small = min(seconds / meanLifetime, 100) / 256
        var decay = (2 - small) / (2 + small)
        for _ in 0..<8 { decay *= decay }
        for index in accounts.indices {
            accounts[index].used = accounts[index].used * decay + Usage(accounts[index].held, for: meanLifetime * (1 - decay))
        }
    }

    /// An account's use of its dominant resource, over its weight; less goes first.
    func dominantShare(of account: Int) -> Double {
        (accounts[account].used + Usage(accounts[account].held, for: Self.usageLookahead)).dominantSeconds(of: capacity)
            / accounts[account].weight
    }

    // MARK: Jobs

    /// Lets a job wait that the line does not have; `before` is the ticket with which it waited until now.
    package mutating func add(_ entry: QueueEntry, like before: QueueEntry? = nil) {
        var entry = entry
        serial += 1
        entry.rank.serial = before?.rank.serial ?? serial
        entry.rank.effectiveDeadline = entry.hasAdmittedDeadline ? effectiveDeadline(of: entry) : entry.deadline
        if let before, before.hasAdmittedDeadline, entry.hasAdmittedDeadline { entry.rank.effectiveDeadline = before.rank.effectiveDeadline }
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
        let bucket = subqueues[subqueue].buckets.firstIndex { $0.sizeClass == sizeClass } ?? subqueues[subqueue].buckets.count
        if bucket == subqueues[subqueue].buckets.count { subqueues[subqueue].buckets.append(SizeBucket(sizeClass: sizeClass)) }
        subqueues[subqueue].buckets[bucket].insert(entry)
        subqueues[subqueue].tally(entry, times: 1)
        places[entry.id] = Position(subqueue: subqueue, bucket: bucket, rank: entry.rank)
        waitingCount += 1
    }

    /// Gives a job room on nodes, whether they have it or not; one that moves has two, a gang one for each member.
    ///
    /// `gpus` are its devices on each; without them it gets the best that are free.
    package mutating func run(_ entry: QueueEntry, on numbers: [Int], gpus: [[String]]? = nil, since: Double) {
        var entry = entry
        remove(entry.id)
        let duration = entry.neverEnds ? 100 * QueueEntry.unknownDuration : entry.duration
        let end = min(since + duration, entry.deadline > since + entry.expectedDuration ? entry.deadline : .infinity)
        if entry.size.gpus > 0 {
            let ids = gpus ?? self.gpus(for: entry, on: numbers, start: since, now: since)
            entry.size.gpus = hold(
                ids,
                for: entry,
                on: numbers,
                from: -.infinity,
                until: entry.neverEnds ? .infinity : end
            )
        }
        let run = RunningJob(
            entry: entry,
            places: numbers.map { ($0, nodes[$0].clamped(entry.need)) },
            end: end,
            since: since
        )
        for (node, resources) in run.places { nodes[node].allocate(resources, until: end) }
        accounts[entry.account].held += entry.accountCharge
        if accounts[entry.account].hasQuota { accounts[entry.account].quota.allocate(entry.accountCharge, until: end) }
        if entry.neverEnds { services.add(run) }
        runningJobs[entry.id] = run
    }

    /// Forgets a job, whether it waits or runs.
    package mutating func remove(_ id: JobID) {
        if let place = places.remove(id) {
            let entry = subqueues[place.subqueue].buckets[place.bucket].remove(place.rank)
            if entry.hasAdmittedDeadline { admittedEntries.remove(at: admittedEntries.firstSortedIndex(where: { $0.rank >= place.rank })) }
            sizeClasses[subqueues[place.subqueue].buckets[place.bucket].sizeClass].count -= 1
            subqueues[place.subqueue].tally(entry, times: -1)
            waitingCount -= 1
        } else if let run = runningJobs.remove(id) {
            let account = run.entry.account
            let size = run.entry.accountCharge
            accounts[account].held -= size
            if run.entry.neverEnds { services.remove(run) }
            if accounts[account].hasQuota { accounts[account].quota.release(size, allocatedUntil: run.end) }
            for (node, resources) in run.places {
                nodes[node].release(resources, allocatedUntil: run.end)
                if resources.gpus > 0 { releaseGPUs(on: node) { $0.job == id } }
                for sizeClass in sizeClasses.indices where nodes[node].hasCapacity(for: sizeClasses[sizeClass].allTimeMinimum) {
                    if pools[sizeClasses[sizeClass].key.pool].nodes[node] { sizeClasses[sizeClass].candidateNodes[node] = true }
                }
            }
        }
    }

    /// The ticket of a job that waits.
    package func waitingEntry(_ id: JobID) -> QueueEntry? { places[id].map { subqueues[$0.subqueue].buckets[$0.bucket][$0.rank] } }

    /// Whether a job has room.
    package func isRunning(_ id: JobID) -> Bool { runningJobs[id] != nil }

    private mutating func addToSizeClass(_ entry: QueueEntry) -> Int {
        let key = SizeClass.Key(pool: entry.pool, magnitude: entry.need.magnitude, isPreemptible: entry.isPreemptible)
        let sizeClass = sizeClassIndices[key] ?? sizeClasses.count
        if sizeClass == sizeClasses.count {
            sizeClassIndices[key] = sizeClass
            sizeClasses.append(SizeClass(key: key))
        }
        let need = entry.need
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

    /// A promise goes before older ones only if they can all be kept one after the other from its deadline on.
    ///
    /// Tasks stand behind all others, since they would leave no vCPUs to them; admission sees that this is enough.
    private func effectiveDeadline(of entry: QueueEntry) -> Double {
        guard entry.array == nil else { return entry.deadline + 1000 * QueueEntry.unknownDuration }
        var latest = Double.infinity
        for (passed, other) in admittedEntries.reversed().drop(while: { $0.array != nil }).enumerated() {
            if passed < 256 {
                guard other.rank.submitted <= entry.rank.submitted else { continue }
                latest = min(latest, other.deadline) - other.expectedDuration
                if entry.deadline <= latest { continue }
            }
            return max(entry.deadline, other.rank.effectiveDeadline.nextUp)
        }
        return entry.deadline
    }
}
