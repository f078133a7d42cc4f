import JobModel
import ClusterSim
import Elasticity
import Foundation
import Testing

struct LeaderReplayTests {
    private static let classes = "class,cpus,minimum,maximum,boot,price\nown,4,1,1,0s,\ncloud,4,0,2,60s,36"

    private func replay(
        _ jobs: String...,
        on classes: String = classes,
        policy: ScalingPolicy = .godwit
    ) throws -> (report: ReplayReport, story: String) {
        let trace = try JobTrace(
            text: (["job,submit_s,cpus,run_s,deadline_s,memory_mb"] + jobs).joined(separator: "\n"),
            seed: 1
        )
        var story = ""
        let report = try trace.replay(on: ClassTable(text: classes).classes(), policy: policy)({
            story += "\n\($0) \($1)"
        })
        return (report, story)
    }

    /// Held vCPUs would make the second wait for the first, and shared ones alone would take it 200 s.
    @Test func aDeadlineGetsTheVCPUsOfAJobWithoutOne() throws {
        let jobs = ("long,0,4,1000,,", "due,10,4,100,150,")
        let one = "class,cpus,minimum,maximum,boot\nown,4,1,1,0s"
        let (report, story) = try replay(jobs.0, jobs.1, on: one)
        #expect(report.deadlinesMet == 1 && report.longestWait == 0 && abs(report.end - 1100) < 1, "\(story)")
        #expect(try replay(jobs.0, jobs.1, on: one, policy: .reactive).report.deadlinesMet == 0)
    }

    @Test(arguments: [(5000, 0), (700, 1)])
    func aMachineComesOnlyForADeadlineThatNeedsIt(frame: Int, starts: Int) throws {
        let (report, story) = try replay("first,0,4,500,\(frame),", "second,1,4,500,\(frame),")
        #expect(
            report.deadlinesMet == 2 && report.classes[1].starts == starts && report.classes[1].left == 0,
            "\(story)"
        )
        #expect(story.contains("second: On time with one more `cloud`") == (starts == 1), "\(story)")
    }

    @Test(arguments: [10, 20, 35, 50]) func manyMachinesAtOnceTakeAsLongAsOne(count: Int) throws {
        let jobs = (0..<count).map { JobTrace.Job(name: "j\($0)", submitted: 0, cpus: 4, runSeconds: 1000) }
        let classes = try ClassTable(text: "class,cpus,minimum,maximum,boot\ncloud,4,0,50,300s").classes()
        let report = try LeaderReplay(JobTrace(jobs: jobs), classes: classes).run()
        #expect(report.classes[0].starts == count && report.done == count)
        #expect((300...305).contains(report.longestWait))
    }

    @Test func aDeadlineThatIsOutOfReachIsCountedAndRuns() throws {
        let (report, story) = try replay("late,0,4,500,100,")
        #expect(report.deadlinesRefused == 1 && report.deadlinesMet == 0 && report.done == 1, "\(story)")
    }

    /// Both deadlines have to share a node for as long as the first job has all memory of the other.
    @Test func aJobMovesForItsDeadline() throws {
        let (report, story) = try replay(
            "wide,0,4,100,,1024",
            "first,1,4,1000,1500,100",
            "second,2,4,1000,1500,100",
            on: "class,cpus,memory,minimum,maximum,boot\nown,4,1GiB,2,2,0s"
        )
        #expect(report.moves == 1 && report.deadlinesRefused == 1 && report.deadlinesMet == 2, "\(story)")
    }

    @Test(arguments: [
        ("0", "own,4,1,2000,10s", "--maximum 0 to 1000"), ("8e9", "own,4,1,1,10s", "century"),
        ("0", "own,4,1,1,10s\nOwn,4,0,0,10s", "differ only in case"),
    ])
    func anInvalidClusterFallsBackToTheSimpleReplayWithANote(submitted: String, lines: String, words: String) throws {
        let jobs = ("first,0,4,1,,", "due,\(submitted),4,100,150,")
        let (report, _) = try replay(jobs.0, jobs.1, on: "class,cpus,minimum,maximum,boot\n" + lines)
        #expect(report.deadlinesMet == 1 && report.notes.contains { $0.contains(words) }, "\(report.notes)")
    }

    /// The quick replay leaves out the state and placement; that must not change its answer.
    @Test(arguments: [0, 1]) func withoutDeadlinesBothReplaysAgree(number: Int) throws {
        let folder = URL(filePath: #filePath).appending(path: "../../../integration/fixtures/traces").standardized
        func text(_ end: String) throws -> String {
            try String(contentsOf: folder.appending(path: PublishedRun.all[number].name + end), encoding: .utf8)
        }
        let trace = try JobTrace(text: text(".csv"), seed: 1)
        let classes = try ClassTable(text: text(".classes.csv")).classes()
        let reports = [
            try ElasticReplay(trace, classes: classes).run(), try LeaderReplay(trace, classes: classes).run(),
        ]
        let figures = reports.map { [Double($0.done), $0.end, $0.paidSeconds, 100 + $0.meanWait] }
        #expect(zip(figures[0], figures[1]).allSatisfy { abs($0 - $1) <= 0.03 * $0 }, "\(figures)")
    }

    @Test(arguments: UInt64(1)...6) func withFailingProvidersAllJobsEndAndNoMachineIsLeft(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let table = """
            class,cpus,maximum,minimum,boot,spread,wake,shutdown,price,quota,failures,lifetime
            a,4,3,0,60,15,,20,1,2,0.3,40m
            b,8,3,\(seed % 2),200,15,20,0,3,,0.1,2h
            """
        let jobs = (0..<20).map { number in
            var job = JobTrace.Job(name: "j[\(number)]", submitted: Double(number / 5 * 500), cpus: 2, runSeconds: 0)
            job.runSeconds = 1 + 400 * random.unit()
            if number % 3 > 0 { job.deadline = job.runSeconds * (0.9 + 3 * random.unit()) }
            return job
        }
        let report = try JobTrace(jobs: jobs).replay(on: ClassTable(text: table).classes(), seed: seed)(nil)
        #expect(report.done == jobs.count && report.notes.isEmpty && report.classes.map(\.left) == [0, Int(seed % 2)])
        #expect(report.classes.allSatisfy { $0.busySeconds <= $0.paidSeconds + 1e-6 }, "\(report.classes)")
    }
}
