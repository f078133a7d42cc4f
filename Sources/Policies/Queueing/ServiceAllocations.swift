package import ClusterModel

/// The node capacity and quota that service instances hold, which does not become free however long a job waits.
struct ServiceAllocations: Sendable {
    /// The resources that the instances on one node hold.
    struct Node {
        var resources = ResourceVector()
        /// The resources including guaranteed CPU, which ordinary jobs may share but gangs may not take.
        var withGuarantees = ResourceVector()
    }

    /// The holdings on each node that has an instance.
    private(set) var nodes: [Int: Node] = [:]
    private(set) var accounts: [Int: ResourceVector] = [:]
    /// The holdings of each account at each site where it has a quota.
    private(set) var sites: [Int: [Int: ResourceVector]] = [:]

    mutating func add(_ run: SchedulingQueue.RunningJob) { count(run, +) }
    mutating func remove(_ run: SchedulingQueue.RunningJob) { count(run, -) }

    private mutating func count(
        _ run: SchedulingQueue.RunningJob,
        _ operation: (ResourceVector, ResourceVector) -> ResourceVector
    ) {
        accounts[run.entry.account] = operation(
            accounts[run.entry.account] ?? ResourceVector(),
            run.entry.accountCharge
        )
        for (site, charge) in run.siteCharges {
            let held = sites[run.entry.account]?[site] ?? ResourceVector()
            sites[run.entry.account, default: [:]][site] = operation(held, charge)
        }
        for (number, resources) in run.allocations {
            var node = nodes[number] ?? Node()
            node.resources = operation(node.resources, resources)
            node.withGuarantees = operation(
                node.withGuarantees,
                resources.elementwiseMax(ResourceVector(milliCPUs: run.entry.guaranteedMilliCPUs))
            )
            nodes[number] = node.withGuarantees == ResourceVector() ? nil : node
        }
    }
}

extension SchedulingQueue {
    /// A time by which all jobs except services have ended.
    private static var distantFuture: Double { 1e12 }

    /// Whether a job could start once all jobs except services have ended.
    ///
    /// Only such a job books capacity and gets an estimate.
    func canEventuallyStart(_ size: ResourceVector, _ key: Subqueue.Key) -> Bool {
        guard fitsEmptyCluster(size, key), licences.permanentShortage(of: key.licences) == nil,
            fitsSiteQuotasBesideServices(size, key)
        else { return false }
        return services.nodes.isEmpty || fitsQuotaBesideServices(size, key) && fitsPoolBesideServices(size, key)
    }

    /// The instances that keep a job from starting even after all other jobs have ended.
    package func instancesBlocking(_ entry: QueueEntry) -> [JobID] {
        let key = Subqueue.Key(entry)
        guard fitsEmptyCluster(entry.size, key), !canEventuallyStart(entry.size, key) else { return [] }
        if let need = licences.permanentShortage(of: entry.licences) {
            let instances = runningJobs.values.map(\.entry).filter { other in
                other.neverEnds && licences[other.licences].contains { $0.name == need.name }
            }
            return need.count > need.total ? [] : instances.map(\.id).sorted()
        }
        let members = entry.gang.flatMap { membersPerNode(of: $0, entry.nodeAllocation, pool: entry.pool) } ?? 1
        let lacksQuota = !fitsQuotaBesideServices(entry.size, key)
        func isBlocked(_ node: Int) -> Bool {
            pools[entry.pool].nodes[node] && nodes[node].clamped(entry.nodeAllocation).fits(nodes[node].capacity)
                && !fitsBesideServices(entry.size, key, on: node, members: members)
        }
        return runningJobs.values.filter { run in
            guard run.entry.neverEnds else { return false }
            return lacksQuota ? run.entry.account == entry.account : run.allocations.contains { isBlocked($0.node) }
        }.map(\.entry.id).sorted()
    }

    /// Whether a job, or `members` members of a gang, would fit on a node and its GPUs if only services ran there.
    func fitsBesideServices(_ size: ResourceVector, _ key: Subqueue.Key, on node: Int, members: Int = 1) -> Bool {
        let need = nodes[node].clamped(key.nodeAllocation(size)) * members
        guard let held = services.nodes[node] else { return need.fits(nodes[node].capacity) }
        guard need.fits(nodes[node].capacity - (key.gang == nil ? held.resources : held.withGuarantees)) else {
            return false
        }
        guard size.gpus > 0, held.resources.gpus > 0 else { return true }
        let query = GPUQuery(pool: key.pool, account: key.account, units: .max, duration: 1)
        return firstTime(with: query, on: node, members: members, from: Self.distantFuture, now: 0) { $0 } != nil
    }

    private func fitsEmptyCluster(_ size: ResourceVector, _ key: Subqueue.Key) -> Bool {
        guard QueueEntry.accountCharge(size, gang: key.gang).fits(accounts[key.account].quota.capacity) else {
            return false
        }
        if let gang = key.gang { return membersPerNode(of: gang, key.nodeAllocation(size), pool: key.pool) != nil }
        return pools[key.pool].distinctCapacities.contains { size.fits($0) }
    }

    private func fitsQuotaBesideServices(_ size: ResourceVector, _ key: Subqueue.Key) -> Bool {
        let left = accounts[key.account].quota.capacity - (services.accounts[key.account] ?? ResourceVector())
        return QueueEntry.accountCharge(size, gang: key.gang).fits(left)
    }

    private func fitsPoolBesideServices(_ size: ResourceVector, _ key: Subqueue.Key) -> Bool {
        if let gang = key.gang { return hasSlotsBesideServices(for: gang, size, key) }
        var last = -1
        while let node = pools[key.pool].nodes.next(after: last) {
            if fitsBesideServices(size, key, on: node) { return true }
            last = node
        }
        return false
    }
}
