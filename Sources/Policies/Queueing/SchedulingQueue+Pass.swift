package import ClusterModel

/// The state of one scheduling pass, from ``SchedulingQueue/beginPass(now:)`` to ``SchedulingQueue/endPass(_:)``.
///
/// A pass implements EASY backfill for each pool (set of eligible nodes). It visits jobs with admitted deadlines first,
/// and then merges the subqueues by priority, fair share and rank. A job is offered to the caller if it fits on a node
/// and in its quota for its whole duration. A job that does not fit books (reserves) the earliest capacity that
/// suffices, but only if it has an admitted deadline or is the first blocked job of its pool.
///
/// The invariant is that an offered job delays no earlier booking of the pass, even if it runs to its time limit.
/// Bookings are discarded when the pass ends.
package struct SchedulingPass: Sendable {
    /// A job that can start now, with the nodes that the caller may choose from.
    package struct Offer: Sendable {
        package var entry: QueueEntry
        /// The nodes on which the job delays no booking; never empty.
        ///
        /// For a gang they are in order of preference, and a node is repeated for each member that it can take.
        package var nodes: [Int]
        /// For a gang, the corresponding node lists in other sites.
        package var alternatives: [[Int]] = []
        /// The time of the pass.
        var time = 0.0
        /// Whether only some of the pool's nodes were tried.
        package var isSample = false
    }

    /// A backfill booking for a job that cannot start yet; a gang has one for each member.
    package struct BackfillBooking: Sendable, Equatable {
        package var job: JobID
        /// The node's index.
        package var node: Int
        /// The time by which the capacity is free.
        package var start: Double
    }

    /// One pass makes bookings for at most this many admitted deadlines and this many pools.
    ///
    /// Each booking is costly, because it scans the pool's nodes.
    package static let bookingLimit = 32

    /// A subqueue's position in the merge: a lower bound on the sort key of its remaining jobs.
    fileprivate struct Cursor: Comparable {
        var priority: Int
        var share: Double
        var rank = Rank()
        var subqueue: Int
        /// Whether the subqueue's first job has yet to be considered.
        ///
        /// Only that job may book capacity.
        var isAtHead: Bool

        static func < (left: Cursor, right: Cursor) -> Bool {
            if left.priority != right.priority { return left.priority > right.priority }
            return left.share != right.share ? left.share < right.share : left.rank < right.rank
        }
    }

    /// Upper bounds on the resources that any candidate node has free, and on how long they stay free.
    ///
    /// There is one bound for each size class, which groups the waiting jobs of a pool that have similar requests.
    fileprivate struct FreeBound {
        var resources = ResourceVector()
        var until = -Double.infinity
    }

    /// The bookings made so far, in queue order.
    package fileprivate(set) var bookings: [BackfillBooking] = []
    fileprivate let now: Double
    fileprivate let samples: Bool
    fileprivate var cursors: Heap<Cursor>?
    fileprivate var offeredCursor: Cursor?
    fileprivate var admittedCount = 0
    fileprivate var bookedPools: [Int] = []
    fileprivate var bookedAccounts: [Int] = []
    /// The bound for each size class, or empty if a start or a booking has invalidated them.
    fileprivate var freeBounds: [FreeBound] = []
}

extension SchedulingQueue {
    /// Begins a pass.
    ///
    /// During the pass, the caller may add no entries, except an array's next task after one of its tasks has started.
    /// With `samples`, an offer in a large pool may list only some of the nodes that fit.
    package func beginPass(now: Double, samples: Bool = false) -> SchedulingPass {
        SchedulingPass(now: now, samples: samples)
    }

