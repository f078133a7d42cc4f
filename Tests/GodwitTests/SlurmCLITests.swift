import ControlMessages
import ForeignJobs
import JobFile
import JobModel
import SlurmCLI
import SwiftProtobuf
import Testing
import YAML

@testable import godwit

/// The layout of the output is compared with a real Slurm in `integration/stages/slurm`.
struct SlurmCLITests {
    /// At 2023-11-14T23:13:20, one hour east of Greenwich.
    private static let clock = SlurmClock(now: 1_700_000_000) { _ in 3600 }
    private let caller = SlurmCaller(user: "ada", aliases: ["al"], cluster: "c", clock: Self.clock) { _ in nil }

    private func words(_ line: String) -> [String] { line.split(separator: " ").map(String.init) }

    private func job(_ number: UInt64, _ state: String, _ change: (inout WireJobRow) -> Void = { _ in }) -> SlurmJob {
        var row = WireJobRow.with {
            ($0.job.id, $0.job.number, $0.job.state, $0.job.user) = ("id\(number)", number, state, "ada")
        }
        change(&row)
        return SlurmJob(row, now: Self.clock.callTime)
    }

    private var jobs: [SlurmJob] {
        [
            job(1, "running") { $0.labels = ["slurm.name": "a\n2 R"] }, job(2, "running") { $0.job.user = "bo" },
            job(4, "running") { ($0.arrayNumber, $0.indices, $0.job.queue) = (3, "0", "fast") },
            job(3, "queued") { ($0.arrayNumber, $0.indices, $0.isGroup) = (3, "1-9", true) },
        ]
    }

    @Test func sacctAndSeffShowWhatAJobUsed() throws {
        let ended = job(7, "completed") { row in
            row.nodes = ["n1"]
            row.nodeCount = 1
            row.vcpus = 2
            row.memoryLimitBytes = 1 << 30
            row.job.runSeconds = 60
            row.job.consumedCpuSeconds = 30
            row.used.peakMemoryBytes = 256 << 20
            row.used.suggestedMemoryBytes = 320 << 20
        }
        #expect(try Sacct(words("-nP -j 7 -o maxrss"), caller: caller).lines([ended]) == ["", "262144K"])
        #expect(try Sacct(words("-nP -j 7 -o maxrss --units=G"), caller: caller).lines([ended]) == ["", "0.25G"])
        let report = try Seff(["7"], caller: caller).lines([ended])
        #expect(report.contains("CPU Efficiency: 25.00% of 00:02:00 core-walltime"))
        #expect(report.contains("Memory Efficiency: 25.00% of 1.00 GB"))
        #expect(report.last == "Suggested memory: --mem=320M")
        #expect(throws: SlurmError.self) { try Seff(["8"], caller: caller).lines([ended]) }
    }

    @Test(arguments: [
        ("now+90", "2023-11-14T23:14:50"), ("now-2Days", "2023-11-12T23:13:20"), ("now+1hour", "2023-11-15T00:13:20"),
        ("23:30", "2023-11-14T23:30:00"), ("4:05 pm", "2023-11-15T16:05:00"), ("midnight", "2023-11-15T00:00:00"),
        ("today", "2023-11-14T00:00:00"), ("2024-02-29", "2024-02-29T00:00:00"), ("0301", "2024-03-01T00:00:00"),
        ("12/24/25-18:00", "2025-12-24T18:00:00"), ("2023-02-29", ""), ("25:00", ""), ("now+99999999weeks", ""),
        ("", ""),
    ])
    func timesAreReadInTheUsersZone(text: String, expected: String) {
        #expect(Self.clock.parseTime(text).map(Self.clock.text) ?? "" == expected)
    }

    @Test func hostListsAreBounded() {
        #expect(HostList.expand("r[1-2]n[09-10],x") == ["r1n09", "r1n10", "r2n09", "r2n10", "x"])
        for wrong in ["a[", "a[]", "a[2-1]", "a[0-4000000000]", "a[1-999][1-999]"] {
            #expect(HostList.expand(wrong) == nil)
        }
    }

    @Test func aJobOnItsWayStaysRunning() {
        let moving = ["starting", "checkpointing", "migrating", "restoring"].map { job(1, $0) }
        let resuming = ["queued", "stopping"].map { job(1, $0) { $0.isResuming = true } }
        #expect((moving + resuming).allSatisfy { $0.state == .running })
        #expect(["queued", "stopping"].map { job(1, $0).state } == [.pending, .completing])
    }

    @Test func failuresHaveSlurmsStates() throws {
        var ended = ["outOfMemory", "containerLost", "startFailed"].map { code in
            job(1, "failed") { $0.exit.code = code }
        }
        ended.append(job(1, "failed") { ($0.job.longestRunSeconds, $0.job.runSeconds) = (60, 61) })
        ended.append(job(1, "failed") { $0.notAfterUnixSeconds = 1 })
        let lines = try Sacct(words("-nP -o state"), caller: caller).lines(ended)
        #expect(lines == ["OUT_OF_MEMORY", "NODE_FAIL", "FAILED", "TIMEOUT", "DEADLINE"] && ended[2].exitCode == 1)
    }

