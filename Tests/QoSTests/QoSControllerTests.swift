import JobModel
import Testing

@testable import QoS

struct QoSControllerTests {
    let start = Timestamp(seconds: 1_000_000)

    func job(
        _ name: String,
        _ objective: JobSpecification.Objective? = nil,
        cpus: Double = 2,
        weight: Double = 1
    ) -> JobView {
        var view = JobView(id: JobID(rawValue: name), objective: objective, submitted: start)
        view.parallelism = VCPUCount(cpus)
        view.weight = weight
        view.started = start
        view.isRunning = true
        return view
    }

    func cpuTime(_ amount: Double, within frame: Double) -> JobSpecification.Objective {
        .cpuTime(amount: .seconds(amount), frame: .seconds(frame))
    }

    @Test("A deadline job goes before best-effort jobs, which keep a minimum")
    func deadlineFirst() {
        var controller = QoSController()
        let jobs = [job("urgent", cpuTime(150, within: 100)), job("greedy")]
        let allocations = controller.decide(jobs: jobs, capacity: 2, now: start)
        #expect(allocations[0].allocation.rawValue > 1.9)
        #expect(allocations[1].allocation.rawValue >= 0.01)
        #expect(allocations[1].condition == nil)
    }

    @Test(
        "A service gets its guarantee before other jobs, but only what an admitted deadline leaves",
        arguments: [(0.0, 1.5...2), (20, 1.5...2), (100, 0.3...0.55)] as [(Double, ClosedRange<Double>)]
    )
    func serviceGuarantee(work: Double, expected: ClosedRange<Double>) {
        var controller = QoSController()
        var service = job("service")
        service.guarantee = 1.5
        var due = job("due", cpuTime(max(1, work), within: 100), cpus: 1.5)
        due.isRunning = work > 0
        let allocations = controller.decide(jobs: [service, due, job("greedy", weight: 100)], capacity: 2, now: start)
        #expect(expected.contains(allocations[0].allocation.rawValue + 1e-9), "\(allocations)")
        #expect(allocations[0].decisions.first?.sentence.contains("its service is guaranteed 1.50 vCPUs") == true)
    }

    @Test("A predicted end leaves a service its guarantee")
    func predictionBesideService() throws {
        var controller = QoSController()
        var service = job("service")
        service.guarantee = 1.5
        let due = job("due", cpuTime(100, within: 1000))
        let allocations = controller.decide(jobs: [service, due], capacity: 2, now: start)
        let end = try #require(allocations[1].predictedEnd)
        #expect((180...250).contains((end - start).inSeconds))
    }

    @Test("An instance gets all that it can use while it starts")
    func startingInstance() {
        var controller = QoSController()
        var service = job("service", cpus: 1.5)
        service.guarantee = 0.1
        service.isStarting = true
        let allocations = controller.decide(jobs: [service, job("greedy", weight: 100)], capacity: 2, now: start)
        #expect(allocations[0].allocation.rawValue > 1.49)
    }

    @Test("A new deadline is not admitted into a service's guarantee")
    func admissionBesideService() {
        var service = job("service")
        let new = job("new", cpuTime(100, within: 100))
        #expect(QoSController().admit(new, among: [service], capacity: 2, now: start).verdict == .feasible)
        service.guarantee = 1.5
        #expect(QoSController().admit(new, among: [service], capacity: 2, now: start).verdict == .infeasible)
    }

    @Test("Shares of the published rule leave an admitted deadline what it needs", arguments: [false, true])
    func paperBesideADeadline(isUnadmitted: Bool) {
        var controller = QoSController()
        var due = job("due", cpuTime(150, within: 100))
        due.isUnadmitted = isUnadmitted
        let others = (1...4).map {
            var paper = job("paper-\($0)", cpuTime(1, within: 1000))
            paper.policy = .paper
            return paper
        }
        let allocations = controller.decide(jobs: [due] + others, capacity: 2, now: start).map(\.allocation.rawValue)
        #expect(isUnadmitted ? allocations[1] == 1 : allocations[0] >= 1.5 && allocations.reduce(0, +) < 2.01)
    }

