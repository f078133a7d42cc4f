import ClusterState
import JobFile
import JobModel
import Placement
import QoS
import Testing
import YAML

/// No job that the parser accepts may trap in a policy, since it would end one agent after the other.
struct ExtremeJobTests {
    /// The ends of each key's range, and an ordinary value; `<a|b>` stands for either.
    private static let keys = [
        ["resources: {cpus: <0.01|1|4|4096><|, cpuLimit: 0.01><||, memory: 1MiB|, memory: 1048576TiB><|||, gpus: 64>}"],
        [
            "", "objective: {cpuTime: <1ms|1h|900d|36500d>, deadline: <1s|30d|3650d>}",
            "objective: {iterations: <1|1000000>, iterationTime: <1ms|3h|365d>, startOverhead: <0s|1d>, "
                + "deadline: <1s|3650d>}",
            "nodes: <2|64>\nobjective: {runTime: <1s|365d>, deadline: <1s|3650d>}",
        ],
        ["", "", "array: <2|20>"], ["", "timeLimit: <1s|3650d>"], ["", "weight: <0.01|100>"],
        ["", "policy: paper\nmaxOverprogress: <0|10>"], ["", "priority: <-1000|1000>"],
        ["", "retries: {limit: 100, backoff: 1d, maximumBackoff: 1d}"], ["", "checkpoint: {interval: <1s|365d>}"],
    ]

    private static func parse(_ keys: String) throws -> JobSpecification {
        let document = try YAMLDocument.read(Array("name: a\nimage: /i\n\(keys)\n".utf8))
        return try JobSpecificationParser.parse(document, folder: "/", now: Bench.start)
    }

    private static func jobs(_ count: Int, _ random: inout SeededGenerator) throws -> [JobSpecification] {
        var jobs: [JobSpecification] = []
        for _ in 0..<100 * count where jobs.count < count {
            let pattern = keys.compactMap { $0.randomElement(using: &random) }.joined(separator: "\n")
            let parts = pattern.split(omittingEmptySubsequences: false) { $0 == "<" || $0 == ">" }
            let chosen = parts.compactMap {
                $0.split(separator: "|", omittingEmptySubsequences: false).randomElement(using: &random)
            }
            guard var job = try? parse(chosen.joined()) else { continue }
            job.name = "job-\(jobs.count)"
            jobs.append(job)
        }
        try #require(jobs.count == count)
        return jobs
    }

    @Test func aThrottledJobThatWouldEndInCenturiesRunsOn() throws {
        let job = try Self.parse("resources: {cpus: 64}\nobjective: {cpuTime: 900d, deadline: 30d}")
        var view = JobView(id: Bench.id(1), specification: job, submitted: Bench.start)
        view.isRunning = true
        view.pinnedAllocation = 0.01
        var controller = QoSController()
        _ = controller.decide(jobs: [view], capacity: 128, now: Bench.start)
        let result = controller.decide(jobs: [view], capacity: 128, now: Bench.at(60))[0]
        #expect(result.allocation == 0.01 && result.condition == .atRisk)
        #expect(result.predictedEnd == Timestamp(rawValue: .max))
    }

    @Test func centuriesOfWorkAreInfeasible() throws {
        let job = try Self.parse("objective: {iterations: 1000000, iterationTime: 3h, deadline: 30d}")
        let view = JobView(id: Bench.id(1), specification: job, submitted: Bench.start)
        #expect(QoSController().admit(view, among: [], capacity: 4, now: Bench.start).verdict == .infeasible)
    }

    @Test(arguments: 0..<40 as Range<UInt64>) func aNodeAllocatesAndPredicts(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var controller = QoSController()
        let capacity = VCPUCount([0.01, 4, 4096].randomElement(using: &random) ?? 1)
        var views: [JobView] = []
        for job in try Self.jobs(5, &random) {
            var view = JobView(id: Bench.id(views.count), specification: job, submitted: Bench.start)
            let admission = controller.admit(view, among: views, capacity: capacity, now: Bench.start)
            #expect(admission.predictedEnd ?? Bench.start >= Bench.start)
            view.isRunning = true
            view.started = Bench.start
            if Bool.random(using: &random) { view.pinnedAllocation = 0.01 }
            views.append(view)
        }
        for seconds in [0, 0.5, 60, 86400, 4e8] {
            let now = Bench.at(seconds)
            for (index, result) in controller.decide(jobs: views, capacity: capacity, now: now).enumerated() {
                #expect(result.allocation.rawValue.isFinite && result.predictedEnd ?? now >= now)
                // The log stores them as JSON, which has no infinity.
                #expect(result.decisions.allSatisfy { $0.numbers.allSatisfy { $0.value.isFinite } })
                views[index].allocation = result.allocation
                views[index].recentUsage = Bool.random(using: &random) ? 0.002 : result.allocation
                views[index].consumed = .seconds(seconds * 0.002)
            }
        }
    }

    @Test(arguments: 0..<20 as Range<UInt64>) func theLeaderAdmitsPlacesAndScales(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var cloud = Cloud(vcpus: [0.01, 4, 4096].randomElement(using: &random))
        cloud.set { $0.price = 36 }
        var rescue = RescuePlan()
        for job in try Self.jobs(5, &random) {
            var scheduler = Scheduler()
            scheduler.sync(to: cloud.state, now: cloud.time)
            #expect(scheduler.dryRun(of: job, by: Bench.user, limit: 8).end ?? cloud.time >= cloud.time)
            // The agents of a `Cloud` do not run gangs.
            guard job.gang == nil else { continue }
            cloud.submit { $0 = job }
            cloud.run(20)
            _ = rescue.steps(cloud.state, now: cloud.time)
        }
        try cloud.elect()
    }
}
