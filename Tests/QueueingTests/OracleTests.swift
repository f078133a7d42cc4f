import ClusterModel
import Testing

@testable import Queueing

/// A reference implementation of a scheduling pass, with one list, no indices and a search over all times.
private struct Oracle {
    struct Hold {
        var id: JobID?
        var node: Int?
        var account: Int?
        var need: ResourceVector
        var size = ResourceVector()
        var from = -Double.infinity
        var until: Double
        var isDistant = false
    }

    var nodes: [ResourceVector] = []
    var pools: [[Int]] = []
    var accounts: [(weight: Double, quota: ResourceVector, used: Double)] = []
    var waiting: [QueueEntry] = []
    var holds: [Hold] = []

    func need(_ job: QueueEntry, on node: Int) -> ResourceVector {
        ResourceVector(
            milliCPUs: job.holdsCPU ? min(job.size.milliCPUs, nodes[node].milliCPUs) : 0,
            memoryBytes: job.size.memoryBytes,
            gpus: job.size.gpus,
            jobs: 1
        )
    }

    /// Whether a job fits on a node, or in its quota if `node` is nil.
    func fits(_ job: QueueEntry, on node: Int?, at start: Double) -> Bool {
        let others = holds.filter {
            (node == nil ? $0.account == job.account : $0.node == node) && !($0.isDistant && job.isPreemptible)
        }
        return ([start] + others.map(\.from).filter { $0 > start && $0 < start + job.duration }).allSatisfy { time in
            let there = others.filter { $0.from <= time && time < $0.until }
            guard let node else { return job.size.fits(there.reduce(accounts[job.account].quota) { $0 - $1.size }) }
            return need(job, on: node).fits(there.reduce(nodes[node]) { $0 - $1.need })
        }
    }

    func order(_ job: QueueEntry) -> [Double] {
        let held = holds.filter { $0.id != nil && $0.account == job.account }.reduce(ResourceVector()) { $0 + $1.size }
        let all = nodes.reduce(ResourceVector(), +)
        let share =
            max(
                (accounts[job.account].used + 60 * Double(held.milliCPUs)) / Double(all.milliCPUs),
                60 * Double(held.memoryBytes) / Double(all.memoryBytes),
                60 * Double(held.gpus) / Double(all.gpus)
            ) / accounts[job.account].weight
        return job.hasAdmittedDeadline
            ? [-.infinity, job.rank.effectiveDeadline]
            : [Double(-job.priority), share, -job.rank.weight, Double(job.rank.submitted)]
    }

    mutating func pass(now: Double) -> [String] {
        var starts = [String]()
        var subqueues = Set<Subqueue.Key>()
        var booked = Set<Int>()
        var open = waiting.map { (job: $0, order: order($0)) }
        while let first = open.indices.min(by: { open[$0].order.lexicographicallyPrecedes(open[$1].order) }) {
            let job = open.remove(at: first).job
            func places(_ time: Double) -> [Int] {
                fits(job, on: nil, at: time) ? pools[job.pool].filter { fits(job, on: $0, at: time) } : []
            }
            var hold = Hold(account: job.account, need: ResourceVector(), size: job.size, until: now + job.duration)
            if let node = places(now).last {
                starts.append("\(job.id) \(places(now))")
                (hold.id, hold.node, hold.need) = (job.id, node, need(job, on: node))
                holds.append(hold)
                waiting.removeAll { $0.id == job.id }
                open = open.map { ($0.job, order($0.job)) }
                continue
            }
            guard !places(1e12).isEmpty,
                job.hasAdmittedDeadline || job.holdsCPU && subqueues.insert(Subqueue.Key(job)).inserted
            else {
                continue
            }
            let onNode = job.hasAdmittedDeadline || fits(job, on: nil, at: now)
            guard job.hasAdmittedDeadline || !onNode || booked.insert(job.pool).inserted else { continue }
            let start =
                holds.map(\.until).sorted().first {
                    $0 > now && (onNode ? !places($0).isEmpty : fits(job, on: nil, at: $0))
                } ?? 0
            if onNode, let node = places(start).first { (hold.node, hold.need) = (node, need(job, on: node)) }
            hold.from = min(start, job.deadline - job.expectedDuration)
            hold.until = start + job.duration
            holds.append(hold)
        }
        holds.removeAll { $0.id == nil && $0.account != nil }
        return starts
    }
}

