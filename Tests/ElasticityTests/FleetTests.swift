import Elasticity
import MachineRules
import Queueing
import Testing

/// Scale-down, failures and budgets.
struct FleetTests {
    @Test func idleMachinesGoDownToTheMinimum() {
        var fixture = FleetFixture(FleetFixture.machineClass("a") { $0.minimum = 1 })
        for name in ["a-1", "a-2", "a-3"] { fixture.adopt(name) }
        #expect(fixture.reconcile(at: 99) == "" && fixture.plan.nextPassTime == 100)
        #expect(fixture.reconcile(at: 100) == "destroy a-3, destroy a-2")
    }

    @Test func anIdleMachineStaysForAJobThatComesBeforeItWouldBeBack() {
        for (time, orders) in [(150.0, ""), (250, "destroy a-1")] {
            var fixture = FleetFixture(FleetFixture.machineClass("a"))
            fixture.adopt("a-1")
            let scheduled = fixture.entry(runs: 10)
            fixture.upcoming = [(scheduled, time)]
            #expect(fixture.reconcile(at: 100) == orders)
        }
    }

    @Test func suspendedMachinesAreWokenAndBrokenOnesRecreated() {
        var fixture = FleetFixture(
            FleetFixture.machineClass("a", maximum: 1) { ($0.wakeSeconds, $0.idleTimeout) = (10, 5) }
        )
        fixture.adopt("a-1")
        #expect(fixture.reconcile(at: 5) == "suspend a-1")
        fixture.receive(.stopped, "a-1", at: 6)
        fixture.submit()
        #expect(fixture.reconcile(at: 7) == "wake a-1")
        fixture.receive(.joined, "a-1", at: 17)
        #expect(fixture.receive(.lost, "a-1", at: 18) == .destroy)
        fixture.receive(.stopped, "a-1", at: 19)
        #expect(fixture.reconcile(at: 48) == "start a-1")
    }

    @Test func spareCapacityIsKeptBesideTheJobs() {
        var machines = FleetFixture(FleetFixture.machineClass("a") { $0.spareMachines = 1 })
        machines.adopt("a-1", busyFor: 1000)
        machines.submit()
        #expect(machines.reconcile() == "start a-2, start a-3")
        #expect(machines.reconcile(at: 10) == "")
        var slots = FleetFixture(
            FleetFixture.machineClass("a") { ($0.capacity.milliCPUs, $0.spareMilliCPUs) = (4000, 3500) }
        )
        slots.adopt("a-1")
        #expect(slots.reconcile(at: 500) == "")
        slots.fleet.recordAllocation(ResourceVector(milliCPUs: 1000), on: 0, now: 500)
        #expect(slots.reconcile(at: 500) == "start a-2")
    }

    @Test func backoffDoublesEachRoundAndResetsOnSuccess() {
        var fixture = FleetFixture(FleetFixture.machineClass("a") { $0.minimum = 2 })
        var now = 0.0
        var pauses = [Double]()
        for _ in 0..<7 {
            #expect(fixture.reconcile(at: now) == "start a-1, start a-2")
            for name in ["a-1", "a-2"] { fixture.receive(.refused, name, at: now) }
            #expect(fixture.reconcile(at: now + 1) == "")
            pauses.append(fixture.plan.nextPassTime - now)
            now = fixture.plan.nextPassTime
        }
        #expect(pauses == [30, 60, 120, 240, 480, 900, 900])
        _ = fixture.reconcile(at: now)
        fixture.receive(.joined, "a-1", at: now + 1)
        fixture.receive(.refused, "a-2", at: now + 2)
        #expect(fixture.reconcile(at: now + 32) == "start a-2")
    }

    @Test func aFlappingMachineBacksOffExponentially() {
        var fixture = FleetFixture(FleetFixture.machineClass("a") { $0.minimum = 1 })
        var now = 0.0
        var pauses = [Double]()
        for _ in 0..<3 {
            #expect(fixture.reconcile(at: now) == "start a-1")
            for event in [Machine.Event.joined, .lost, .stopped] { fixture.receive(event, "a-1", at: now + 1) }
            _ = fixture.reconcile(at: now + 1)
            pauses.append(fixture.plan.nextPassTime - now - 1)
            now = fixture.plan.nextPassTime
        }
        #expect(pauses == [30, 60, 120])
    }

