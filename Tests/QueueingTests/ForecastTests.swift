import ClusterModel
import Testing

@testable import Queueing

struct ForecastTests {
    /// Nodes of 4 vCPUs; account 1 weighs three times as much as account 0.
    private func queue(nodes: Int = 1, _ entries: [QueueEntry]) -> SchedulingQueue {
        var queue = SchedulingQueue()
        for node in 0..<nodes { queue.setNode(node, capacity: ResourceVector(milliCPUs: 4, jobs: 100)) }
        queue.capacity = ResourceVector(milliCPUs: Int64(4 * nodes))
        queue.setPool(0, nodes: 0..<nodes)
        for weight in [1.0, 3] { queue.addAccount(weight: weight) }
        for entry in entries { queue.add(entry) }
        return queue
    }

    private func job(
        _ number: Int,
        cpus: Int = 4,
        length: Int = 100,
        _ change: (inout QueueEntry) -> Void = { _ in }
    ) -> QueueEntry {
        var entry = QueueEntry(id: id(number), size: ResourceVector(milliCPUs: Int64(cpus), jobs: 1))
        entry.duration = Double(length)
        entry.expectedDuration = Double(length)
        entry.rank.submitted = Int64(number)
        change(&entry)
        return entry
    }

    private func id(_ number: Int) -> JobID { JobID(rawValue: "j\(number)") }

    private func starts(_ queue: SchedulingQueue, limit: Int = 1000) -> [Double] {
        let forecast = Forecast(QueueSimulator(queue, now: 0), limit: limit)
        return (0..<queue.waitingCount).map { forecast[id($0)]?.start ?? -1 }
    }

    @Test func backfillDelaysNoEarlierJob() {
        let jobs = [
            job(0, cpus: 2), job(1), job(2, cpus: 2, length: 101), job(3, cpus: 2), job(4) { $0.size.gpus = 1 },
        ]
        #expect(starts(queue(jobs)) == [0, 100, 200, 0, -1])
        #expect(starts(queue(nodes: 3, jobs)) == [0, 0, 0, 0, -1])
    }

    @Test(arguments: [1000, 0])
    func fairShareFollowsAccountWeights(simulated: Int) {
        let queue = queue((0..<200).map { number in job(number) { $0.account = number / 100 } })
        let all = starts(queue, limit: simulated)
        #expect(all[..<100].count { $0 < 8000 } == 20 && all[..<100].sorted() == Array(all[..<100]))
        #expect(queue.roughEstimate(for: job(200) { $0.account = 1 }, backlogs: [], now: 0).position == 134)
    }

    @Test func usageCountsHalfAfterTheHalfLife() {
        var queue = queue([])
        queue.setUsage(Usage(milliCPUs: 400), of: 0)
        queue.accrueUsage(seconds: queue.halfLife)
        #expect(abs(queue.dominantShare(of: 0) - 50) < 0.001)
    }

    @Test(arguments: UInt64(1)...40)
    func laterJobsNeverBreakAnAdmittedDeadline(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        var queue = queue(nodes: 2, [])
        var kept = [QueueEntry]()
        func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
        for number in 0..<14 {
            var entry = job(number, cpus: 1 + below(4), length: 10 + below(90)) { $0.priority = number }
            if below(3) > 0 {
                (entry.hasAdmittedDeadline, entry.deadline) = (true, entry.duration + Double(below(300)))
            }
            var with = queue
            with.add(entry)
            let forecast = Forecast(QueueSimulator(with, now: 0))
            func isLate(_ job: QueueEntry) -> Bool {
                (forecast[job.id]?.start ?? .infinity) + job.duration > job.deadline
            }
            guard !isLate(entry) else { continue }
            #expect(kept.filter(isLate).map(\.id) == [], "seed \(seed), after job \(number)")
            queue = with
            kept = kept + [entry]
        }
    }

    @Test func aDelayedJobNamesItsOvertakers() {
        var queue = queue([job(0, cpus: 3) { $0.priority = 9 }, job(1), job(2)])
        var forecast = Forecast(QueueSimulator(queue, now: 0))
        for (entry, names) in [(job(3, cpus: 1), []), (job(4) { $0.priority = 1 }, [id(4)]), (job(5), [id(4)])] {
            queue.add(entry)
            let earlier = forecast
            forecast = Forecast(QueueSimulator(queue, now: 0))
            forecast.findOvertakers(since: earlier)
            #expect((0..<3).map { forecast[id($0)]?.overtakingJobs } == [[], names, names])
        }
    }
}