struct OracleTests {
    @Test(arguments: UInt64(1)...24)
    func thePassMatchesTheReferenceImplementation(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var queue = SchedulingQueue()
        var oracle = Oracle()
        func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
        func resources(_ bound: Int, gpus: Bool, jobs: Int64) -> ResourceVector {
            ResourceVector(
                milliCPUs: Int64(1 + below(bound)),
                memoryBytes: Int64(below(bound)),
                gpus: gpus ? 1 : 0,
                jobs: jobs
            )
        }
        for node in 0..<4 {
            let all = resources(8, gpus: node < 2, jobs: 4) + ResourceVector(milliCPUs: 3, memoryBytes: 4)
            let from = Double(below(150))
            let booking = Booking(
                node == 0 ? all : ResourceVector(memoryBytes: 3),
                from: from,
                until: from + 15,
                isDistant: below(2) == 0
            )
            queue.setNode(node, capacity: all, reserved: [booking])
            queue.capacity += all
            oracle.nodes.append(all)
            oracle.holds.append(
                .init(
                    node: node,
                    need: booking.resources,
                    from: from,
                    until: booking.until,
                    isDistant: booking.isDistant
                )
            )
        }
        for quota in [.unlimited, .unlimited, ResourceVector(milliCPUs: 7, memoryBytes: 9, gpus: 1, jobs: 3)] {
            let weight = Double(1 + below(3))
            let used = Double(below(200))
            queue.setUsage(Usage(milliCPUs: used), of: queue.addAccount(weight: weight, quota: quota))
            oracle.accounts.append((weight, quota, used))
        }
        var count = 0
        for step in 0..<30 {
            let now = Double(step * 4)
            if step % 10 == 0 {
                oracle.pools = [[0, 1, 2, 3], (0..<4).filter { _ in below(2) == 0 }]
                for (number, nodes) in oracle.pools.enumerated() { queue.setPool(number, nodes: nodes) }
            }
            let gone =
                oracle.holds.filter { $0.until <= now || below(12) == 0 }.compactMap(\.id)
                + oracle.waiting.dropLast(16).map(\.id)
            for id in gone { queue.remove(id) }
            oracle.holds.removeAll { $0.id.map(gone.contains) ?? false }
            oracle.waiting.removeAll { gone.contains($0.id) }
            for number in step * 3..<step * 3 + 3 {
                var job = QueueEntry(
                    id: JobID(rawValue: "j\(number)"),
                    size: resources(2 + below(10), gpus: below(8) == 0, jobs: 1)
                )
                if below(8) > 0 { job.duration = Double(1 + below(30)) }
                job.account = below(3)
                job.pool = below(4) / 3
                job.priority = below(4) / 3
                job.expectedDuration = job.duration
                job.holdsCPU = below(5) > 0
                job.isPreemptible = below(4) == 0
                job.hasAdmittedDeadline = below(12) == 0
                job.rank.weight = Double(below(5) / 4)
                job.rank.submitted = Int64(number)
                if job.hasAdmittedDeadline { job.deadline = now + job.duration + Double(below(40)) }
                queue.add(job)
                oracle.waiting.append(queue.waitingEntry(job.id) ?? job)
            }
            var pass = queue.beginPass(now: now)
            var starts = [String]()
            while let offer = queue.next(in: &pass) {
                starts.append("\(offer.entry.id) \(offer.nodes)")
                queue.markRunning(offer.entry, on: offer.nodes.suffix(1), since: now)
            }
            queue.endPass(pass)
            let expected = oracle.pass(now: now)
            try #require(starts == expected, "seed \(seed), step \(step)")
            count += starts.count
        }
        #expect(count > 15)
    }
}
