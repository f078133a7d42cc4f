import ClusterModel

// Quotas that apply at one site. Unlike an account's own quota they do not stop a job, but only rule out nodes.
extension SchedulingQueue {
    /// The number of a job's containers that each site's quota allows, for the sites that do not allow all of them.
    typealias SiteLimits = [Int: Int]

    /// Limits what an account's jobs hold at a site; call it before any of them runs.
    package mutating func setQuota(_ quota: ResourceVector, of account: Int, at site: Int) {
        accounts[account].siteQuotas[site, default: Timeline()].set(quota)
    }

    /// The sites whose quotas keep a job from starting there now.
    package func sitesAtQuota(for entry: QueueEntry, now: Double) -> [Int] {
        let limits = siteLimits(for: entry, duration: 0, now: now)
        guard let gang = entry.gang, gang.spansSites else { return limits.keys.sorted() }
        let allowed = poolSites(of: entry.pool).reduce(0) { $0 + (limits[$1] ?? gang.count) }
        return limits.filter { $0.value == 0 || allowed < gang.count }.keys.sorted()
    }

    func siteLimits(for entry: QueueEntry, duration: Double? = nil, from: Double? = nil, now: Double) -> SiteLimits {
        siteLimits(for: entry.size, entry.gang, of: entry.account, duration ?? entry.duration, from: from, now: now)
    }

    func siteLimits(
        for size: ResourceVector,
        _ gang: QueueEntry.Gang?,
        of account: Int,
        _ duration: Double,
        from: Double? = nil,
        now: Double
    ) -> SiteLimits {
        guard !accounts[account].siteQuotas.isEmpty else { return [:] }
        let start = from ?? now
        let count = gang?.count ?? 1
        return accounts[account].siteQuotas.compactMapValues { quota -> Int? in
            func fits(_ members: Int) -> Bool {
                quota.firstGap(for: size * members, duration: duration, from: start, before: start, now: now) != nil
            }
            guard !fits(count) else { return nil }
            return gang?.spansSites == true ? Array(1...count).firstSortedIndex { !fits($0) } : 0
        }
    }

    /// The nodes of a set that are not at a site whose quota allows nothing.
    func allowedNodes(_ set: NodeSet, within limits: SiteLimits) -> NodeSet {
        guard !limits.isEmpty else { return set }
        var allowed = set
        var last = -1
        while let node = set.next(after: last) {
            last = node
            if limits[sites[node]] == 0 { allowed[node] = false }
        }
        return allowed
    }

    /// What a job on these nodes counts against each site's quota; a migrating job counts once at each of its sites.
    func siteCharges(of entry: QueueEntry, on numbers: [Int]) -> [Int: ResourceVector] {
        guard !accounts[entry.account].siteQuotas.isEmpty else { return [:] }
        var charges: [Int: ResourceVector] = [:]
        for node in numbers where accounts[entry.account].siteQuotas[sites[node]] != nil {
            let before = entry.gang == nil ? nil : charges[sites[node]]
            charges[sites[node]] = entry.size + (before ?? ResourceVector())
        }
        return charges
    }

    /// When each site whose quota is too full for the whole job will have capacity for it, if ever.
    func siteOpenings(for entry: QueueEntry, from: Double, now: Double) -> [Int: Double] {
        guard !accounts[entry.account].siteQuotas.isEmpty else { return [:] }
        return accounts[entry.account].siteQuotas.compactMapValues { quota -> Double? in
            let start = quota.firstGap(for: entry.accountCharge, duration: entry.duration, from: from, now: now)?.from
            return start == from ? nil : start
        }
    }

    /// Whether the quotas of a pool's sites would allow a job if only services ran.
    func fitsSiteQuotasBesideServices(_ size: ResourceVector, _ key: Subqueue.Key) -> Bool {
        let quotas = accounts[key.account].siteQuotas
        guard !quotas.isEmpty else { return true }
        let count = key.gang?.count ?? 1
        let allowed = poolSites(of: key.pool).map { site -> Int in
            guard let quota = quotas[site] else { return count }
            let held = services.sites[key.account]?[site] ?? ResourceVector()
            return max(0, size.count(in: quota.capacity - held, atMost: count))
        }
        return key.gang?.spansSites == true ? allowed.reduce(0, +) >= count : allowed.contains(count)
    }

    func poolSites(of pool: Int) -> Set<Int> { Set(pools[pool].nodeCounts.filter { $0.value > 0 }.keys.map(\.site)) }
}
