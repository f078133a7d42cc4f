package import ClusterModel

/// One walk along the line, from ``Line/beginPass(now:)`` to ``Line/end(_:)``.
package struct Pass: Sendable {
    /// A job whose turn it is.
    package struct Offer: Sendable {
        package var ticket: Ticket
        /// Where it can start without delaying anybody who has room booked; never empty.
        ///
        /// For a gang the preferred come first, and a node occurs once for each member that it can take.
        package var nodes: [Int]
        /// For a gang: the same in other sites.
        package var alternatives: [[Int]] = []
        /// The time of its pass.
        var time = 0.0
    }

    /// Room that is kept for a job which cannot start yet; a gang has one for each member.
    package struct Booked: Sendable, Equatable {
        package var job: JobID
        /// By its number.
        package var node: Int
        /// When the room is free at the latest.
        package var start: Double
    }

    /// Promises, and pools, for which one pass books room at most: each costs a look at every node.
    package static let bookingLimit = 32

    /// No job of a lane comes before this.
    fileprivate struct Cursor: Comparable {
        var priority: Int
        var share: Double
        var rank = Rank()
        var lane: Int
        /// Whether the lane's first job is still to be looked at.
        var isAtHead: Bool

        static func < (left: Cursor, right: Cursor) -> Bool {
            if left.priority != right.priority { return left.priority > right.priority }
            return left.share != right.share ? left.share < right.share : left.rank < right.rank
        }
    }

    /// No node has more for a shape, or for longer.
    fileprivate struct Opening {
        var room = Room()
        var until = -Double.infinity
    }

    /// In the order of the line.
    package fileprivate(set) var booked: [Booked] = []
    fileprivate let now: Double
    fileprivate var cursors: Heap<Cursor>?
    fileprivate var offered: Cursor?
    fileprivate var promiseCount = 0
    fileprivate var bookedPools: [Int] = []
    fileprivate var bookedAccounts: [Int] = []
    /// By shape; empty when room was taken since.
    fileprivate var openings: [Opening] = []
}

extension Line {
    /// Begins a pass.
    ///
    /// Until its end nothing may be added but the successor of a job that it has started.
    package func beginPass(now: Double) -> Pass { Pass(now: now) }

    /// The next job that can start; the caller runs it or declines it.
    package mutating func next(in pass: inout Pass) -> Pass.Offer? {
        guard waitingCount > 0 else { return nil }
        pass.openings.removeAll(keepingCapacity: true)
        while pass.cursors == nil, pass.promiseCount < min(promises.count, Pass.bookingLimit) {
            let ticket = promises[pass.promiseCount]
            if let offer = offer(ticket, now: pass.now) { return offer }
            book(ticket, in: &pass)
            pass.promiseCount += 1
        }
        if let cursor = pass.offered.take() { pass.cursors?.push(cursor) }
        while !pass.openings.isEmpty || findOpenings(&pass) {
            if pass.cursors == nil { pass.cursors = cursors() }
            guard var cursor = pass.cursors?.pop() else { break }
            let key = lanes[cursor.lane].key
            let mayBook = pass.bookedPools.count < Pass.bookingLimit && !pass.bookedPools.contains(key.pool)
            if !mayBook, !accounts[key.account].hasQuota { cursor.isAtHead = false }
            let found = cursor.isAtHead ? head(of: cursor.lane) : firstToFit(of: cursor.lane, pass.openings, pass.now)
            guard let (shelf, rank) = found else { continue }
            cursor.rank = rank
            cursor.share = key.priority == .max ? 0 : share(of: key.account)
            if let other = pass.cursors?.first, other < cursor {
                pass.cursors?.push(cursor)
                continue
            }
            let ticket = lanes[cursor.lane].shelves[shelf][rank]
            if let offer = offer(ticket, shape: lanes[cursor.lane].shelves[shelf].shape, now: pass.now) {
                pass.offered = cursor
                return offer
            }
            if !isWithinQuota(ticket.total, ticket.length, of: key.account, now: pass.now) {
                // No node is kept idle for an account that has all it may have.
                if let start = quotaStart(of: ticket, from: pass.now, now: pass.now) {
                    bookQuota(ticket, from: start, until: start + ticket.length, in: &pass)
                }
            } else if mayBook {
                pass.bookedPools.append(key.pool)
                book(ticket, in: &pass)
            }
            cursor.isAtHead = false
            pass.cursors?.push(cursor)
        }
        return nil
    }