    /// Returns the next job that can start, which the caller must either run or decline.
    package mutating func next(in pass: inout SchedulingPass) -> SchedulingPass.Offer? {
        guard waitingCount > 0 else { return nil }
        pass.freeBounds.removeAll(keepingCapacity: true)
        // Jobs with admitted deadlines come first, and each either starts or books.
        while pass.cursors == nil, pass.admittedCount < min(admittedEntries.count, SchedulingPass.bookingLimit) {
            let entry = admittedEntries[pass.admittedCount]
            if let offer = offer(entry, now: pass.now) { return offer }
            book(entry, in: &pass)
            pass.admittedCount += 1
        }
        if let cursor = pass.offeredCursor.take() { pass.cursors?.push(cursor) }
        // Then merge the subqueues, for as long as some node has capacity for some waiting job.
        while !pass.freeBounds.isEmpty || computeFreeBounds(&pass) {
            if pass.cursors == nil { pass.cursors = makeCursors() }
            guard var cursor = pass.cursors?.pop() else { break }
            let key = subqueues[cursor.subqueue].key
            let mayBook = pass.bookedPools.count < SchedulingPass.bookingLimit && !pass.bookedPools.contains(key.pool)
            let hasQuota = accounts[key.account].hasQuota || !accounts[key.account].siteQuotas.isEmpty
            if !mayBook, !hasQuota, key.licences == 0 { cursor.isAtHead = false }
            let found =
                cursor.isAtHead ? head(of: cursor.subqueue) : firstToFit(of: cursor.subqueue, pass.freeBounds, pass.now)
            guard let (bucket, rank) = found else { continue }
            cursor.rank = rank
            cursor.share = key.priority == .max ? 0 : dominantShare(of: key.account)
            if key.gang != nil, bookedGangs[key.pool] == rank.serial { cursor.share = -.infinity }
            // The cursor was only a lower bound. With its true key, another subqueue may come first.
            if let other = pass.cursors?.first, other < cursor {
                pass.cursors?.push(cursor)
                continue
            }
            let entry = subqueues[cursor.subqueue].buckets[bucket][rank]
            let sizeClass = subqueues[cursor.subqueue].buckets[bucket].sizeClass
            if let offer = offer(entry, sizeClass: sizeClass, samples: pass.samples, now: pass.now) {
                pass.offeredCursor = cursor
                return offer
            }
            if !isWithinQuota(entry.accountCharge, entry.duration, of: key.account, now: pass.now) {
                // Book only the quota: no node is kept idle for an account that is at its limit.
                if let start = quotaStart(of: entry, from: pass.now, now: pass.now) {
                    bookQuota(entry, from: start, until: start + entry.duration, in: &pass)
                }
            } else if licences.shortage(of: key.licences, duration: entry.duration, now: pass.now) != nil {
                licences.bookEarliest(for: entry, now: pass.now)
            } else if key.holdsCPU {
                let openings = siteOpenings(for: entry, from: pass.now, now: pass.now)
                if mayBook {
                    pass.bookedPools.append(key.pool)
                    book(entry, in: &pass)
                    if key.gang != nil { bookedGangs[key.pool] = rank.serial }
                }
                // Likewise, only the quota is booked at a site where the account is at its limit.
                for (site, start) in openings where poolSites(of: key.pool).contains(site) {
                    let booking = Booking(entry.accountCharge, from: start, until: start + entry.duration)
                    bookQuota(booking, of: key.account, at: site, in: &pass)
                }
            }
            cursor.isAtHead = false
            pass.cursors?.push(cursor)
        }
        return nil
    }

    /// Skips the offered job and the rest of its subqueue, because of a blocker that the queue does not track.
    package mutating func decline(in pass: inout SchedulingPass) {
        guard pass.offeredCursor.take() == nil else { return }
        bookLicences(forDeadlineOf: admittedEntries[pass.admittedCount], now: pass.now)
        pass.admittedCount += 1
    }

    /// Ends a pass and discards its bookings; the next pass recomputes them.
    package mutating func endPass(_ pass: SchedulingPass) {
        for booked in pass.bookings {
            nodes[booked.node].clearBookings()
            releaseGPUs(on: booked.node) { $0.from > -.infinity }
        }
        for account in pass.bookedAccounts {
            accounts[account].quota.clearBookings()
            for site in Array(accounts[account].siteQuotas.keys) { accounts[account].siteQuotas[site]?.clearBookings() }
        }
        licences.clearBookings()
    }