    @Test("Spare CPU goes to the earliest deadline")
    func earliestDeadlineFirst() {
        var controller = QoSController()
        let jobs = [job("late", cpuTime(50, within: 400)), job("soon", cpuTime(50, within: 200))]
        let allocations = controller.decide(jobs: jobs, capacity: 2, now: start)
        #expect(allocations[1].allocation.rawValue > 1.9)
    }

    @Test("A narrow job with no time to lose gets its width although others are due earlier")
    func laxity() {
        var controller = QoSController()
        let jobs = [
            job("soon", cpuTime(10, within: 100), cpus: 2),
            job("narrow", cpuTime(100, within: 152), cpus: 1),
        ]
        let allocations = controller.decide(jobs: jobs, capacity: 2, now: start)
        #expect(allocations[1].allocation.rawValue > 0.9)
    }

    @Test("A deadline job that is far ahead shares with best-effort jobs; one that is not does not")
    func sharesFromFarAhead() {
        var controller = QoSController()
        let far = controller.decide(
            jobs: [job("far", cpuTime(10, within: 10_000)), job("greedy")],
            capacity: 2,
            now: start
        )
        #expect(far[1].allocation.rawValue > 0.9)
        let near = controller.decide(
            jobs: [job("near", cpuTime(100, within: 200)), job("greedy")],
            capacity: 2,
            now: start
        )
        #expect(near[1].allocation.rawValue < 0.05)
    }

    @Test("Best-effort jobs divide by weight")
    func weights() {
        var controller = QoSController()
        let allocations = controller.decide(
            jobs: [job("one"), job("three", weight: 3)],
            capacity: 2,
            now: start
        )
        #expect(abs(allocations[0].allocation.rawValue - 0.5) < 0.02)
        #expect(abs(allocations[1].allocation.rawValue - 1.5) < 0.02)
    }

    @Test("A pinned allocation is carried out, and the others divide the rest")
    func pinned() {
        var controller = QoSController()
        var pinned = job("pinned", cpuTime(100, within: 100))
        pinned.pinnedAllocation = 0.5
        let allocations = controller.decide(jobs: [pinned, job("other")], capacity: 2, now: start)
        #expect(allocations[0].allocation == 0.5)
        #expect(abs(allocations[1].allocation.rawValue - 1.5) < 1e-9)
    }

    @Test("A quota bounds what a job is given")
    func quota() {
        var controller = QoSController()
        var limited = job("limited", cpuTime(1000, within: 100))
        limited.cpuLimit = 0.75
        let allocations = controller.decide(jobs: [limited, job("other")], capacity: 2, now: start)
        #expect(allocations[0].allocation.rawValue <= 0.75)
        #expect(abs(allocations[0].allocation.rawValue + allocations[1].allocation.rawValue - 2) < 1e-9)
    }

    @Test("Frozen jobs keep what they had and count as work to come")
    func notRunning() {
        var controller = QoSController()
        var frozen = job("frozen", cpuTime(100, within: 200))
        frozen.isRunning = false
        frozen.allocation = 1.2
        let allocations = controller.decide(jobs: [frozen, job("other")], capacity: 2, now: start)
        #expect(allocations[0].allocation == 1.2)
        #expect(allocations[1].allocation == 2)
        #expect(allocations[0].decisions.isEmpty)
    }