    @Test func aNameStaysInItsLine() throws {
        #expect(
            try Squeue(words("-hual -Si --form=%i:%j"), caller: caller).lines(jobs) == ["1:a?2 R", "3_0:", "3_[1-9]:"]
        )
    }

    @Test(arguments: [
        ("--me", "#3 #1"), ("-t R", "id1 id4"), ("-t PD", "id3[1-9]"), ("-u bo", "#2"), ("3", "#3"),
        ("3_[0,2-3],3_9", "id3[2-3,9] id4"), ("3_77", ""), ("4", "id4"), ("-p fast", "id4"), ("-p fast 3", "id4"),
    ])
    func scancelTakesExactlyWhatIsNamed(line: String, expected: String) throws {
        let targets = try Scancel(words(line), caller: caller).targets(among: jobs)
        #expect(targets.joined().joined(separator: " ") == expected)
    }

    @Test(arguments: [
        [], [""], ["-n", ""], ["--me", ""], ["-w", " "], ["1.0"], ["1_"], ["-s", "NO", "1"], ["--qos=a"],
    ])
    func scancelRefusesWhatCouldCancelTooMuch(words: [String]) {
        #expect(throws: SlurmError.self) { try Scancel(words, caller: caller) }
    }

    @Test func tasksWithoutNumbersAreNamedAsTheyAreShown() throws {
        let id = "abcdefghjkmn"
        let tasks = [
            job(0, "running") { ($0.job.id, $0.indices) = (id + "-000000", "0") },
            job(0, "running") { ($0.job.id, $0.indices) = (id + "-000001r2", "1") },
            job(0, "queued") { ($0.job.id, $0.indices, $0.isGroup) = (id, "2-9", true) },
        ]
        #expect(tasks[2].displayID == id + "_[2-9]")
        for task in tasks {
            let targets = try Scancel([task.displayID], caller: caller).targets(among: tasks)
            #expect(Array(targets.joined()) == [task.reference])
        }
    }

    @Test func randomCommandLinesDoNotTrap() {
        var random = SeededGenerator(seed: 1)
        let options = words("-o -O -j -S -w -t -n --units -- show hostlist job update")
        let pieces = words("% . - # 0 3 99999999999999999999 i N , : _ [ ] = now + state jobid ٣ é")
        for _ in 0..<300 {
            let line = (0..<Int.random(in: 1...2, using: &random)).flatMap { _ in
                [
                    options.shuffled(using: &random)[0],
                    pieces.shuffled(using: &random).prefix(.random(in: 0...4, using: &random)).joined(),
                ]
            }
            _ = try? Squeue(line, caller: caller).lines(jobs)
            _ = try? Sacct(line, caller: caller).lines(jobs)
            _ = try? Sinfo(line, caller: caller).lines(SlurmCluster(nodes: [], queues: []))
            _ = try? Scontrol(line, caller: caller)
            _ = SbatchCall.split(line, isStep: true)
        }
    }

    private func convert(_ line: String, script: String = "#!/bin/sh\n") throws -> JobSpecification {
        var submitter = Submitter()
        (submitter.folder, submitter.image, submitter.bytes) = ("/work", .named("alpine"), Array(script.utf8))
        submitter.sbatch = SbatchCall(options: words(line), clock: Self.clock)
        let converted = try ForeignJob(text: script, by: submitter) { text throws(DocumentProblems) in
            try YAMLDocument.read(Array(text.utf8))
        }
        let text = try #require(converted).text(named: "a")
        return try JobSpecificationParser.parse(YAMLDocument.read(Array(text.utf8)), folder: "/", now: .epoch)
    }

    @Test func sbatchCarriesTheOptionsOfThisCluster() throws {
        let job = try convert(
            "-HQp fast --nice=5000 -d afterok:1,2_3,after:4 -C ssd&rack=4 -w n[1-2] --gres=gpu:a100:2 -b now+60",
            script: "#!/bin/sh\n#SBATCH -p slow -A lab --qos=long -t 1 --signal=USR2@90\n"
        )
        #expect(job.startsHeld && job.notBefore == Timestamp(seconds: 1_700_000_060))
        #expect(
            job.scheduling.queue?.rawValue == "fast" && job.scheduling.account?.rawValue == "lab"
                && job.scheduling.priority == -1000
        )
        #expect(
            job.after == [.init(job: "#1"), .init(job: "#2_3"), .init(job: "#4", on: .start)] && job.ifNever == .wait
        )
        #expect(job.constraints.labels.map(\.value) == ["4", "true"] && job.constraints.nodes.count == 2)
        #expect(job.scheduling.warning?.grace == .seconds(30))
        #expect(job.resources.gpus == 2 && job.resources.gpuKind?.model == "a100")
    }

    @Test func aSiteKeepsItsNamesAndFeatures() throws {
        let job = try convert("-p gpu_short -A LAB-CPU -C zen3|zen4&ssd")
        #expect(job.scheduling.queue?.rawValue == "gpu_short" && job.scheduling.account?.rawValue == "LAB-CPU")
        #expect(job.constraints.labelAlternatives.map { $0.map(\.key) } == [["ssd", "zen3"], ["ssd", "zen4"]])
    }

    @Test func anAccountMayNameAProjectAndAnArrayHaveBrackets() throws {
        let job = try convert("-A sxq@v100 --array=[0-32]%20")
        #expect(job.scheduling.account?.rawValue == "sxq@v100")
        #expect(job.array?.indices.count == 33)
    }

    @Test(arguments: [("--gpus=2", 2, 4.0), ("--gres=gpu:a100:3", 3, 6), ("-n 5", 3, 5), ("", 1, 1)])
    func tasksAndGPUsFollowFromEachOther(option: String, gpus: Int, cpus: Double) throws {
        let job = try convert("--ntasks-per-gpu=2 \(option)")
        #expect(Int(job.resources.gpus) == gpus && job.requiredCPUs?.rawValue == cpus)
    }

    @Test(arguments: ["-x a[", "-L a:b", "-d afterok:1?afterok:2", "-d afterok:", "-C a*2", "--gres=fpga", "hetjob"])
    func sbatchRefusesWhatItCannotCarryOut(line: String) {
        #expect(throws: DocumentProblems.self) { try convert("", script: "#!/bin/sh\n#SBATCH \(line)\n") }
    }
}