    /// The default choice among an offer's nodes, which simulations use.
    package func preferredNodes(of offer: SchedulingPass.Offer) -> [Int] {
        offer.entry.gang.map { Array(offer.nodes.prefix($0.count)) } ?? [leastLoadedNode(of: offer)]
    }

    /// The least loaded node of an offer, avoiding GPU nodes for a job that needs no GPU.
    private func leastLoadedNode(of offer: SchedulingPass.Offer) -> Int {
        var best = (node: offer.nodes[0], load: Double.infinity)
        for node in offer.nodes {
            let all = nodes[node].capacity
            var load =
                Usage(all - nodes[node].free, for: 1).dominantSeconds(
                    of: ResourceVector(milliCPUs: all.milliCPUs, memoryBytes: all.memoryBytes)
                )
                + (offer.entry.size.gpus == 0 && all.gpus > 0 ? 1 : 0)
            if splitsGPU(offer.entry, on: node, now: offer.time) { load += 2 }
            if load < best.load { best = (node, load) }
        }
        return best.node
    }

    // MARK: Searching

    private func makeCursors() -> Heap<SchedulingPass.Cursor> {
        var all: [SchedulingPass.Cursor] = []
        all.reserveCapacity(min(subqueues.count, waitingCount))
        for subqueue in subqueues.indices where subqueues[subqueue].count > 0 {
            let key = subqueues[subqueue].key
            let hasAdmittedDeadline = key.priority == .max
            let share = hasAdmittedDeadline ? 0 : dominantShare(of: key.account)
            all.append(
                .init(
                    priority: key.priority,
                    share: key.gang == nil ? share : -.infinity,
                    subqueue: subqueue,
                    isAtHead: (key.holdsCPU || key.licences != 0) && !hasAdmittedDeadline
                )
            )
        }
        return Heap(all)
    }

    /// Computes the bound of each size class and prunes its full nodes.
    ///
    /// Returns false if no node has capacity for any waiting job.
    private mutating func computeFreeBounds(_ pass: inout SchedulingPass) -> Bool {
        var hasCapacity = false
        pass.freeBounds.reserveCapacity(sizeClasses.count)
        for sizeClass in sizeClasses.indices {
            var bound = SchedulingPass.FreeBound()
            var last = -1
            while sizeClasses[sizeClass].count > 0, let node = sizeClasses[sizeClass].candidateNodes.next(after: last) {
                last = node
                if !nodes[node].hasCapacity(for: sizeClasses[sizeClass].allTimeMinimum) {
                    sizeClasses[sizeClass].candidateNodes[node] = false
                }
                let need = nodes[node].clamped(sizeClasses[sizeClass].minimum)
                var free = nodes[node].free
                let until = nodes[node].freeUntil(
                    for: need,
                    isPreemptible: sizeClasses[sizeClass].key.isPreemptible,
                    now: pass.now
                )
                guard until > pass.now else { continue }
                // Treat a completely unused resource as unlimited, because a larger request is clamped to the node's
                // size.
                if free.milliCPUs == nodes[node].capacity.milliCPUs {
                    free.milliCPUs = ResourceVector.unlimited.milliCPUs
                }
                if free.jobs == nodes[node].capacity.jobs { free.jobs = ResourceVector.unlimited.jobs }
                bound.resources = bound.resources.elementwiseMax(free)
                bound.until = max(bound.until, until)
                hasCapacity = true
                // This node fits every job of the size class, so the others need not be scanned.
                if until == .infinity, sizeClasses[sizeClass].maximum.fits(free) { break }
            }
            pass.freeBounds.append(bound)
        }
        return hasCapacity
    }

    /// Whether any waiting gang could start once other jobs have ended.
    package var hasPossibleGang: Bool {
        subqueues.indices.contains { subqueues[$0].count > 0 && subqueues[$0].key.gang != nil && head(of: $0) != nil }
    }

