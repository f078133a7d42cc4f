import JobModel
import Testing

@testable import QoS

/// What the controller reports, and how it reacts to measured use.
extension QoSControllerTests {
    @Test("A steady allocation is reported once, not every second")
    func idleBackoff() {
        var controller = QoSController()
        var jobs = [job("a", cpuTime(100, within: 100)), job("b", cpuTime(100, within: 150)), job("c")]
        var told = 0
        for second in 0..<40 {
            let allocations = controller.decide(jobs: jobs, capacity: 2, now: start + .seconds(second))
            told += allocations.reduce(0) { $0 + $1.decisions.count }
            for index in jobs.indices {
                jobs[index].allocation = allocations[index].allocation
                jobs[index].consumed += .seconds(allocations[index].allocation.rawValue)
                jobs[index].recentUsage = allocations[index].allocation
            }
        }
        #expect(told <= 7)
    }

    @Test("A raise is reported with its numbers")
    func sentence() throws {
        var controller = QoSController()
        var rival = job("rival", cpuTime(200, within: 101), cpus: 1)
        var late = job("late", cpuTime(120, within: 400), cpus: 2)
        for second in 0..<3 {
            let allocations = controller.decide(jobs: [rival, late], capacity: 2, now: start + .seconds(second))
            rival.allocation = allocations[0].allocation
            late.allocation = allocations[1].allocation
        }
        let after = controller.decide(jobs: [late], capacity: 2, now: start + .seconds(3))
        let decision = try #require(after[0].decisions.first)
        #expect(decision.kind == .resized)
        #expect(
            decision.sentence.hasPrefix(
                "Raised from 1.00 to 2.00 vCPUs: 2 min of CPU time is still to do in 6 min 37 s"
            )
        )
        #expect(decision.numbers.contains { $0.name == "remainingCPUSeconds" && $0.value == 120 })
    }

    @Test("An infeasible deadline is reported once after a delay, and so is its recovery")
    func atRisk() throws {
        var controller = QoSController()
        var view = job("slow", cpuTime(300, within: 100), cpus: 1)
        var kinds: [Decision.Kind] = []
        for second in 0..<20 {
            view.recentUsage = view.allocation
            let one = try #require(controller.decide(jobs: [view], capacity: 2, now: start + .seconds(second)).first)
            view.allocation = one.allocation
            kinds += one.decisions.map(\.kind)
            if second == 19 { #expect(one.condition == .atRisk) }
        }
        #expect(kinds == [.resized, .deadlineAtRisk])
        // Its user lets it run wider.
        view.parallelism = 4
        kinds = []
        for second in 20..<60 {
            view.recentUsage = view.allocation
            let one = try #require(controller.decide(jobs: [view], capacity: 8, now: start + .seconds(second)).first)
            view.allocation = one.allocation
            view.consumed += .seconds(one.allocation.rawValue)
            kinds += one.decisions.map(\.kind).filter { $0 != .resized && $0 != .warned }
        }
        #expect(kinds == [.deadlineSafe])
    }

    @Test("A miss is computed from the times that its message gives, not from a slower pace")
    func missAddsUp() throws {
        var controller = QoSController()
        var view = job("slow", cpuTime(300, within: 100), cpus: 1)
        var decisions: [Decision] = []
        for second in 0..<20 {
            view.recentUsage = 0.2
            view.cpuPressure = 0
            let one = try #require(controller.decide(jobs: [view], capacity: 2, now: start + .seconds(second)).first)
            view.allocation = one.allocation
            decisions += one.decisions
        }
        let risk = try #require(decisions.first { $0.kind == .deadlineAtRisk })
        func number(_ name: String) throws -> Double { try #require(risk.numbers.first { $0.name == name }).value }
        let late = try number("lateSeconds")
        let left = try number("deadlineSeconds")
        let overrun = Overrun(neededSeconds: left + late, secondsLeft: left)
        #expect(risk.sentence.hasPrefix("It will miss its deadline\(overrun.delayText("at least")): even on the "))
        #expect(risk.sentence.contains(overrun.comparisonText))
    }

    @Test("Freezing a late job does not make it on time", arguments: [nil, 0.5 as VCPUCount])
    func stillLate(pinned: VCPUCount?) throws {
        var controller = QoSController()
        // It mostly waits for something else than CPU.
        var view = job("idle", cpuTime(50, within: 200), cpus: 1)
        view.pinnedAllocation = pinned
        var kinds: [Decision.Kind] = []
        for second in 0..<180 {
            view.isRunning = second < 90
            view.recentUsage = view.isRunning ? 0.05 : nil
            view.cpuPressure = 0
            let one = try #require(controller.decide(jobs: [view], capacity: 2, now: start + .seconds(second)).first)
            view.allocation = one.allocation
            kinds += one.decisions.map(\.kind)
        }
        #expect(kinds.contains(.deadlineAtRisk) && !kinds.contains(.deadlineSafe))
    }

    @Test("A job that mostly waits is called late in time, and is kept", arguments: [30.0, 60, 600])
    func waitingIsToldInTime(frame: Double) throws {
        var controller = QoSController()
        var view = job("waits", cpuTime(frame / 3, within: frame), cpus: 1)
        var told: (second: Int, isGivenUp: Bool)?
        for second in 0..<Int(frame) where told == nil {
            let one = try #require(controller.decide(jobs: [view], capacity: 2, now: start + .seconds(second)).first)
            view.allocation = one.allocation
            view.recentUsage = 0.05
            view.cpuPressure = 0
            view.consumed += .seconds(0.05)
            if one.decisions.contains(where: { $0.kind == .deadlineAtRisk }) {
                told = (second, controller.jobStates[view.id]?.isDeadlineDropped == true)
            }
        }
        let (second, isGivenUp) = try #require(told)
        #expect(second <= Int(frame * 0.55) && !isGivenUp)
    }

    @Test("A job that reads its input first is on time again as soon as it computes")
    func readingFirst() throws {
        var controller = QoSController()
        var view = job("reads", cpuTime(10, within: 60), cpus: 1)
        var condition: JobCondition?
        for second in 0..<32 {
            let one = try #require(controller.decide(jobs: [view], capacity: 2, now: start + .seconds(second)).first)
            view.allocation = one.allocation
            view.cpuPressure = 0
            view.recentUsage = second < 15 ? 0.02 : one.allocation
            view.consumed += .seconds(view.recentUsage?.rawValue ?? 0)
            condition = one.condition
        }
        #expect(condition != .atRisk)
    }

    @Test("When not all deadlines fit, the lightest is given up and says so")
    func givesUpTheLightest() {
        var controller = QoSController()
        var jobs = [
            job("light", cpuTime(360, within: 100), weight: 1),
            job("heavy", cpuTime(360, within: 100), weight: 2),
        ]
        var sentences: [String] = []
        for second in 0..<15 {
            let allocations = controller.decide(jobs: jobs, capacity: 2, now: start + .seconds(second))
            for index in jobs.indices { jobs[index].allocation = allocations[index].allocation }
            sentences += allocations[0].decisions.filter { $0.kind == .deadlineAtRisk }.map(\.sentence)
            if second == 14 {
                #expect(allocations[1].allocation.rawValue > 1.9)
                #expect(allocations[0].condition == .atRisk)
            }
        }
        #expect(sentences.count == 1)
    }

    @Test("An unadmitted deadline endangers no other")
    func keepsPromisesFirst() {
        var controller = QoSController()
        var jobs = [job("first", cpuTime(60, within: 40)), job("second", cpuTime(70, within: 50))]
        jobs[1].isUnadmitted = true
        for second in 0..<15 {
            let allocations = controller.decide(jobs: jobs, capacity: 2, now: start + .seconds(second))
            for index in jobs.indices {
                jobs[index].allocation = allocations[index].allocation
                jobs[index].consumed += .seconds(allocations[index].allocation.rawValue)
            }
            #expect(allocations[0].allocation.rawValue > 1.5)
        }
        #expect(jobs[0].consumed > .seconds(22))
    }

    @Test("A missed deadline is reported once")
    func missed() {
        var controller = QoSController()
        let view = job("late", cpuTime(100, within: 10))
        var kinds: [Decision.Kind] = []
        for second in 0..<20 {
            let one = controller.decide(jobs: [view], capacity: 2, now: start + .seconds(second))[0]
            kinds += one.decisions.map(\.kind).filter { $0 == .deadlineMissed }
            if second > 10 { #expect(one.condition == .missed) }
        }
        #expect(kinds == [.deadlineMissed])
    }

    @Test("Work beyond what was declared is warned about once, and the job keeps what its deadline may need")
    func overrun() {
        var controller = QoSController()
        var view = job("more", cpuTime(50, within: 80), cpus: 1)
        var warnings = 0
        for second in 0..<70 {
            let allocations = controller.decide(
                jobs: [view, job("rival", cpuTime(10, within: 90), cpus: 2)],
                capacity: 2,
                now: start + .seconds(second)
            )
            view.allocation = allocations[0].allocation
            view.recentUsage = allocations[0].allocation
            view.consumed += .seconds(allocations[0].allocation.rawValue)
            warnings += allocations[0].decisions.count { $0.kind == .warned }
        }
        #expect(view.consumed > .seconds(52))
        #expect(warnings == 1)
    }

    @Test("An unused allocation is reduced, and restored when the job uses it")
    func feedback() {
        var controller = QoSController()
        var idle = job("idle", cpuTime(30, within: 120))
        var rival = job("rival", cpuTime(100, within: 200))
        func step(_ second: Int, usage: Double) {
            idle.recentUsage = VCPUCount(usage)
            idle.cpuPressure = 0
            let allocations = controller.decide(jobs: [idle, rival], capacity: 2, now: start + .seconds(second))
            idle.allocation = allocations[0].allocation
            rival.allocation = allocations[1].allocation
            rival.recentUsage = allocations[1].allocation
        }
        step(0, usage: 0)
        #expect((idle.allocation?.rawValue ?? 0) > 1.5)
        for second in 1..<15 { step(second, usage: 0.3) }
        #expect((idle.allocation?.rawValue ?? 2) < 0.8)
        for second in 15..<22 { step(second, usage: idle.allocation?.rawValue ?? 0) }
        #expect((idle.allocation?.rawValue ?? 0) > 1.5)
    }

    @Test("A job that waits for CPU although it is guaranteed more is given more")
    func starved() {
        func allocation(pressure: Double?) -> Double {
            var controller = QoSController()
            var first = job("first", cpuTime(40, within: 100), cpus: 1)
            var second = job("second", cpuTime(60, within: 99), cpus: 2)
            for time in 0..<12 {
                let allocations = controller.decide(jobs: [first, second], capacity: 2, now: start + .seconds(time))
                first.allocation = allocations[0].allocation
                second.allocation = allocations[1].allocation
                first.recentUsage = VCPUCount(0.6 * allocations[0].allocation.rawValue)
                first.cpuPressure = pressure
                second.recentUsage = VCPUCount(2 - (first.recentUsage?.rawValue ?? 0))
            }
            return first.allocation?.rawValue ?? 0
        }
        #expect(allocation(pressure: 0.9) > 1.3 * allocation(pressure: 0))
    }
    @Test("Programs outside that take a job's CPU put its deadline at risk in time, and are named")
    func outside() throws {
        var controller = QoSController()
        var view = job("solver", cpuTime(100, within: 90))
        var told: [(second: Int, decision: Decision)] = []
        for second in 0..<92 {
            let moment = start + .seconds(second)
            let one = try #require(controller.decide(jobs: [view], capacity: 2, outside: 1.5, now: moment).first)
            view.allocation = one.allocation
            view.recentUsage = 0.5
            view.cpuPressure = 0.9
            view.consumed += .milliseconds(500)
            told += one.decisions.filter { $0.kind == .deadlineAtRisk || $0.kind == .deadlineMissed }.map {
                (second, $0)
            }
        }
        #expect(told.map(\.decision.kind) == [.deadlineAtRisk, .deadlineMissed])
        let risk = try #require(told.first)
        #expect(risk.second <= 10, "long before the deadline")
        #expect(risk.decision.sentence.hasSuffix(" Programs outside Godwit took 15 s of CPU time that it needed."))
        #expect(told.last?.decision.sentence.contains("Programs outside Godwit took 135 s of CPU time") == true)
    }
}
