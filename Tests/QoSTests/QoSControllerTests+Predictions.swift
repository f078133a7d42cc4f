import JobModel
import Testing

@testable import QoS

/// Predictions from measured speed, reported progress and estimates.
extension QoSControllerTests {
    /// Runs a job that wants `usage` vCPUs beside greedy `others`, and returns each second's decision for it.
    private func follow(
        _ view: JobView,
        beside others: [JobView] = [],
        seconds: Int,
        usage: (Int) -> Double,
        fraction: (Int) -> Double? = { _ in nil }
    ) -> [JobAllocation] {
        var controller = QoSController()
        var jobs = [view] + others
        return (0..<seconds).map { second in
            let decided = controller.decide(jobs: jobs, capacity: 2, now: start + .seconds(second))
            for index in jobs.indices {
                let used = min(decided[index].allocation.rawValue, index == 0 ? usage(second) : 2)
                jobs[index].allocation = decided[index].allocation
                jobs[index].recentUsage = VCPUCount(used)
                jobs[index].consumed += .seconds(used)
            }
            let spent = Duration.seconds(second + 1)
            jobs[0].runTime = spent
            if let done = fraction(second + 1) {
                let point = ReportedProgress.Point(fraction: done, cpuTime: jobs[0].consumed, runTime: spent)
                jobs[0].progress = jobs[0].progress?.adding(point) ?? ReportedProgress(point)
            }
            return decided[0]
        }
    }

    private func sentences(_ kind: Decision.Kind, in run: [JobAllocation]) -> [String] {
        run.flatMap(\.decisions).filter { $0.kind == kind }.map(\.sentence)
    }

    private func estimated(cpuSeconds: Double, runTime: Double, within frame: Double) -> JobView {
        func range(_ seconds: Double) -> WorkEstimate.Range {
            .init(low: .seconds(0.9 * seconds), expected: .seconds(seconds), high: .seconds(1.3 * seconds))
        }
        var view = job("estimated", cpuTime(cpuSeconds, within: frame))
        view.estimate = WorkEstimate(source: .history, runs: 2, cpuTime: range(cpuSeconds), runTime: range(runTime))
        return view
    }

    @Test("A job that uses a sixth of the little CPU that it needs is at risk early")
    func barelyComputing() {
        let run = follow(job("waits", cpuTime(10, within: 3000), cpus: 1), seconds: 400, usage: { _ in 0.0006 })
        #expect(run.last?.condition == .atRisk)
        #expect(sentences(.deadlineAtRisk, in: run).first?.hasSuffix("it waits, for example for I/O.") == true)
    }

    @Test("A job with one thread is told so once, and its second vCPU goes to others")
    func oneThread() {
        let run = follow(job("serial", cpuTime(150, within: 100)), beside: [job("b")], seconds: 45, usage: { _ in 1 })
        #expect(run[30].condition == .atRisk)
        #expect(sentences(.warned, in: run).count { $0.contains("one thread") } == 1)
        #expect(run[44].allocation < 1.35)
    }

    @Test("Waiting behind an earlier deadline is not taken for waiting for I/O")
    func heldBack() {
        let urgent = job("urgent", cpuTime(190, within: 100))
        let run = follow(job("later", cpuTime(100, within: 300)), beside: [urgent], seconds: 90, usage: { _ in 2 })
        #expect(sentences(.warned, in: run).isEmpty)
        #expect(run.last?.condition == .overprogress)
    }

    @Test("A job that does not even use the smallest allocation is measured all the same")
    func waitsWhileHeldBack() {
        let urgent = job("urgent", cpuTime(190, within: 100))
        let run = follow(job("waits", cpuTime(1, within: 300)), beside: [urgent], seconds: 90, usage: { _ in 0.001 })
        #expect(run[10].allocation < 0.04)
        #expect(run.last?.condition == .atRisk)
    }

    @Test("A stalled job is not ahead, whether it sleeps or spins", arguments: [false, true])
    func stalled(spins: Bool) {
        let run = follow(
            job("hangs", cpuTime(30, within: 300), cpus: 1),
            seconds: 150,
            usage: { $0 < 20 || spins ? 1 : 0 },
            fraction: { spins ? Double(min($0, 20)) / 30 : nil }
        )
        #expect(run[19].condition == .overprogress)
        #expect(run[40...].allSatisfy { $0.condition != .overprogress })
        #expect(sentences(.deadlineAtRisk, in: run).first?.contains("no progress for") == true)
    }