    /// Passes over the job that was offered, and the rest of its lane: something is in the way that the line does not
    /// know.
    package func decline(in pass: inout Pass) {
        if pass.offered.take() == nil { pass.promiseCount += 1 }
    }

    /// Forgets what a pass has booked; the next one finds it again.
    package mutating func end(_ pass: Pass) {
        for booked in pass.booked {
            nodes[booked.node].unbook()
            releaseGPUs(on: booked.node) { $0.from > -.infinity }
        }
        for account in pass.bookedAccounts { accounts[account].quota.unbook() }
    }

    /// The nodes that a job takes of an offer.
    package func preferredNodes(of offer: Pass.Offer) -> [Int] {
        offer.ticket.gang.map { Array(offer.nodes.prefix($0.count)) } ?? [emptiest(of: offer)]
    }

    /// The least busy node of an offer; those with GPUs come last for a job that needs none.
    private func emptiest(of offer: Pass.Offer) -> Int {
        var best = (node: offer.nodes[0], load: Double.infinity)
        for node in offer.nodes {
            let all = nodes[node].capacity
            var load =
                Usage(all - nodes[node].free, for: 1).seconds(of: Room(millis: all.millis, bytes: all.bytes))
                + (offer.ticket.size.gpus == 0 && all.gpus > 0 ? 1 : 0)
            if splitsGPU(offer.ticket, on: node, now: offer.time) { load += 2 }
            if load < best.load { best = (node, load) }
        }
        return best.node
    }

    // MARK: Searching

    private func cursors() -> Heap<Pass.Cursor> {
        var all: [Pass.Cursor] = []
        all.reserveCapacity(min(lanes.count, waitingCount))
        for lane in lanes.indices where lanes[lane].count > 0 {
            let key = lanes[lane].key
            let isPromised = key.priority == .max
            let share = isPromised ? 0 : share(of: key.account)
            all.append(.init(priority: key.priority, share: share, lane: lane, isAtHead: key.holdsCPU && !isPromised))
        }
        return Heap(all)
    }

    /// False when no node has room for any job.
    private mutating func findOpenings(_ pass: inout Pass) -> Bool {
        var isOpen = false
        pass.openings.reserveCapacity(shapes.count)
        for shape in shapes.indices {
            var opening = Pass.Opening()
            var last = -1
            while shapes[shape].count > 0, let node = shapes[shape].roomy.next(after: last) {
                last = node
                if !nodes[node].hasRoom(for: shapes[shape].floor) { shapes[shape].roomy[node] = false }
                let need = nodes[node].clamped(shapes[shape].least)
                var free = nodes[node].free
                let until = nodes[node].window(for: need, makesWay: shapes[shape].key.makesWay, now: pass.now)
                guard until > pass.now else { continue }
                if free.millis == nodes[node].capacity.millis { free.millis = Room.unlimited.millis }
                if free.jobs == nodes[node].capacity.jobs { free.jobs = Room.unlimited.jobs }
                (opening.room, opening.until, isOpen) = (opening.room.most(free), max(opening.until, until), true)
                // Room for every job of the shape: no other node can add to that.
                if until == .infinity, shapes[shape].most.fits(free) { break }
            }
            pass.openings.append(opening)
        }
        return isOpen
    }

    /// Whether a gang waits that can start once other jobs have ended.
    package var hasPossibleGang: Bool {
        lanes.indices.contains { lanes[$0].count > 0 && lanes[$0].key.gang != nil && head(of: $0) != nil }
    }

    private func head(of lane: Int) -> (shelf: Int, rank: Rank)? {
        let key = lanes[lane].key
        let shelves = lanes[lane].shelves
        var best: (shelf: Int, rank: Rank)?
        for shelf in shelves.indices {
            let rank = shelves[shelf].first(before: best?.rank) { size, _ in isPossible(size, key) }
            if let rank { best = (shelf, rank) }
        }
        return best
    }

