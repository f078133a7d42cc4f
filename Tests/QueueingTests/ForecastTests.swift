import ClusterModel
import Testing

@testable import Queueing

struct ForecastTests {
    /// Nodes of 4 vCPUs; account 1 weighs three times as much as account 0.
    private func line(nodes: Int = 1, _ tickets: [Ticket]) -> Line {
        var line = Line()
        for node in 0..<nodes { line.setNode(node, capacity: Room(millis: 4, jobs: 100)) }
        line.capacity = Room(millis: Int64(4 * nodes))
        line.setPool(0, nodes: 0..<nodes)
        for weight in [1.0, 3] { line.addAccount(weight: weight) }
        for ticket in tickets { line.add(ticket) }
        return line
    }

    private func job(
        _ number: Int,
        cpus: Int = 4,
        length: Int = 100,
        _ change: (inout Ticket) -> Void = { _ in }
    ) -> Ticket {
        var ticket = Ticket(id: id(number), size: Room(millis: Int64(cpus), jobs: 1))
        (ticket.length, ticket.expected, ticket.rank.submitted) = (Double(length), Double(length), Int64(number))
        change(&ticket)
        return ticket
    }

    private func id(_ number: Int) -> JobID { JobID(rawValue: "j\(number)") }

    private func starts(_ line: Line, limit: Int = 1000) -> [Double] {
        let forecast = Forecast(Rehearsal(line, now: 0), limit: limit)
        return (0..<line.waitingCount).map { forecast[id($0)]?.start ?? -1 }
    }

    @Test func onlyWhatDelaysNobodyFillsAGap() {
        let jobs = [
            job(0, cpus: 2), job(1), job(2, cpus: 2, length: 101), job(3, cpus: 2), job(4) { $0.size.gpus = 1 },
        ]
        #expect(starts(line(jobs)) == [0, 100, 200, 0, -1])
        #expect(starts(line(nodes: 3, jobs)) == [0, 0, 0, 0, -1])
    }

    @Test(arguments: [1000, 0])
    func accountsGetByTheirWeights(rehearsed: Int) {
        let line = line((0..<200).map { number in job(number) { $0.account = number / 100 } })
        let all = starts(line, limit: rehearsed)
        #expect(all[..<100].count { $0 < 8000 } == 20 && all[..<100].sorted() == Array(all[..<100]))
        #expect(line.roughEstimate(for: job(200) { $0.account = 1 }, rests: [], now: 0).position == 134)
    }

    @Test func usageCountsHalfAfterTheHalfLife() {
        var line = line([])
        line.setUsage(Usage(millis: 400), of: 0)
        line.charge(seconds: line.halfLife)
        #expect(abs(line.share(of: 0) - 50) < 0.001)
    }

    @Test(arguments: UInt64(1)...40)
    func nothingThatComesLaterBreaksAPromise(seed: UInt64) {
        var (random, line, kept) = (SeededGenerator(seed: seed), line(nodes: 2, []), [Ticket]())
        func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
        for number in 0..<14 {
            var ticket = job(number, cpus: 1 + below(4), length: 10 + below(90)) { $0.priority = number }
            if below(3) > 0 { (ticket.isPromised, ticket.deadline) = (true, ticket.length + Double(below(300))) }
            var with = line
            with.add(ticket)
            let forecast = Forecast(Rehearsal(with, now: 0))
            func isLate(_ job: Ticket) -> Bool { (forecast[job.id]?.start ?? .infinity) + job.length > job.deadline }
            guard !isLate(ticket) else { continue }
            #expect(kept.filter(isLate).map(\.id) == [], "seed \(seed), after job \(number)")
            (line, kept) = (with, kept + [ticket])
        }
    }

    @Test func aJobThatSlipsNamesWhoOvertookIt() {
        var line = line([job(0, cpus: 3) { $0.priority = 9 }, job(1), job(2)])
        var forecast = Forecast(Rehearsal(line, now: 0))
        for (ticket, names) in [(job(3, cpus: 1), []), (job(4) { $0.priority = 1 }, [id(4)]), (job(5), [id(4)])] {
            line.add(ticket)
            let earlier = forecast
            forecast = Forecast(Rehearsal(line, now: 0))
            forecast.findOvertakers(since: earlier)
            #expect((0..<3).map { forecast[id($0)]?.overtakers } == [[], names, names])
        }
    }
}
