import ClusterModel
import Elasticity
import Queueing
import Testing

/// Which machines are started for jobs.
struct ScaleUpTests {
    @Test func gangCountsOnTheMachineThatIsOn() {
        var fixture = FleetFixture(FleetFixture.machineClass("a"))
        fixture.adopt("a-3")
        var gang = fixture.entry(runs: 1000)
        gang.gang = QueueEntry.Gang(count: 2)
        fixture.queue.add(gang)
        #expect(fixture.reconcile() == "start a-1")
    }

    @Test func machinesStartTogetherAndOnlyOnce() {
        var fixture = FleetFixture(FleetFixture.machineClass("a") { $0.price = 0.5 })
        fixture.submit(3)
        #expect(fixture.reconcile() == "start a-1, start a-2, start a-3")
        #expect(
            fixture.fleet.message(for: fixture.plan.orders[1])
                == "Start a-2 (0.5 an hour): job j2 would still wait when it is ready, in 1 min 40 s."
        )
        #expect(fixture.reconcile(at: 50) == "")
        fixture.submit(5)
        #expect(fixture.reconcile(at: 60) == "start a-4")
    }

    @Test(arguments: [(99.0, ""), (100, ""), (101, "start a-2")])
    func noMachineStartsForAJobThatGetsCapacitySooner(busy: Double, orders: String) {
        var fixture = FleetFixture(FleetFixture.machineClass("a"))
        fixture.adopt("a-1", busyFor: busy)
        fixture.submit()
        #expect(fixture.reconcile() == orders)
    }

    @Test func nothingStartsForJobsThatAQuotaHoldsBack() {
        var quota = ResourceVector.unlimited
        quota.jobs = 2
        var fixture = FleetFixture(FleetFixture.machineClass("a"), quota: quota)
        fixture.submit(4)
        #expect(fixture.reconcile() == "start a-1, start a-2")
    }

    @Test(arguments: [
        (2, "start small-1, start small-2"), (7, "start large-1"), (10, "start large-1, start small-1, start small-2"),
    ])
    func theCheapestMixIsTaken(jobs: Int, orders: String) {
        let large = FleetFixture.machineClass("large") { ($0.capacity.milliCPUs, $0.price) = (8000, 5) }
        var fixture = FleetFixture(FleetFixture.machineClass("small", maximum: 20) { $0.price = 1 }, large)
        fixture.submit(jobs)
        #expect(fixture.reconcile() == orders)
    }

    @Test(arguments: [
        (Double.infinity, "start slow-1"), (1100, "start slow-1"), (1099, "start quick-1"), (500, "start slow-1"),
    ])
    func aCostlierMachineStartsOnlyToMeetADeadline(deadline: Double, orders: String) {
        var fixture = FleetFixture(
            FleetFixture.machineClass("quick") { ($0.bootSeconds, $0.price) = (10, 2) },
            FleetFixture.machineClass("slow") { $0.price = 1 }
        )
        fixture.submit(deadline: deadline)
        #expect(fixture.reconcile() == orders)
        #expect(fixture.reconcile(at: 5) == "")
    }

    @Test func noSlowMachineStartsForWorkThatFastOnesFinishFirst() {
        var fixture = FleetFixture(
            FleetFixture.machineClass("quick") { ($0.bootSeconds, $0.price) = (10, 2) },
            FleetFixture.machineClass("slow", maximum: 1) { $0.price = 1 }
        )
        fixture.submit(3, runs: 5)
        #expect(fixture.reconcile() == "start quick-1, start quick-2, start quick-3")
    }

    @Test func aMachineIsReadyForAScheduledJob() {
        var fixture = FleetFixture(FleetFixture.machineClass("a"))
        let scheduled = fixture.entry(runs: 10)
        fixture.upcoming = [(scheduled, 500)]
        #expect(fixture.reconcile() == "")
        let due = fixture.plan.nextPassTime
        #expect((399...400).contains(due))
        #expect(fixture.reconcile(at: due) == "start a-1")
    }

    @Test func bootTimesAreLearnt() {
        var fixture = FleetFixture(FleetFixture.machineClass("a") { $0.minimum = 1 })
        #expect(fixture.reconcile() == "start a-1")
        fixture.receive(.joined, "a-1", at: 400)
        let job = fixture.entry(runs: 199)
        fixture.queue.markRunning(job, on: [0], since: 400)
        fixture.fleet.recordAllocation(job.size, on: 0, now: 400)
        fixture.submit()
        // A third of the way from 100 s to 400 s.
        #expect(fixture.reconcile(at: 400) == "")
    }

    /// A reference model: each second, every free machine takes the next job; jobs still waiting after a boot get a
    /// machine.
    private func oracle(free: [Int], lengths: [Int], boot: Int) -> Int {
        var free = free
        var waiting = lengths[...]
        for second in 0...boot {
            for machine in free.indices where free[machine] <= second {
                if let length = waiting.popFirst() { free[machine] = second + length }
            }
        }
        return waiting.count
    }

    @Test(arguments: UInt64(1)...4)
    func theNumberOfStartsMatchesTheReferenceModel(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        var counts: Set<Int> = []
        for _ in 0..<100 {
            func numbers(_ most: Int, _ range: ClosedRange<Int>) -> [Int] {
                (0..<Int.random(in: 0...most, using: &random)).map { _ in Int.random(in: range, using: &random) }
            }
            let busy = numbers(4, 1...200)
            let coming = numbers(3, 2...99)
            let lengths = numbers(14, 1...120)
            var fixture = FleetFixture(FleetFixture.machineClass("a", maximum: 10))
            for (index, seconds) in busy.enumerated() { fixture.adopt("a-\(index + 1)", busyFor: Double(seconds)) }
            for (index, ready) in coming.enumerated() {
                _ = fixture.fleet.start(busy.count + index, because: .asked, now: Double(ready - 100))
            }
            for length in lengths { fixture.submit(runs: Double(length)) }
            _ = fixture.reconcile()
            let wanted = min(oracle(free: busy + coming, lengths: lengths, boot: 100), 10 - busy.count - coming.count)
            #expect(fixture.plan.orders.count == wanted, "busy \(busy), coming \(coming), jobs \(lengths)")
            counts.insert(wanted)
        }
        #expect(counts.count > 5)
    }
}