    @Test(
        "Random jobs: allocations add up to the capacity whenever jobs could use it, within limits",
        arguments: 0..<200
    )
    func addsUp(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        let capacity = [1.0, 2, 4, 8][Int(generator.next() % 4)]
        var controller = QoSController()
        var jobs = (0..<(1 + Int(generator.next() % 12))).map { number in
            var view = job(
                "job-\(number)",
                cpus: [0.5, 1, 2, 8][Int(generator.next() % 4)],
                weight: 0.1 + 5 * generator.unit()
            )
            switch generator.next() % 3 {
            case 0: view.objective = cpuTime(1 + 500 * generator.unit(), within: 10 + 500 * generator.unit())
            case 1:
                view.objective = .iterations(
                    count: 1 + Int(generator.next() % 9),
                    expected: .seconds(1 + 90 * generator.unit()),
                    startOverhead: .seconds(20 * generator.unit()),
                    deadline: .seconds(10 + 900 * generator.unit())
                )
            default: break
            }
            if generator.unit() < 0.2 { view.cpuLimit = VCPUCount(0.1 + generator.unit()) }
            return view
        }
        for second in stride(from: 0, to: 120, by: 1) {
            let allocations = controller.decide(
                jobs: jobs,
                capacity: VCPUCount(capacity),
                now: start + .seconds(second)
            )
            let sum = allocations.reduce(0) { $0 + $1.allocation.rawValue }
            let usable = jobs.reduce(0) { $0 + $1.maximumVCPUs(capacity: capacity) }
            #expect(abs(sum - min(capacity, usable)) < 0.02 * Double(jobs.count), "second \(second)")
            #expect(sum <= capacity + 1e-6)
            for (view, one) in zip(jobs, allocations) {
                #expect(one.allocation.rawValue <= view.maximumVCPUs(capacity: capacity) + 0.01)
                #expect(one.allocation > .zero)
                for decision in one.decisions { #expect(decision.sentence.hasSuffix(".")) }
            }
            for index in jobs.indices {
                jobs[index].allocation = allocations[index].allocation
                let usage = allocations[index].allocation.rawValue * generator.unit()
                jobs[index].recentUsage = VCPUCount(usage)
                jobs[index].consumed += .seconds(usage)
                if generator.unit() < 0.5 { jobs[index].cpuPressure = generator.unit() }
            }
        }
    }

    @Test("The same calls give the same answers, and a controller that was stored goes on alike")
    func deterministic() {
        func run() -> [JobAllocation] {
            var controller = QoSController()
            var jobs = [job("a", cpuTime(100, within: 90)), job("b", cpuTime(90, within: 120), cpus: 1), job("c")]
            var all: [JobAllocation] = []
            for second in 0..<60 {
                let some = controller.decide(jobs: jobs, capacity: 2, now: start + .seconds(second))
                for index in jobs.indices {
                    jobs[index].allocation = some[index].allocation
                    jobs[index].consumed += .seconds(some[index].allocation.rawValue)
                    jobs[index].recentUsage = some[index].allocation
                }
                all += some
            }
            return all
        }
        #expect(run() == run())
    }

    /// What a controller has learned of a job in 300 seconds in which it used so much.
    private func learned(_ view: JobView, usage: (JobAllocation) -> VCPUCount) -> VCPUCount? {
        var controller = QoSController()
        var view = view
        for second in 0..<300 {
            let one = controller.decide(jobs: [view], capacity: 2, now: start + .seconds(second))[0]
            view.allocation = one.allocation
            view.recentUsage = usage(one)
        }
        return controller.measuredParallelism(of: view.id)
    }

    @Test("What a job can use is known to the next controller at once")
    func widthGoesAlong() throws {
        var view = job("waits", cpuTime(600, within: 1000))
        let known = try #require(learned(view) { _ in 0.2 })
        #expect(known < 0.3)
        func slack(_ width: VCPUCount?) throws -> Duration {
            var next = QoSController()
            view.width = width
            return try #require(next.decide(jobs: [view], capacity: 2, now: start + .seconds(300))[0].slack)
        }
        #expect(try slack(nil) > .zero)
        #expect(try slack(known) < .zero)
    }

    @Test("A small node's capacity is not learned as the job's parallelism")
    func widthIsNotThatOfTheNode() {
        #expect(learned(job("wide", cpuTime(6000, within: 1000), cpus: 8)) { $0.allocation } == nil)
    }

    @Test("Raising a job's limit resets its learned parallelism")
    func widthRecovers() {
        var controller = QoSController()
        var view = job("held back", cpuTime(600, within: 1000))
        view.width = 0.1
        for second in 0..<3 {
            let one = controller.decide(jobs: [view], capacity: 2, now: start + .seconds(second))[0]
            (view.allocation, view.recentUsage) = (one.allocation, one.allocation)
        }
        #expect(controller.jobStates[view.id]?.width == 2)
    }
}
