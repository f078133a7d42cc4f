import Elasticity
import MachineRules
import Queueing
import Testing

/// How machines go, fail and cost.
struct FleetTests {
    @Test func idleMachinesGoDownToTheMinimum() {
        var yard = Yard(Yard.kind("a") { $0.minimum = 1 })
        for name in ["a-1", "a-2", "a-3"] { yard.adopt(name) }
        #expect(yard.look(at: 99) == "" && yard.plan.deadline == 100)
        #expect(yard.look(at: 100) == "destroy a-3, destroy a-2")
    }

    @Test func anIdleMachineStaysForAJobThatComesBeforeItWouldBeBack() {
        for (time, orders) in [(150.0, ""), (250, "destroy a-1")] {
            var yard = Yard(Yard.kind("a"))
            yard.adopt("a-1")
            let turn = yard.ticket(runs: 10)
            yard.upcoming = [(turn, time)]
            #expect(yard.look(at: 100) == orders)
        }
    }

    @Test func suspendedMachinesAreWokenAndBrokenOnesMadeAnew() {
        var yard = Yard(Yard.kind("a", maximum: 1) { ($0.wake, $0.idle) = (10, 5) })
        yard.adopt("a-1")
        #expect(yard.look(at: 5) == "suspend a-1")
        yard.hear(.stopped, "a-1", at: 6)
        yard.submit()
        #expect(yard.look(at: 7) == "wake a-1")
        yard.hear(.joined, "a-1", at: 17)
        #expect(yard.hear(.lost, "a-1", at: 18) == .destroy)
        yard.hear(.stopped, "a-1", at: 19)
        #expect(yard.look(at: 48) == "start a-1")
    }

    @Test func spareRoomIsKeptBesideTheJobs() {
        var machines = Yard(Yard.kind("a") { $0.spare = 1 })
        machines.adopt("a-1", busyFor: 1000)
        machines.submit()
        #expect(machines.look() == "start a-2, start a-3")
        #expect(machines.look(at: 10) == "")
        var slots = Yard(Yard.kind("a") { ($0.room.millis, $0.spareMillis) = (4000, 3500) })
        slots.adopt("a-1")
        #expect(slots.look(at: 500) == "")
        slots.fleet.hold(Room(millis: 1000), on: 0, now: 500)
        #expect(slots.look(at: 500) == "start a-2")
    }

    @Test func pausesGrowOnceForEachRoundAndEndWithASuccess() {
        var yard = Yard(Yard.kind("a") { $0.minimum = 2 })
        var (now, pauses) = (0.0, [Double]())
        for _ in 0..<7 {
            #expect(yard.look(at: now) == "start a-1, start a-2")
            for name in ["a-1", "a-2"] { yard.hear(.refused, name, at: now) }
            #expect(yard.look(at: now + 1) == "")
            pauses.append(yard.plan.deadline - now)
            now = yard.plan.deadline
        }
        #expect(pauses == [30, 60, 120, 240, 480, 900, 900])
        _ = yard.look(at: now)
        yard.hear(.joined, "a-1", at: now + 1)
        yard.hear(.refused, "a-2", at: now + 2)
        #expect(yard.look(at: now + 32) == "start a-2")
    }

    @Test func aMachineThatFlapsComesBackEverLater() {
        var yard = Yard(Yard.kind("a") { $0.minimum = 1 })
        var (now, pauses) = (0.0, [Double]())
        for _ in 0..<3 {
            #expect(yard.look(at: now) == "start a-1")
            for news in [Machine.News.joined, .lost, .stopped] { yard.hear(news, "a-1", at: now + 1) }
            _ = yard.look(at: now + 1)
            pauses.append(yard.plan.deadline - now - 1)
            now = yard.plan.deadline
        }
        #expect(pauses == [30, 60, 120])
    }

    @Test func aClassThatIsRefusedStopsOnlyItself() {
        var yard = Yard(Yard.kind("cheap") { $0.price = 1 }, Yard.kind("dear") { $0.price = 2 })
        yard.submit()
        #expect(yard.look() == "start cheap-1")
        yard.hear(.refused, "cheap-1", at: 1)
        #expect(yard.look(at: 2) == "start dear-1")
    }

    @Test func whatJoinsLateIsStoppedUntilItIs() {
        var yard = Yard(Yard.kind("a", maximum: 1) { $0.minimum = 1 })
        #expect(yard.look() == "start a-1")
        #expect(yard.look(at: 599) == "" && yard.plan.deadline == 600)
        #expect(yard.look(at: 600) == "destroy a-1")
        yard.hear(.joined, "a-1", at: 601)
        #expect(yard.look(at: 899) == "")
        #expect(yard.look(at: 900) == "destroy a-1")
        yard.hear(.stopped, "a-1", at: 901)
        #expect(yard.look(at: 901) == "start a-1")
        // The answer to the first order, late.
        yard.hear(.stopped, "a-1", at: 902)
        #expect(yard.fleet.machines[0].power == .booting)
    }

    @Test func aBudgetWarnsThenDrainsAndIsRenewed() {
        var yard = Yard(Yard.kind("a") { ($0.price, $0.budgets) = (3600, [Budget(amount: 1000, period: 5000)]) })
        yard.adopt("a-1", busyFor: 9000)
        #expect(yard.look() == "" && yard.plan.deadline == 800)
        #expect(yard.look(at: 800) == "" && yard.plan.deadline == 1000)
        #expect(
            yard.plan.warnings.map(\.message) == [
                "a has spent 800.00 of its budget of 1000.00, which has to last 1 h 10 min more."
            ]
        )
        yard.submit()
        #expect(yard.look(at: 900) == "" && yard.plan.warnings.isEmpty)
        #expect(yard.look(at: 1000) == "drain a-1")
        #expect(yard.look(at: 5000) == "undrain a-1, start a-2")
    }

    @Test func aBudgetForAMonthEndsWithTheCalendars() {
        // February 2024, and December of that year.
        for (now, end) in [(1_709_000_000.0, 1_709_251_200.0), (1_735_000_000, 1_735_689_600)] {
            var yard = Yard(Yard.kind("a") { ($0.price, $0.budgets) = (1, [Budget(amount: 1e6, period: nil)]) })
            yard.adopt("a-1", busyFor: 2e9)
            #expect(yard.look(at: now) == "" && yard.plan.deadline == end)
        }
    }

    @Test func aDayWithoutALeaderIsNotLearntAsTheTimeOfABoot() {
        var yard = Yard(Yard.kind("a") { ($0.minimum, $0.bootLimit) = (1, 400) })
        #expect(yard.look() == "start a-1")
        yard.hear(.joined, "a-1", at: 86400)
        #expect(yard.fleet.lead(of: 0, isSuspended: false) == 200)
    }

    @Test func aClassThatIsAlwaysOnIsFixedOnlyWhileAllItsMachinesAre() {
        var yard = Yard(Yard.kind("a", maximum: 2) { $0.minimum = 2 })
        for name in ["a-1", "a-2"] { yard.adopt(name) }
        #expect(yard.fleet.isFixed && yard.look(at: 5000) == "")
        #expect(yard.hear(.lost, "a-2", at: 5001) == .destroy)
        yard.hear(.stopped, "a-2", at: 5002)
        #expect(!yard.fleet.isFixed && yard.look(at: 5003) == "start a-2")
        yard.hear(.joined, "a-2", at: 5100)
        #expect(yard.fleet.isFixed)
    }
}
