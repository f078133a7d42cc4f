package import ClusterModel

/// Who waits, who runs where, and what nodes and accounts have.
///
/// Nodes, pools and accounts are numbered from 0 by the caller. A copy is cheap, and answers "what if".
package struct Line: Sendable {
    struct Account {
        var weight = 1.0
        var used = Usage()
        var held = Room()
        /// Seconds that its jobs have taken lately.
        var usual: Double?
        var hasQuota = false
        var quota = Timeline()
    }

    /// Nodes that are alike to a gang.
    struct NodeKind: Hashable {
        var site: Int
        var capacity: Room
    }

    struct Pool {
        var nodes = NodeSet()
        var capacity = Room()
        /// Each kind of its nodes once; a job may ask for any number of vCPUs.
        var kinds: [Room] = []
        /// How many nodes it has of each kind.
        var census: [NodeKind: Int] = [:]
    }

    struct Run {
        var ticket: Ticket
        var places: [(node: Int, room: Room)]
        var end: Double
        var since: Double
    }

    struct Place {
        var lane: Int
        var shelf: Int
        var rank: Rank
    }

    /// What runs counts as used for so many seconds ahead, so that one pass does not give all to one account.
    static var foresight: Double { 60 }

    /// Seconds after which usage counts half.
    package var halfLife = 7.0 * 86400
    /// What shares are parts of.
    package var capacity = Room() { didSet { capacity.jobs = 0 } }
    /// Whether a job is offered only the first node that has room, so that the last ones fall idle.
    package var packs = false
    /// Jobs that wait.
    package private(set) var waitingCount = 0
    var nodes: [Timeline] = []
    /// By node.
    private(set) var sites: [Int] = []
    var accounts: [Account] = []
    var shapes: [Shape] = []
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
    private(set) var lanes: [Lane] = []
    /// The waiting jobs with admitted deadlines, by rank; they are in lanes as well.
    private(set) var promises: [Ticket] = []
    private(set) var runs = JobMap<Run>()
    private var places = JobMap<Place>()
    private var laneNumbers: [Lane.Key: Int] = [:]
    private var shapeNumbers: [Shape.Key: Int] = [:]
    private var serial = 0

    package init() {}

    /// Whether so many kinds of jobs have come and gone that a new line would be faster.
    package var isCluttered: Bool { lanes.count + shapes.count + pools.count > 1024 + 6 * waitingCount }

    // MARK: Nodes and accounts

    /// Adds or changes a node; set the pools that have it afterwards.
    package mutating func setNode(_ node: Int, capacity: Room, site: Int = 0, reserved: [Booking] = []) {
        while nodes.count <= node { nodes.append(Timeline()) }
        while sites.count <= node { sites.append(0) }
        sites[node] = site
        nodes[node].set(capacity, reserved: reserved)
    }

    private func nodeKind(_ node: Int) -> NodeKind { NodeKind(site: sites[node], capacity: nodes[node].capacity) }

    /// Says on which nodes the jobs of a pool may start now.
    package mutating func setPool(_ number: Int, nodes members: some Sequence<Int>) {
        var pool = Pool()
        var kinds = Set<Room>()
        for node in members {
            var kind = nodes[node].capacity
            pool.nodes[node] = true
            pool.capacity += kind
            pool.census[nodeKind(node), default: 0] += 1
            kind.millis = Room.unlimited.millis
            if kinds.insert(kind).inserted { pool.kinds.append(kind) }
        }
        while pools.count <= number { pools.append(Pool()) }
        pools[number] = pool
        for shape in shapes.indices where shapes[shape].key.pool == number { shapes[shape].roomy = pool.nodes }
    }

    /// Lets the jobs of these pools start on a node, without a look at their other nodes.
    package mutating func open(_ node: Int, to numbers: [Int]) {
        serial += 1
        openingOrder[node] = serial
        var kind = nodes[node].capacity
        kind.millis = Room.unlimited.millis
        for number in numbers where !pools[number].nodes[node] {
            pools[number].nodes[node] = true
            pools[number].capacity += nodes[node].capacity
            pools[number].census[nodeKind(node), default: 0] += 1
            if !pools[number].kinds.contains(kind) { pools[number].kinds.append(kind) }
        }
        for shape in shapes.indices where pools[shapes[shape].key.pool].nodes[node] { shapes[shape].roomy[node] = true }
    }

    /// Lets no job start on a node any more; those that run there stay.
    package mutating func close(_ node: Int) {
        for number in pools.indices where pools[number].nodes[node] {
            pools[number].nodes[node] = false
            pools[number].capacity -= nodes[node].capacity
            pools[number].census[nodeKind(node)]? -= 1
        }
        for shape in shapes.indices { shapes[shape].roomy[node] = false }
    }

    /// The pools whose jobs may start on a node now.
    package func pools(with node: Int) -> [Int] { pools.indices.filter { pools[$0].nodes[node] } }

    /// Whether a job of one of these pools waits.
    package func hasWaiting(in numbers: [Int]) -> Bool {
        shapes.contains { $0.count > 0 && numbers.contains($0.key.pool) }
    }

    /// Whether a job with several members waits.
    package var hasWaitingGang: Bool { lanes.contains { $0.count > 0 && $0.key.gang != nil } }

    /// Adds an account, and gives its number.
    @discardableResult
    package mutating func addAccount(weight: Double = 1, quota: Room = .unlimited) -> Int {
        var account = Account(weight: weight, hasQuota: quota != .unlimited)
        account.quota.set(quota)
        accounts.append(account)
        return accounts.count - 1
    }

    /// Says what an account has used so far, faded by the half-life.
    package mutating func setUsage(_ used: Usage, of account: Int) { accounts[account].used = used }

    /// Takes note of how long a job of an account ran, for those that do not say.
    package mutating func learn(_ seconds: Double, of account: Int) {
        accounts[account].usual = 0.8 * (accounts[account].usual ?? seconds) + 0.2 * seconds
    }

    /// How long a job is taken to run that does not say: an hour, until one of its account has ended.
    func guess(for account: Int) -> Double { accounts[account].usual ?? 3600 }

    /// Seconds that a job is taken to run.
    package func expected(of ticket: Ticket) -> Double {
        ticket.expected == Ticket.unknownLength ? guess(for: ticket.account) : ticket.expected
    }

    /// Lets time pass for the usage, where nobody else keeps it.
    package mutating func charge(seconds: Double) {
        let life = halfLife / 0.693_147_180_559_945_3
        // exp(-x) by squaring its Padé approximant: pure targets have no libm.
        let small = min(seconds / life, 100) / 256
        var kept = (2 - small) / (2 + small)
        for _ in 0..<8 { kept *= kept }
        for index in accounts.indices {
            accounts[index].used = accounts[index].used * kept + Usage(accounts[index].held, for: life * (1 - kept))
        }
    }

    /// An account's use of its dominant resource, over its weight; less goes first.
    func share(of account: Int) -> Double {
        (accounts[account].used + Usage(accounts[account].held, for: Self.foresight)).seconds(of: capacity)
            / accounts[account].weight
    }

    // MARK: Jobs

    /// Lets a job wait that the line does not have; `before` is the ticket with which it waited until now.
    package mutating func add(_ ticket: Ticket, like before: Ticket? = nil) {
        var ticket = ticket
        serial += 1
        ticket.rank.serial = before?.rank.serial ?? serial
        ticket.rank.turn = ticket.isPromised ? turn(of: ticket) : ticket.deadline
        if let before, before.isPromised, ticket.isPromised { ticket.rank.turn = before.rank.turn }
        if ticket.isPromised {
            promises.insert(ticket, at: promises.firstSortedIndex(where: { $0.rank >= ticket.rank }))
        }
        let key = Lane.Key(ticket)
        let shape = enterShape(ticket)
        let lane = laneNumbers[key] ?? lanes.count
        if lane == lanes.count {
            laneNumbers[key] = lane
            lanes.append(Lane(key: key))
        }
        let shelf = lanes[lane].shelves.firstIndex { $0.shape == shape } ?? lanes[lane].shelves.count
        if shelf == lanes[lane].shelves.count { lanes[lane].shelves.append(Shelf(shape: shape)) }
        lanes[lane].shelves[shelf].insert(ticket)
        lanes[lane].tally(ticket, times: 1)
        places[ticket.id] = Place(lane: lane, shelf: shelf, rank: ticket.rank)
        waitingCount += 1
    }

    /// Gives a job room on nodes, whether they have it or not; one that moves has two, a gang one for each member.
    ///
    /// `gpus` are its devices on each; without them it gets the best that are free.
    package mutating func run(_ ticket: Ticket, on numbers: [Int], gpus: [[String]]? = nil, since: Double) {
        var ticket = ticket
        remove(ticket.id)
        let length = ticket.neverEnds ? 100 * Ticket.unknownLength : ticket.length
        let end = min(since + length, ticket.deadline > since + ticket.expected ? ticket.deadline : .infinity)
        if ticket.size.gpus > 0 {
            let ids = gpus ?? self.gpus(for: ticket, on: numbers, start: since, now: since)
            ticket.size.gpus = hold(
                ids,
                for: ticket,
                on: numbers,
                from: -.infinity,
                until: ticket.neverEnds ? .infinity : end
            )
        }
        let run = Run(
            ticket: ticket,
            places: numbers.map { ($0, nodes[$0].clamped(ticket.need)) },
            end: end,
            since: since
        )
        for (node, room) in run.places { nodes[node].take(room, until: end) }
        accounts[ticket.account].held += ticket.total
        if accounts[ticket.account].hasQuota { accounts[ticket.account].quota.take(ticket.total, until: end) }
        if ticket.neverEnds { services.add(run) }
        runs[ticket.id] = run
    }

    /// Forgets a job, whether it waits or runs.
    package mutating func remove(_ id: JobID) {
        if let place = places.remove(id) {
            let ticket = lanes[place.lane].shelves[place.shelf].remove(place.rank)
            if ticket.isPromised { promises.remove(at: promises.firstSortedIndex(where: { $0.rank >= place.rank })) }
            shapes[lanes[place.lane].shelves[place.shelf].shape].count -= 1
            lanes[place.lane].tally(ticket, times: -1)
            waitingCount -= 1
        } else if let run = runs.remove(id) {
            let account = run.ticket.account
            let size = run.ticket.total
            accounts[account].held -= size
            if run.ticket.neverEnds { services.remove(run) }
            if accounts[account].hasQuota { accounts[account].quota.giveBack(size, takenUntil: run.end) }
            for (node, room) in run.places {
                nodes[node].giveBack(room, takenUntil: run.end)
                if room.gpus > 0 { releaseGPUs(on: node) { $0.job == id } }
                for shape in shapes.indices where nodes[node].hasRoom(for: shapes[shape].floor) {
                    if pools[shapes[shape].key.pool].nodes[node] { shapes[shape].roomy[node] = true }
                }
            }
        }
    }

    /// The ticket of a job that waits.
    package func waiting(_ id: JobID) -> Ticket? { places[id].map { lanes[$0.lane].shelves[$0.shelf][$0.rank] } }

    /// Whether a job has room.
    package func isRunning(_ id: JobID) -> Bool { runs[id] != nil }

    private mutating func enterShape(_ ticket: Ticket) -> Int {
        let key = Shape.Key(pool: ticket.pool, magnitude: ticket.need.magnitude, makesWay: ticket.makesWay)
        let shape = shapeNumbers[key] ?? shapes.count
        if shape == shapes.count {
            shapeNumbers[key] = shape
            shapes.append(Shape(key: key))
        }
        let need = ticket.need
        let isFirst = shapes[shape].count == 0
        shapes[shape].least = isFirst ? need : need.least(shapes[shape].least)
        shapes[shape].most = isFirst ? need : need.most(shapes[shape].most)
        if !shapes[shape].floor.fits(need) {
            shapes[shape].floor = need.least(shapes[shape].floor)
            shapes[shape].roomy = pools[ticket.pool].nodes
        }
        shapes[shape].count += 1
        return shape
    }

    /// A promise goes before older ones only if they can all be kept one after the other from its deadline on.
    ///
    /// Tasks stand behind all others, since they would leave no vCPUs to them; admission sees that this is enough.
    private func turn(of ticket: Ticket) -> Double {
        guard ticket.array == nil else { return ticket.deadline + 1000 * Ticket.unknownLength }
        var latest = Double.infinity
        for (passed, other) in promises.reversed().drop(while: { $0.array != nil }).enumerated() {
            if passed < 256 {
                guard other.rank.submitted <= ticket.rank.submitted else { continue }
                latest = min(latest, other.deadline) - other.expected
                if ticket.deadline <= latest { continue }
            }
            return max(ticket.deadline, other.rank.turn.nextUp)
        }
        return ticket.deadline
    }
}
