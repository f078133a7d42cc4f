import JobModel
import ClusterSim
import Elasticity
import Foundation
import Testing

struct ElasticReplayTests {
    private func replay(
        _ trace: String,
        on classes: String,
        policy: ScalingPolicy = .godwit
    ) throws -> ReplayReport {
        let jobs = try JobTrace(text: trace, seed: 1)
        let table = try ClassTable(text: classes)
        return try ElasticReplay(jobs, classes: table.classes(), policy: policy).run()
    }

    private func published(_ number: Int) throws -> (reports: [ReplayReport], bound: Double?) {
        let run = PublishedRun.all[number]
        let folder = URL(filePath: #filePath).appending(path: "../../../integration/fixtures/traces").standardized
        func text(_ end: String) throws -> String {
            try String(contentsOf: folder.appending(path: run.name + end), encoding: .utf8)
        }
        let trace = try JobTrace(text: text(".csv"), seed: 1)
        let table = try ClassTable(text: text(".classes.csv"))
        return (try run.replay(trace, table).map(\.1), PublishedRun.earliestEnd(of: trace, on: try table.classes()))
    }

    @Test func aSmallRunMatchesAManualCalculation() throws {
        let trace = "job,submit_s,run_s,deadline_s\na,10,1000,1100\nb,10,200,250\nc,250,100,"
        let classes = "class,cpus,maximum,boot,shutdown,price\nm,1,3,100,20,3600"
        let report = try replay(trace, on: classes)
        // Two machines at 110 s; c waits until b ends at 310 s. They go 100 s after 410 s and 1110 s, in 20 s.
        #expect((report.done, report.end, report.longestQueue) == (3, 1110, 2))
        #expect((report.longestWait, report.deadlinesMet, report.deadlines) == (100, 1, 2))
        #expect(abs(report.cost - (520 + 1220)) < 1e-6 && report.classes[0].busySeconds == 1300)
        #expect(try replay(trace, on: classes, policy: .reactive).classes[0].starts == 3)
        #expect(try replay(trace, on: classes, policy: .fixed).longestWait == 0)
    }

    @Test func tenShortCallsStartNoMachine() throws {
        let reports = try published(3).reports
        #expect(reports.map { $0.classes[0].starts } == [1, 0] && reports[1].done == 10 && reports[1].end <= 141)
    }

    @Test func scheduledJobsDoNotWait() throws {
        let report = try replay(
            "submit_s,run_s,scheduled\n900,60,yes\n4000,60,yes",
            on: "class,cpus,maximum,boot\nm,1,3,5m"
        )
        #expect(report.longestWait == 0 && report.classes[0].starts == 2)
    }

    @Test func jobsWithoutAMachineAreReported() throws {
        let trace = "job,submit_s,run_s,gpus\na,0,10,0\nb,0,10,1"
        let report = try replay(trace, on: "class,cpus,maximum,boot,quota\nm,1,1,10,0")
        #expect(report.stuck == 1 && report.notes == ["Jobs that fit no machine are left out: 1, such as b."])
        // No machine lasts as long as this job.
        #expect(try replay("submit_s,run_s\n0,9000", on: "class,cpus,maximum,boot,lifetime\nm,1,1,10,1h").stuck == 1)
    }

    @Test func aBudgetMovesWorkToTheNextDay() throws {
        let trace = "submit_s,run_s\n" + String(repeating: "0,1h\n", count: 5)
        let report = try replay(trace, on: "class,cpus,maximum,boot,price,budget_day\nm,1,1,60,1,2.5")
        #expect(report.done == 5 && report.end == 86400 + 60 + 7200)
    }

    @Test func dataAnalyticsTakesFewerNodeHours() throws {
        let reports = try published(0).reports
        #expect(reports[1].longestQueue == 1 && reports[1].paidSeconds < reports[0].paidSeconds)
    }

    @Test func medicalImagingNeedsASpareOrAThirdLargeMachine() throws {
        let reports = try published(1).reports
        #expect(reports[1].end < reports[0].end)
        for report in reports.dropFirst(2) { #expect(report.end <= 102 * 60) }
    }

    @Test func audioEndsNearItsBound() throws {
        let (reports, bound) = try published(2)
        let cloud = reports[1].classes[1]
        #expect(try (#require(bound)...265 * 60).contains(reports[1].end))
        #expect(cloud.busySeconds >= 0.8 * (cloud.paidSeconds - cloud.lateSeconds))
    }

    /// The billing is recomputed from the log messages alone.
    @Test(arguments: UInt64(1)...40)
    func failingProvidersLoseNoJobAndLeaveNoMachine(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        func pick(_ values: String...) -> String { values[Int(random.next() % UInt64(values.count))] }
        var lines = [
            "class,cpus,maximum,minimum,spare,boot,spread,wake,shutdown,price,quota,failures,lifetime,budget_day"
        ]
        for name in ["a", "b", "c"] {
            let cells = [
                name, pick("1", "4", "16"), "6", pick("0", "1"), pick("0", "0", "1"), pick("20", "200", "900"), "15",
                pick("", "20"), pick("0", "60"), pick("0", "1", "3"), pick("", "2"), pick("0", "0.3"), pick("", "1h"),
                pick("", "", "100"),
            ]
            lines.append(cells.joined(separator: ","))
        }
        let classes = try ClassTable(text: lines.joined(separator: "\n")).classes()
        let jobs = (0..<120).map { number in
            var job = JobTrace.Job(name: "j\(number)", submitted: Double(number / 10 * 700), cpus: 1, runSeconds: 0)
            job.runSeconds = 1 + 900 * random.unit()
            job.nodeClass = pick("any", "any", "a", "c")
            return job
        }
        var paid: Set<Substring> = []
        let report = try ElasticReplay(JobTrace(jobs: jobs), classes: classes, knowsRunTimes: seed % 2 == 0, seed: seed)
            .run {
                let words = $1.split { " :.".contains($0) }
                if ["Start", "Wake"].contains(words[0]) { #expect(paid.insert(words[1]).inserted, "\($0): \($1)") }
                if ["Suspend", "Destroy"].contains(words[0]) { paid.remove(words[1]) }
                if words[2] == "refuses" { paid.remove(words[3]) }
            }
        #expect(report.done == jobs.count, "\(lines)")
        for (use, simulated) in zip(report.classes, classes) {
            let floor = max(simulated.settings.minimum, simulated.settings.spareMachines)
            #expect(use.left <= floor && paid.count { $0.hasPrefix(use.name) } <= floor, "\(lines): \(use)")
            #expect(use.peak <= min(simulated.quota, 6) && use.busySeconds <= use.paidSeconds + 1e-6, "\(use)")
        }
    }

    @Test func aLongRunKeepsFewSamplesAndItsPeak() throws {
        var jobs = (0..<6000).map { JobTrace.Job(name: "j\($0)", submitted: Double(10 * $0), cpus: 1, runSeconds: 5) }
        for index in 100..<110 { jobs[index].submitted = 1000 }
        let classes = try ClassTable(text: "class,cpus,minimum,maximum,boot\nm,1,1,1,1").classes()
        let report = try ElasticReplay(JobTrace(jobs: jobs), classes: classes).run()
        #expect(report.samples.count < 4096 && report.samples.map(\.waiting).max() == 9)
    }
}