    private func firstToFit(of lane: Int, _ openings: [Pass.Opening], _ now: Double) -> (shelf: Int, rank: Rank)? {
        let key = lanes[lane].key
        let shelves = lanes[lane].shelves
        var best: (shelf: Int, rank: Rank)?
        for shelf in shelves.indices {
            let shape = shelves[shelf].shape
            let least = shelves[shelf].least
            let opening = openings[shape]
            guard now + least.length <= opening.until else { continue }
            func fits(_ size: Room, _ length: Double) -> Bool {
                let need = key.need(size)
                guard now + length <= opening.until, need.fits(opening.room),
                    isWithinQuota(Ticket.total(size, gang: key.gang), length, of: key.account, now: now)
                else { return false }
                let query = GPUQuery(pool: key.pool, account: key.account, units: size.gpus, length: length)
                if let gang = key.gang {
                    return !choices(
                        for: gang,
                        need,
                        query,
                        among: shapes[shape].roomy,
                        now: now
                    ).isEmpty
                }
                return node(for: need, query, shapes[shape].key.makesWay, among: shapes[shape].roomy, now: now) != nil
            }
            guard fits(least.size, least.length) else { continue }
            if let rank = shelves[shelf].first(before: best?.rank, where: fits) { best = (shelf, rank) }
        }
        return best
    }

    private func node(
        for need: Room,
        _ query: GPUQuery,
        _ makesWay: Bool,
        among set: NodeSet,
        after: Int = -1,
        now: Double
    ) -> Int? {
        var last = after
        while let node = set.next(after: last) {
            let until = nodes[node].window(for: nodes[node].clamped(need), makesWay: makesWay, now: now)
            if now + query.length <= until, hasGPUs(query, on: node, now: now) { return node }
            last = node
        }
        return nil
    }

    private func isWithinQuota(_ size: Room, _ length: Double, of account: Int, now: Double) -> Bool {
        !accounts[account].hasQuota || now + length <= accounts[account].quota.window(for: size, now: now)
    }

    private func offer(_ ticket: Ticket, shape: Int? = nil, now: Double) -> Pass.Offer? {
        guard isWithinQuota(ticket.total, ticket.length, of: ticket.account, now: now) else { return nil }
        let set = shape.map { shapes[$0].roomy } ?? pools[ticket.pool].nodes
        if let gang = ticket.gang {
            let all = choices(for: gang, ticket.need, ticket.gpuQuery, among: set, now: now)
            return all.first.map { Pass.Offer(ticket: ticket, nodes: $0, alternatives: Array(all.dropFirst())) }
        }
        var found: [Int] = []
        while let next = node(
            for: ticket.need,
            ticket.gpuQuery,
            ticket.makesWay,
            among: set,
            after: found.last ?? -1,
            now: now
        ) {
            found.append(next)
            if packs { break }
        }
        return found.isEmpty ? nil : Pass.Offer(ticket: ticket, nodes: found, time: now)
    }

    // MARK: Booking

    /// Keeps the earliest room that a node and the quota have at the same time.
    private mutating func book(_ ticket: Ticket, in pass: inout Pass) {
        guard let (places, start) = earliest(for: ticket, now: pass.now) else { return }
        // Where that is too late for a promise, others will make way: nobody may settle there meanwhile.
        let from = ticket.isPromised ? min(start, ticket.deadline - ticket.expected) : start
        if ticket.size.gpus > 0 {
            let ids = gpus(for: ticket, on: places, start: start, now: pass.now)
            hold(ids, for: ticket, on: places, from: from, until: start + ticket.length)
        }
        for node in places {
            nodes[node].book(Booking(nodes[node].clamped(ticket.need), from: from, until: start + ticket.length))
            pass.booked.append(Pass.Booked(job: ticket.id, node: node, start: start))
        }
        bookQuota(ticket, from: from, until: start + ticket.length, in: &pass)
        pass.openings.removeAll(keepingCapacity: true)
    }

    func earliest(for ticket: Ticket, now: Double) -> (nodes: [Int], start: Double)? {
        var allowed = quotaStart(of: ticket, from: now, now: now)
        // Each round begins at a later end of something.
        while let from = allowed, let best = earliest(for: ticket, from: from, now: now) {
            allowed = quotaStart(of: ticket, from: best.start, now: now)
            if allowed == best.start { return best }
        }
        return nil
    }