    @Test("Progress predicts the end of a waiting job, whatever it declares", arguments: [1.0, 90], [80.0, 130])
    func progressDecides(declared: Double, needed: Double) throws {
        let view = job("prints", cpuTime(declared, within: 100), cpus: 1)
        let run = follow(view, seconds: 70, usage: { _ in 0.001 }, fraction: { Double($0) / needed })
        let end = try #require(run[20].predictedEnd)
        #expect(abs((end - start).inSeconds - needed) < 2)
        #expect(run[20...].allSatisfy { ($0.condition == .atRisk) == (needed > 100) })
    }

    @Test("Reported progress takes no CPU from another admitted deadline")
    func progressIsNoClaim() {
        let view = job("claims", cpuTime(5, within: 100), weight: 100)
        let other = job("other", cpuTime(120, within: 101))
        let run = follow(view, beside: [other], seconds: 60, usage: { _ in 2 }, fraction: { Double($0) / 95 })
        #expect(run.allSatisfy { $0.allocation < 0.3 })
    }

    @Test("A job that only waits is predicted from its declared or usual run time", arguments: [false, true])
    func knownRunTime(isDeclared: Bool) throws {
        var view = estimated(cpuSeconds: 0.01, runTime: 60, within: 100)
        if isDeclared {
            view = job("declared", cpuTime(120, within: 100))
            view.declaredRunTime = .seconds(60)
            view.pinnedAllocation = 2
        }
        let run = follow(view, seconds: 99, usage: { _ in 0 })
        let end = try #require(run[30].predictedEnd)
        #expect(abs((end - start).inSeconds - 60) < 1)
        #expect(run[..<60].allSatisfy { $0.condition == .overprogress })
        if isDeclared { #expect(run[65].condition == .underprogress) }
        #expect(run.last?.condition == .atRisk)
    }

    @Test("A job without an estimate is told once that it waits")
    func waitingWithoutEstimate() {
        var view = job("bare", nil)
        view.unestimatedFrame = .seconds(60)
        let warnings = sentences(.warned, in: follow(view, seconds: 30, usage: { _ in 0 }))
        #expect(warnings.count == 1)
        #expect(warnings.first?.contains("it waits") == true)
    }

    @Test("Admission counts only the threads that earlier runs kept busy")
    func admissionKnowsThreads() {
        var view = estimated(cpuSeconds: 150, runTime: 150, within: 100)
        #expect(QoSController().admit(view, among: [], capacity: 2, now: start).verdict == .feasible)
        view.estimate?.parallelism = 1
        #expect(QoSController().admit(view, among: [], capacity: 2, now: start).verdict == .infeasible)
    }

    @Test(
        "A deadline without an estimate gets its fair share, unless an admitted deadline needs it",
        arguments: [(nil, 1), (50, 1), (190, 0)] as [(Double?, Double)]
    )
    func unestimated(otherWork: Double?, expected: Double) {
        var view = job("new")
        view.unestimatedFrame = .seconds(5)
        let other = job("other", otherWork.map { cpuTime($0, within: 100) })
        let run = follow(view, beside: [other], seconds: 10, usage: { _ in 2 })
        #expect(abs(run[1].allocation.rawValue - expected) < 0.1)
        #expect(run[1].condition == nil)
        #expect(sentences(.deadlineMissed, in: run).count == 1)
    }

    @Test("A deadline that was moved can be missed again")
    func movedDeadline() {
        var controller = QoSController()
        let run = (0..<30).map { second in
            let view = job("late", cpuTime(100, within: second < 15 ? 10 : 20))
            return controller.decide(jobs: [view], capacity: 2, now: start + .seconds(second))[0]
        }
        #expect(sentences(.deadlineMissed, in: run).count == 2)
    }

    @Test("A job that is expected to wait takes no CPU that an earlier deadline needs")
    func waitingIsNoClaim() {
        var waiting = estimated(cpuSeconds: 90, runTime: 1000, within: 200)
        waiting.weight = 100
        let urgent = estimated(cpuSeconds: 180, runTime: 90, within: 100)
        waiting.id = JobID(rawValue: "waiting")
        var controller = QoSController()
        #expect(controller.admit(urgent, among: [waiting], capacity: 2, now: start).verdict == .feasible)
        let decided = controller.decide(jobs: [waiting, urgent], capacity: 2, now: start)
        #expect(decided[1].allocation > 1.85)
    }
}
