import ClusterModel
import Testing

@testable import Queueing

/// What a pass means, in the plainest words: one list, sums over everything, every moment tried.
private struct Oracle {
    struct Hold {
        var id: JobID?
        var node: Int?
        var account: Int?
        var need: Room
        var size = Room()
        var from = -Double.infinity
        var until: Double
        var isFar = false
    }

    var nodes: [Room] = []
    var pools: [[Int]] = []
    var accounts: [(weight: Double, quota: Room, used: Double)] = []
    var waiting: [Ticket] = []
    var holds: [Hold] = []

    func need(_ job: Ticket, on node: Int) -> Room {
        Room(
            millis: job.holdsCPU ? min(job.size.millis, nodes[node].millis) : 0,
            bytes: job.size.bytes,
            gpus: job.size.gpus,
            jobs: 1
        )
    }

    /// On a node, or without one in the quota.
    func fits(_ job: Ticket, on node: Int?, at start: Double) -> Bool {
        let others = holds.filter {
            (node == nil ? $0.account == job.account : $0.node == node) && !($0.isFar && job.makesWay)
        }
        return ([start] + others.map(\.from).filter { $0 > start && $0 < start + job.length }).allSatisfy { time in
            let there = others.filter { $0.from <= time && time < $0.until }
            guard let node else { return job.size.fits(there.reduce(accounts[job.account].quota) { $0 - $1.size }) }
            return need(job, on: node).fits(there.reduce(nodes[node]) { $0 - $1.need })
        }
    }

    func order(_ job: Ticket) -> [Double] {
        let held = holds.filter { $0.id != nil && $0.account == job.account }.reduce(Room()) { $0 + $1.size }
        let all = nodes.reduce(Room(), +)
        let share =
            max(
                (accounts[job.account].used + 60 * Double(held.millis)) / Double(all.millis),
                60 * Double(held.bytes) / Double(all.bytes),
                60 * Double(held.gpus) / Double(all.gpus)
            ) / accounts[job.account].weight
        return job.isPromised
            ? [-.infinity, job.rank.turn]
            : [Double(-job.priority), share, -job.rank.weight, Double(job.rank.submitted)]
    }

    mutating func pass(now: Double) -> [String] {
        var (starts, lanes, booked) = ([String](), Set<Lane.Key>(), Set<Int>())
        var open = waiting.map { (job: $0, order: order($0)) }
        while let first = open.indices.min(by: { open[$0].order.lexicographicallyPrecedes(open[$1].order) }) {
            let job = open.remove(at: first).job
            func places(_ time: Double) -> [Int] {
                fits(job, on: nil, at: time) ? pools[job.pool].filter { fits(job, on: $0, at: time) } : []
            }
            var hold = Hold(account: job.account, need: Room(), size: job.size, until: now + job.length)
            if let node = places(now).last {
                starts.append("\(job.id) \(places(now))")
                (hold.id, hold.node, hold.need) = (job.id, node, need(job, on: node))
                holds.append(hold)
                waiting.removeAll { $0.id == job.id }
                open = open.map { ($0.job, order($0.job)) }
                continue
            }
            guard !places(1e12).isEmpty, job.isPromised || job.holdsCPU && lanes.insert(Lane.Key(job)).inserted else {
                continue
            }
            let onNode = job.isPromised || fits(job, on: nil, at: now)
            guard job.isPromised || !onNode || booked.insert(job.pool).inserted else { continue }
            let start =
                holds.map(\.until).sorted().first {
                    $0 > now && (onNode ? !places($0).isEmpty : fits(job, on: nil, at: $0))
                } ?? 0
            if onNode, let node = places(start).first { (hold.node, hold.need) = (node, need(job, on: node)) }
            (hold.from, hold.until) = (min(start, job.deadline - job.expected), start + job.length)
            holds.append(hold)
        }
        holds.removeAll { $0.id == nil && $0.account != nil }
        return starts
    }
}

struct OracleTests {
    @Test(arguments: UInt64(1)...24)
    func theFastPassIsTheObviousOne(seed: UInt64) throws {
        var (random, line, oracle) = (SeededGenerator(seed: seed), Line(), Oracle())
        func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
        func room(_ bound: Int, gpus: Bool, jobs: Int64) -> Room {
            Room(millis: Int64(1 + below(bound)), bytes: Int64(below(bound)), gpus: gpus ? 1 : 0, jobs: jobs)
        }
        for node in 0..<4 {
            let (all, from) = (room(8, gpus: node < 2, jobs: 4) + Room(millis: 3, bytes: 4), Double(below(150)))
            let booking = Booking(node == 0 ? all : Room(bytes: 3), from: from, until: from + 15, isFar: below(2) == 0)
            line.setNode(node, capacity: all, reserved: [booking])
            line.capacity += all
            oracle.nodes.append(all)
            oracle.holds.append(
                .init(node: node, need: booking.room, from: from, until: booking.until, isFar: booking.isFar)
            )
        }
        for quota in [.unlimited, .unlimited, Room(millis: 7, bytes: 9, gpus: 1, jobs: 3)] {
            let (weight, used) = (Double(1 + below(3)), Double(below(200)))
            line.setUsage(Usage(millis: used), of: line.addAccount(weight: weight, quota: quota))
            oracle.accounts.append((weight, quota, used))
        }
        var count = 0
        for step in 0..<30 {
            let now = Double(step * 4)
            if step % 10 == 0 {
                oracle.pools = [[0, 1, 2, 3], (0..<4).filter { _ in below(2) == 0 }]
                for (number, nodes) in oracle.pools.enumerated() { line.setPool(number, nodes: nodes) }
            }
            let gone =
                oracle.holds.filter { $0.until <= now || below(12) == 0 }.compactMap(\.id)
                + oracle.waiting.dropLast(16).map(\.id)
            for id in gone { line.remove(id) }
            oracle.holds.removeAll { $0.id.map(gone.contains) ?? false }
            oracle.waiting.removeAll { gone.contains($0.id) }
            for number in step * 3..<step * 3 + 3 {
                var job = Ticket(
                    id: JobID(rawValue: "j\(number)"),
                    size: room(2 + below(10), gpus: below(8) == 0, jobs: 1)
                )
                if below(8) > 0 { job.length = Double(1 + below(30)) }
                (job.account, job.pool, job.priority, job.expected) = (below(3), below(4) / 3, below(4) / 3, job.length)
                (job.holdsCPU, job.makesWay, job.isPromised) = (below(5) > 0, below(4) == 0, below(12) == 0)
                (job.rank.weight, job.rank.submitted) = (Double(below(5) / 4), Int64(number))
                if job.isPromised { job.deadline = now + job.length + Double(below(40)) }
                line.add(job)
                oracle.waiting.append(line.waiting(job.id) ?? job)
            }
            var (pass, starts) = (line.beginPass(now: now), [String]())
            while let offer = line.next(in: &pass) {
                starts.append("\(offer.ticket.id) \(offer.nodes)")
                line.run(offer.ticket, on: offer.nodes.suffix(1), since: now)
            }
            line.end(pass)
            let expected = oracle.pass(now: now)
            try #require(starts == expected, "seed \(seed), step \(step)")
            count += starts.count
        }
        #expect(count > 15)
    }
}