    private func earliest(for ticket: Ticket, from: Double, now: Double) -> (nodes: [Int], start: Double)? {
        if let gang = ticket.gang { return earliest(for: gang, ticket, from: from, now: now) }
        let need = ticket.need
        let length = ticket.length
        let makesWay = ticket.makesWay
        let set = pools[ticket.pool].nodes
        var best = (node: -1, start: Double.infinity)
        var last = -1
        while best.start > from, let node = set.next(after: last) {
            last = node
            let need = nodes[node].clamped(need)
            if nodes[node].isTooFull(for: need, before: best.start) { continue }
            let start = firstMoment(with: ticket.gpuQuery, on: node, from: from, now: now) {
                [limit = best.start] moment in
                guard moment < limit else { return nil }
                return nodes[node].gap(
                    for: need,
                    length: length,
                    makesWay: makesWay,
                    from: moment,
                    before: limit,
                    now: now
                )?.from
            }
            if let start { best = (node, start) }
        }
        return best.node >= 0 ? ([best.node], best.start) : nil
    }

    private func quotaStart(of ticket: Ticket, from: Double, now: Double) -> Double? {
        accounts[ticket.account].quota.gap(for: ticket.total, length: ticket.length, from: from, now: now)?.from
    }

    private mutating func bookQuota(_ ticket: Ticket, from: Double, until: Double, in pass: inout Pass) {
        guard accounts[ticket.account].hasQuota else { return }
        accounts[ticket.account].quota.book(Booking(ticket.total, from: from, until: until))
        pass.bookedAccounts.append(ticket.account)
    }
}

// MARK: Why a job waits

extension Line {
    /// What keeps a job waiting.
    package enum Hindrance: Sendable, Equatable {
        /// Its account would hold so much with it.
        case quota(Room)
        /// No node is for it, or has the memory or the GPUs.
        case nodes
        /// The node that lacks nothing else and has most vCPUs free, in thousandths.
        case vcpus(node: Int, free: Int64)
        /// The node runs as many jobs as it may, or this job or one there is exclusive.
        case jobs(node: Int)
        /// The node has room, which is reserved from some moment on.
        case reservation(node: Int, from: Double)
        /// These nodes have room, which jobs before it need.
        case turn([Int])
        /// Only so many members of a gang have capacity now or, if it is not possible, on empty nodes.
        case members(Int, isPossible: Bool)
    }

    /// Why a job did not start in the last pass.
    package func hindrance(to ticket: Ticket, now: Double) -> Hindrance {
        let account = accounts[ticket.account]
        guard ticket.total.fits(account.quota.free) else { return .quota(account.held + ticket.total) }
        if let gang = ticket.gang { return hindrance(to: gang, ticket, now: now) }
        var found = Hindrance.nodes
        var roomy = [Int]()
        var last = -1
        var mostFree = Int64.min
        while let node = pools[ticket.pool].nodes.next(after: last) {
            last = node
            let need = nodes[node].clamped(ticket.need)
            let free = nodes[node].free
            let until = nodes[node].window(for: need, makesWay: ticket.makesWay, now: now)
            var unlimited = ticket.gpuQuery
            unlimited.units = need.gpus == 0 ? 0 : .max
            if now + ticket.length <= until, hasGPUs(ticket.gpuQuery, on: node, now: now) {
                roomy.append(node)
            } else if now + ticket.length <= until, hasGPUs(unlimited, on: node, now: now) {
                found = .quota(account.held + Room(gpus: GPURequest.unitsPerDevice))
                mostFree = .max
            } else if !hasUnusedGPUs(for: ticket, on: node, now: now) {
                continue
            } else if need.fits(free) {
                found = .reservation(node: node, from: now + ticket.length <= until ? now : max(now, until))
                mostFree = .max
            } else if Room(bytes: need.bytes, gpus: need.gpus).fits(free), free.millis > mostFree {
                mostFree = free.millis
                found = free.jobs >= need.jobs ? .vcpus(node: node, free: max(0, free.millis)) : .jobs(node: node)
            }
        }
        return roomy.isEmpty ? found : .turn(roomy)
    }
}