    @Test func aRefusalPutsOnlyItsClassIntoBackoff() {
        var fixture = FleetFixture(
            FleetFixture.machineClass("cheap") { $0.price = 1 },
            FleetFixture.machineClass("dear") { $0.price = 2 }
        )
        fixture.submit()
        #expect(fixture.reconcile() == "start cheap-1")
        fixture.receive(.refused, "cheap-1", at: 1)
        #expect(fixture.reconcile(at: 2) == "start dear-1")
    }

    @Test func aMachineThatJoinsTooLateIsDestroyedWithRetries() {
        var fixture = FleetFixture(FleetFixture.machineClass("a", maximum: 1) { $0.minimum = 1 })
        #expect(fixture.reconcile() == "start a-1")
        #expect(fixture.reconcile(at: 599) == "" && fixture.plan.nextPassTime == 600)
        #expect(fixture.reconcile(at: 600) == "destroy a-1")
        fixture.receive(.joined, "a-1", at: 601)
        #expect(fixture.reconcile(at: 899) == "")
        #expect(fixture.reconcile(at: 900) == "destroy a-1")
        fixture.receive(.stopped, "a-1", at: 901)
        #expect(fixture.reconcile(at: 901) == "start a-1")
        // The answer to the first order, late.
        fixture.receive(.stopped, "a-1", at: 902)
        #expect(fixture.fleet.machines[0].power == .booting)
    }

    @Test func aBudgetWarnsThenDrainsAndIsRenewed() {
        var fixture = FleetFixture(
            FleetFixture.machineClass("a") { ($0.price, $0.budgets) = (3600, [Budget(amount: 1000, period: 5000)]) }
        )
        fixture.adopt("a-1", busyFor: 9000)
        #expect(fixture.reconcile() == "" && fixture.plan.nextPassTime == 800)
        #expect(fixture.reconcile(at: 800) == "" && fixture.plan.nextPassTime == 1000)
        #expect(
            fixture.plan.warnings.map(\.message) == [
                "a has spent 800.00 of its budget of 1000.00, which has to last 1 h 10 min more."
            ]
        )
        fixture.submit()
        #expect(fixture.reconcile(at: 900) == "" && fixture.plan.warnings.isEmpty)
        #expect(fixture.reconcile(at: 1000) == "drain a-1")
        #expect(fixture.reconcile(at: 5000) == "undrain a-1, start a-2")
    }

    @Test func aMonthlyBudgetFollowsTheCalendar() {
        // February 2024, and December of that year.
        for (now, end) in [(1_709_000_000.0, 1_709_251_200.0), (1_735_000_000, 1_735_689_600)] {
            var fixture = FleetFixture(
                FleetFixture.machineClass("a") { ($0.price, $0.budgets) = (1, [Budget(amount: 1e6, period: nil)]) }
            )
            fixture.adopt("a-1", busyFor: 2e9)
            #expect(fixture.reconcile(at: now) == "" && fixture.plan.nextPassTime == end)
        }
    }

    @Test func aDayWithoutALeaderIsNotLearntAsTheTimeOfABoot() {
        var fixture = FleetFixture(FleetFixture.machineClass("a") { ($0.minimum, $0.bootTimeout) = (1, 400) })
        #expect(fixture.reconcile() == "start a-1")
        fixture.receive(.joined, "a-1", at: 86400)
        #expect(fixture.fleet.startupTime(of: 0, isSuspended: false) == 200)
    }

    @Test func aClassThatIsAlwaysOnIsFixedOnlyWhileAllItsMachinesAre() {
        var fixture = FleetFixture(FleetFixture.machineClass("a", maximum: 2) { $0.minimum = 2 })
        for name in ["a-1", "a-2"] { fixture.adopt(name) }
        #expect(fixture.fleet.isFixedSize && fixture.reconcile(at: 5000) == "")
        #expect(fixture.receive(.lost, "a-2", at: 5001) == .destroy)
        fixture.receive(.stopped, "a-2", at: 5002)
        #expect(!fixture.fleet.isFixedSize && fixture.reconcile(at: 5003) == "start a-2")
        fixture.receive(.joined, "a-2", at: 5100)
        #expect(fixture.fleet.isFixedSize)
    }
}
