import ClusterModel
import Elasticity
import Queueing
import Testing

/// Which machines are started for jobs.
struct GrowthTests {
    @Test func gangCountsOnTheMachineThatIsOn() {
        var yard = Yard(Yard.kind("a"))
        yard.adopt("a-3")
        var gang = yard.ticket(runs: 1000)
        gang.gang = Ticket.Gang(count: 2)
        yard.line.add(gang)
        #expect(yard.look() == "start a-1")
    }

    @Test func allStartAtOnceAndOnlyOnce() {
        var yard = Yard(Yard.kind("a") { $0.price = 0.5 })
        yard.submit(3)
        #expect(yard.look() == "start a-1, start a-2, start a-3")
        #expect(
            yard.fleet.sentence(for: yard.plan.orders[1])
                == "Start a-2 (0.5 an hour): job j2 would still wait when it is ready, in 1 min 40 s."
        )
        #expect(yard.look(at: 50) == "")
        yard.submit(5)
        #expect(yard.look(at: 60) == "start a-4")
    }

    @Test(arguments: [(99.0, ""), (100, ""), (101, "start a-2")])
    func nothingStartsForAJobThatGetsRoomFirst(busy: Double, orders: String) {
        var yard = Yard(Yard.kind("a"))
        yard.adopt("a-1", busyFor: busy)
        yard.submit()
        #expect(yard.look() == orders)
    }

    @Test func nothingStartsForJobsThatAQuotaHoldsBack() {
        var quota = Room.unlimited
        quota.jobs = 2
        var yard = Yard(Yard.kind("a"), quota: quota)
        yard.submit(4)
        #expect(yard.look() == "start a-1, start a-2")
    }

    @Test(arguments: [
        (2, "start small-1, start small-2"), (7, "start large-1"), (10, "start large-1, start small-1, start small-2"),
    ])
    func theCheapestMixIsTaken(jobs: Int, orders: String) {
        let large = Yard.kind("large") { ($0.room.millis, $0.price) = (8000, 5) }
        var yard = Yard(Yard.kind("small", maximum: 20) { $0.price = 1 }, large)
        yard.submit(jobs)
        #expect(yard.look() == orders)
    }

    @Test(arguments: [
        (Double.infinity, "start slow-1"), (1100, "start slow-1"), (1099, "start quick-1"), (500, "start slow-1"),
    ])
    func aDearerMachineComesOnlyForADeadlineThatItKeeps(deadline: Double, orders: String) {
        var yard = Yard(Yard.kind("quick") { ($0.boot, $0.price) = (10, 2) }, Yard.kind("slow") { $0.price = 1 })
        yard.submit(deadline: deadline)
        #expect(yard.look() == orders)
        #expect(yard.look(at: 5) == "")
    }

    @Test func noSlowMachineComesForWhatQuickOnesDoFirst() {
        var yard = Yard(
            Yard.kind("quick") { ($0.boot, $0.price) = (10, 2) },
            Yard.kind("slow", maximum: 1) { $0.price = 1 }
        )
        yard.submit(3, runs: 5)
        #expect(yard.look() == "start quick-1, start quick-2, start quick-3")
    }

    @Test func aMachineIsReadyForAScheduledJob() {
        var yard = Yard(Yard.kind("a"))
        let turn = yard.ticket(runs: 10)
        yard.upcoming = [(turn, 500)]
        #expect(yard.look() == "")
        let due = yard.plan.deadline
        #expect((399...400).contains(due))
        #expect(yard.look(at: due) == "start a-1")
    }

    @Test func bootTimesAreLearnt() {
        var yard = Yard(Yard.kind("a") { $0.minimum = 1 })
        #expect(yard.look() == "start a-1")
        yard.hear(.joined, "a-1", at: 400)
        let job = yard.ticket(runs: 199)
        yard.line.run(job, on: [0], since: 400)
        yard.fleet.hold(job.size, on: 0, now: 400)
        yard.submit()
        // A third of the way from 100 s to 400 s.
        #expect(yard.look(at: 400) == "")
    }

    /// The obvious way: second by second, each free machine takes the next job; who still waits when a new machine
    /// would be ready gets one.
    private func oracle(free: [Int], lengths: [Int], boot: Int) -> Int {
        var (free, waiting) = (free, lengths[...])
        for second in 0...boot {
            for machine in free.indices where free[machine] <= second {
                if let length = waiting.popFirst() { free[machine] = second + length }
            }
        }
        return waiting.count
    }

    @Test(arguments: UInt64(1)...4)
    func asManyStartAsTheOracleSays(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        var counts: Set<Int> = []
        for _ in 0..<100 {
            func numbers(_ most: Int, _ range: ClosedRange<Int>) -> [Int] {
                (0..<Int.random(in: 0...most, using: &random)).map { _ in Int.random(in: range, using: &random) }
            }
            let (busy, coming, lengths) = (numbers(4, 1...200), numbers(3, 2...99), numbers(14, 1...120))
            var yard = Yard(Yard.kind("a", maximum: 10))
            for (index, seconds) in busy.enumerated() { yard.adopt("a-\(index + 1)", busyFor: Double(seconds)) }
            for (index, ready) in coming.enumerated() {
                _ = yard.fleet.start(busy.count + index, because: .asked, now: Double(ready - 100))
            }
            for length in lengths { yard.submit(runs: Double(length)) }
            _ = yard.look()
            let wanted = min(oracle(free: busy + coming, lengths: lengths, boot: 100), 10 - busy.count - coming.count)
            #expect(yard.plan.orders.count == wanted, "busy \(busy), coming \(coming), jobs \(lengths)")
            counts.insert(wanted)
        }
        #expect(counts.count > 5)
    }
}