    /// The first job of a subqueue that could start once running jobs have ended.
    private func head(of subqueue: Int) -> (bucket: Int, rank: Rank)? {
        let key = subqueues[subqueue].key
        let buckets = subqueues[subqueue].buckets
        var best: (bucket: Int, rank: Rank)?
        for bucket in buckets.indices {
            let rank = buckets[bucket].first(before: best?.rank) { size, _ in canEventuallyStart(size, key) }
            if let rank { best = (bucket, rank) }
        }
        return best
    }

    /// The backfill search: the first job of a subqueue that can start now without delaying a booking.
    private func firstToFit(
        of subqueue: Int,
        _ freeBounds: [SchedulingPass.FreeBound],
        _ now: Double
    ) -> (bucket: Int, rank: Rank)? {
        let key = subqueues[subqueue].key
        let buckets = subqueues[subqueue].buckets
        var best: (bucket: Int, rank: Rank)?
        for bucket in buckets.indices {
            let sizeClass = buckets[bucket].sizeClass
            let minimum = buckets[bucket].minimum
            let bound = freeBounds[sizeClass]
            guard now + minimum.duration <= bound.until else { continue }
            func fits(_ size: ResourceVector, _ duration: Double) -> Bool {
                let need = key.nodeAllocation(size)
                guard now + duration <= bound.until, need.fits(bound.resources),
                    isWithinQuota(QueueEntry.accountCharge(size, gang: key.gang), duration, of: key.account, now: now),
                    licences.shortage(of: key.licences, duration: duration, now: now) == nil
                else { return false }
                let query = GPUQuery(pool: key.pool, account: key.account, units: size.gpus, duration: duration)
                let limits = siteLimits(for: size, key.gang, of: key.account, duration, now: now)
                let set = allowedNodes(sizeClasses[sizeClass].candidateNodes, within: limits)
                if let gang = key.gang {
                    return !gangPlacements(for: gang, need, query, among: set, limits, now: now).isEmpty
                }
                let isPreemptible = sizeClasses[sizeClass].key.isPreemptible
                return nextFittingNode(for: need, query, isPreemptible, among: set, now: now) != nil
            }
            guard fits(minimum.size, minimum.duration) else { continue }
            if let rank = buckets[bucket].first(before: best?.rank, where: fits) { best = (bucket, rank) }
        }
        return best
    }

    // MARK: Booking

    /// Books the earliest interval in which a node, the quota and the licences all have capacity for a job.
    private mutating func book(_ entry: QueueEntry, in pass: inout SchedulingPass) {
        let earliest = earliestStart(for: entry, awaitsSiteQuotas: entry.hasAdmittedDeadline, now: pass.now)
        guard let (nodeIndices, start) = earliest else {
            return bookLicences(forDeadlineOf: entry, now: pass.now)
        }
        // If that start would miss an admitted deadline, running jobs will be preempted. Book from the latest start
        // that meets it, so that no other job takes the freed capacity.
        let from = entry.hasAdmittedDeadline ? min(start, entry.deadline - entry.expectedDuration) : start
        if entry.size.gpus > 0 {
            let ids = gpus(for: entry, on: nodeIndices, start: start, now: pass.now)
            holdGPUs(ids, for: entry, on: nodeIndices, from: from, until: start + entry.duration)
        }
        for node in nodeIndices {
            nodes[node].book(
                Booking(nodes[node].clamped(entry.nodeAllocation), from: from, until: start + entry.duration)
            )
            pass.bookings.append(SchedulingPass.BackfillBooking(job: entry.id, node: node, start: start))
        }
        bookQuota(entry, from: from, until: start + entry.duration, in: &pass)
        for (site, charge) in siteCharges(of: entry, on: nodeIndices) {
            let booking = Booking(charge, from: from, until: start + entry.duration)
            bookQuota(booking, of: entry.account, at: site, in: &pass)
        }
        licences.book(entry.licences, from: from, until: start + entry.duration)
        pass.freeBounds.removeAll(keepingCapacity: true)
    }

