import ClusterSim
import Elasticity
import Queueing
import Testing

/// Traces and classes as people and programs write them.
struct TraceFileTests {
    private func problem(_ body: () throws -> Void) -> String {
        do { try body() } catch { return "\(error)" }
        return ""
    }

    @Test(arguments: [
        "job,submit_s,cpus,run_s\na,5,0.5,90\n\"b, \"\"c\"\"\",7,2,60\n",
        "Our jobs\n\nRun S;Job;CPUs;Submit S;\n60;\"b, \"\"c\"\"\";2;7;\n;;;;\n# late\n1m30s; a ;0,5;5",
        "job\tsubmit_s\tcpus\trun_s\na\t5\t0.5\t00:01:30\nb, \"c\"\t7\t2\t60",
    ])
    func aTableMeansTheSameHoweverItIsSaved(text: String) throws {
        let wanted = [
            JobTrace.Job(name: "a", submitted: 5, cpus: 0.5, runSeconds: 90),
            JobTrace.Job(name: "b, \"c\"", submitted: 7, cpus: 2, runSeconds: 60),
        ]
        #expect(try JobTrace(text: text, seed: 1).jobs == wanted)
    }

    @Test func slurmsAccountingIsRead() throws {
        let trace = try JobTrace(
            text: """
                JobID|Submit|Elapsed|AllocCPUS|NNodes|ReqMem|Timelimit|Partition|Account
                7_1|2027-01-31T12:00:10|1-00:00:01|8|2|1Gn|2-00:00:00|long|lab
                7_1.batch|2027-01-31T12:00:10|1-00:00:01|4|1||||lab
                8|2027-01-31T12:00:00|01:30|2|1|500Mc|UNLIMITED|short|
                9|2027-01-31T12:00:20|00:00:00|0|1|4G|10:00|short|lab
                """,
            seed: 1
        )
        #expect(
            trace.jobs.map { [$0.submitted, $0.runSeconds, $0.megabytes, $0.declaredSeconds] } == [
                [0, 90, 1000, nil], [10, 86401, 2048, 172_800],
            ]
        )
        #expect(trace.notes == ["Jobs that never ran are left out: 1."])
    }

    @Test func aWideJobOfTheArchiveRunsOnSeveralMachines() throws {
        let text =
            "; Version: 2.2\n 1 0 5 100 10 -1 -1 10 300 1024 1 3 1 -1 1 -1 -1 -1\n2 9 -1 -1 -1 -1 -1 1 9 -1 5 3 1 -1 1 -1 -1 -1"
        let trace = try JobTrace(text: text, seed: 1)
        #expect(trace.jobs.map { [$0.cpus, $0.runSeconds, $0.megabytes, $0.declaredSeconds] } == [[10, 100, 10, 300]])
        let classes = try ClassTable(text: "class,cpus,maximum,boot\nm,4,9,10").classes()
        let report = try ElasticReplay(trace, classes: classes).run()
        #expect(report.done == 1 && report.classes[0].peak == 3 && report.end == 110 && report.notes.count == 2)
    }

    @Test func theMembersOfAJobWaitForEachOther() throws {
        let trace = try JobTrace(text: "submit_s,run_s,nodes,cpus\n0,100,1,4\n1,50,2,8\n2,200,1,4\n3,1,3,3", seed: 1)
        let classes = try ClassTable(text: "class,cpus,minimum,maximum,boot\nm,4,2,2,10").classes()
        let report = try ElasticReplay(trace, classes: classes).run()
        #expect(report.done == 3 && report.end == 350 && report.notes.count == 1)
    }

    @Test(arguments: [
        ("name,start\na,1", "no line names the columns"), ("submit_s,cpus\n1,1", "run_s is missing"),
        ("submit_s,run_s", "no job"), ("submit_s,run_s\n\n1,", "line 3, run_s: it is empty"),
        ("submit_s,run_s\nnan,1", "write a number from 0"), ("submit_s,run_s\n1,5,5", "line 2 has 3 cells"),
        ("submit_s;run_s\n1;1.200", "write 1200 or 1.2000"), ("submit_s,run_s,run_s\n1,1,1", "twice"),
        ("job,submit_s,run_s\na,1,1\nTotal,1,1", "row of sums"),
        ("submit_s,run_s\n1,\u{1B}[2J", "\\u001b"), ("JobID|Submit\n1|2", "call sacct with"),
        ("1 0 5 100 1 -1 -1 1 1 1 1 3\n2 0", "line 2, field 11"),
        ("1 0 5 100 1 -1 -1 1 - 1 1 3", "line 1, field 9"),
    ])
    func anInvalidTraceIsReportedWithItsLocation(text: String, words: String) {
        #expect(problem { _ = try JobTrace(text: text, seed: 1) }.contains(words))
    }

    @Test(arguments: [
        ("m.maximum=+2", ""), ("*.memory=64GiB", ""), ("m.maxmum=2", "write maximum"), ("x.cpus=1", "there are m"),
        ("maximum=2", "write it like"),
        ("m.minimum=4", "line 2 with m.minimum=4, minimum: it is '4'; write a number from 0 to 3"),
        ("m.memory=64", "write 64GiB"), ("m.boot=", "it is empty"), ("m.gpus=0.5", "whole number"),
        ("m.class=<a>", "letters"),
    ])
    func anInvalidClassIsReportedWithItsRemedy(change: String, words: String) {
        let said = problem {
            var table = try ClassTable(text: "class,cpus,maximum,boot\nm,2,3,1m")
            try table.set(change)
            let settings = try table.classes()[0].settings
            #expect(settings.maximum == 5 || settings.capacity.memoryBytes == 64 << 30)
        }
        #expect(words.isEmpty ? said.isEmpty : said.contains(words), "\(said)")
    }

    @Test func extraFieldsOfAWorkloadLineAreIgnored() throws {
        let line = "0 5 100 2 -1 -1 2 -300 -1 1 zoë 1 1 1 1 -1 -1 and some more"
        let jobs = try JobTrace(text: "1 \(line)\n2 \(line)", seed: 1).jobs
        #expect(jobs.map(\.name) == ["1", "2"])
        #expect(jobs.allSatisfy { $0.runSeconds == 100 && $0.declaredSeconds == nil && $0.account == "zoë" })
    }

    @Test func aWorkloadMayHaveTabsFractionsAndCommentsAnywhere() throws {
        let text = "1\t0.5 -1  1e2 2 -1 -1 2 0000000000000000300 -1 1 ada\n\n ; late\n2 7 -1 20 1 -1 -1 1 -1 -1 1 3\n"
        let jobs = try JobTrace(text: text, seed: 1).jobs
        #expect(jobs.map(\.submitted) == [0.5, 7] && jobs.map(\.runSeconds) == [100, 20])
        #expect(jobs.map(\.declaredSeconds) == [300, nil] && jobs.map(\.account) == ["ada", "3"])
        let problem = #expect(throws: TableProblem.self) {
            try JobTrace(text: text + "3 9x 1 1 1 1 1 1 1 1 1 1", seed: 1)
        }
        #expect(problem?.description.hasPrefix("line 5, field 2") == true)
    }
}