    /// Keeps the licences of an admitted deadline that has no node to book, as while its machine boots.
    private mutating func bookLicences(forDeadlineOf entry: QueueEntry, now: Double) {
        if entry.hasAdmittedDeadline, entry.deadline > now { licences.bookEarliest(for: entry, now: now) }
    }

    /// The earliest time at which nodes, quota and licences all have capacity for a job, and those nodes.
    ///
    /// Without `awaitsSiteQuotas`, a site whose quota does not allow the job now is left out.
    func earliestStart(
        for entry: QueueEntry,
        awaitsSiteQuotas: Bool = true,
        now: Double
    ) -> (nodes: [Int], start: Double)? {
        func earliest(from: Double) -> (nodes: [Int], start: Double)? {
            let limits = siteLimits(for: entry, from: awaitsSiteQuotas ? from : now, now: now)
            var best = earliestStart(for: entry, within: limits, from: from, now: now)
            guard awaitsSiteQuotas, !limits.isEmpty else { return best }
            for moment in siteOpenings(for: entry, from: from, now: now).values.sorted()
            where moment < best?.start ?? .infinity {
                let later = siteLimits(for: entry, from: moment, now: now)
                guard let found = earliestStart(for: entry, within: later, from: moment, now: now) else { continue }
                if found.start < best?.start ?? .infinity { best = found }
            }
            return best
        }
        var allowed = quotaStart(of: entry, from: now, now: now)
        // Alternate between limits and nodes until they agree. Each round moves to a later release, so the loop ends.
        while let from = allowed, let best = earliest(from: from) {
            allowed = quotaStart(of: entry, from: best.start, now: now).flatMap {
                licences.earliestStart(of: entry, from: $0, now: now)
            }
            if allowed == best.start { return best }
        }
        return nil
    }

    private func earliestStart(
        for entry: QueueEntry,
        within limits: SiteLimits,
        from: Double,
        now: Double
    ) -> (nodes: [Int], start: Double)? {
        if let gang = entry.gang { return earliestStart(for: gang, entry, within: limits, from: from, now: now) }
        let need = entry.nodeAllocation
        let duration = entry.duration
        let isPreemptible = entry.isPreemptible
        let set = allowedNodes(pools[entry.pool].nodes, within: limits)
        var best = (node: -1, start: Double.infinity)
        var last = -1
        while best.start > from, let node = set.next(after: last) {
            last = node
            let need = nodes[node].clamped(need)
            if nodes[node].isTooFull(for: need, before: best.start) { continue }
            let start = firstTime(with: entry.gpuQuery, on: node, from: from, now: now) {
                [limit = best.start] moment in
                guard moment < limit else { return nil }
                return nodes[node].firstGap(
                    for: need,
                    duration: duration,
                    isPreemptible: isPreemptible,
                    from: moment,
                    before: limit,
                    now: now
                )?.from
            }
            if let start { best = (node, start) }
        }
        return best.node >= 0 ? ([best.node], best.start) : nil
    }

    private func quotaStart(of entry: QueueEntry, from: Double, now: Double) -> Double? {
        accounts[entry.account].quota.firstGap(
            for: entry.accountCharge,
            duration: entry.duration,
            from: from,
            now: now
        )?.from
    }

    private mutating func bookQuota(_ entry: QueueEntry, from: Double, until: Double, in pass: inout SchedulingPass) {
        guard accounts[entry.account].hasQuota else { return }
        accounts[entry.account].quota.book(Booking(entry.accountCharge, from: from, until: until))
        pass.bookedAccounts.append(entry.account)
    }

    private mutating func bookQuota(_ booking: Booking, of account: Int, at site: Int, in pass: inout SchedulingPass) {
        accounts[account].siteQuotas[site]?.book(booking)
        pass.bookedAccounts.append(account)
    }
}
