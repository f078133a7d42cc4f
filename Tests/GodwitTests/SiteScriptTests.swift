import ControlMessages
import ForeignJobs
import JobModel
import LinuxSystem
import SlurmCLI
import Testing

@testable import godwit

/// What scripts expect of a site, as far as the comparison with Slurm 22.05 cannot show it.
struct SiteScriptTests {
    private let clock = SlurmClock(now: 0) { _ in 0 }

    private func convert(
        _ options: String,
        _ body: String = "true",
        variables: [String: String] = [:]
    ) throws -> (job: JobSpecification, remarks: String) {
        try BatchScriptTests.convert("#!/bin/bash\n#SBATCH \(options)\n\(body)\n".utf8) { submitter in
            submitter.sbatch = SbatchCall(options: [], clock: clock)
            submitter.sbatch?.streams = .log
            submitter.image = .rootFolder("/")
            submitter.environmentNames = Array(variables.keys)
            submitter.environment = { variables[$0] }
            submitter.files.modificationStamp = { _ in "1.1" }
        }
    }

    private func output(of job: JobSpecification) async throws -> String {
        let folder = "/tmp/godwit-launcher-\(UInt64.random(in: 0 ... .max))"
        try FileSystem.createFolder(folder)
        defer { try? FileSystem.removeAll(folder) }
        var words = ["-i", "PATH=/usr/bin:/bin"] + job.environment.map { "\($0.name)=\($0.value)" }
        words += ["TMPDIR=\(folder)"] + job.command + job.arguments
        return try await ProcessRunner.run(ProgramCommand("env", words), timeout: .seconds(60)).outputText
    }

    @Test(arguments: [
        ("--gres=gpu:2", "echo $CUDA_VISIBLE_DEVICES", "0,1"), ("-c 3", "echo $OMP_NUM_THREADS $(nproc)", "3 3"),
        ("-n 4", "echo $GOMAXPROCS", "4"), ("-n 4 -c 2", "echo mpirun $OMP_NUM_THREADS $(nproc)", "mpirun 2 8"),
    ])
    func variablesDescribeTheResources(options: String, body: String, expected: String) async throws {
        #expect(try await output(of: convert(options, body).job) == expected)
    }

    @Test func onlyTheUsersOwnThreadCountsAreInherited() async throws {
        let variables = ["GODWIT_THREADS": "1", "OMP_NUM_THREADS": "1", "GOMAXPROCS": "7"]
        let (job, _) = try convert("-c 3", "echo $OMP_NUM_THREADS $GOMAXPROCS", variables: variables)
        #expect(try await output(of: job) == "3 7")
    }

    @Test func modulesThatTheJobCannotSeeAreReported() throws {
        let (_, remarks) = try convert("-c 1", "module load a", variables: ["MODULEPATH": "/opt/a:/apps/modules"])
        #expect(remarks.contains("differs (paths): /apps/modules"))
    }

    @Test(arguments: [
        ("module load godwit-absent", "refused"), ("ml godwit-absent", "refused"), ("module --force purge", "done"),
    ])
    func aModuleThatTheNodeLacksIsNotLoaded(line: String, expected: String) async throws {
        let (job, _) = try convert("-c 1", "\(line) 2>/dev/null && echo done || echo refused")
        #expect(try await output(of: job) == expected)
    }

    @Test func excludingEveryRequestedNodeIsRefused() throws {
        #expect(throws: DocumentProblems.self) { try convert("-w n1 -x n[1-2]") }
        #expect(try convert("-w n1 -x n2").job.constraints.excludedNodes.count == 1)
    }

    @Test func aScriptMayTolerateAnOOMKill() throws {
        #expect(try convert("-c 1").job.failsOnOOM)
        #expect(try !convert("-c 1", "#GODWIT failOnOOM=false").job.failsOnOOM)
    }

    @Test func sbatchPrintsALaterDifferenceOnce() {
        let note = Remark(note: "early")
        var difference = Remark(note: "late")
        difference.difference = .limits
        var filter = RemarkFilter(isVerbose: false)
        let printed = [[note], [difference], [note], [difference]].flatMap { filter.select($0) }
        #expect(printed == [difference])
    }

    @Test func theOptionsOfPyxisAreRead() throws {
        #expect(PyxisOptions.image("ada@nvcr.io#nvidia/pytorch:24") == "docker://nvcr.io/nvidia/pytorch:24")
        #expect(PyxisOptions.image("./a#b") == "./a#b")
        let mounts = try convert("--container-mounts=/work,./a:/b:ro").job.mounts
        #expect(
            mounts.map { "\($0.source) \($0.target) \($0.isReadOnly)" } == ["/work /work false", "/work/a /b true"]
        )
        #expect(throws: DocumentProblems.self) { try convert("--container-mounts=/a:/b:shared") }
    }

    @Test func aScriptIsReturnedByteForByte() throws {
        let script = Array("#!/bin/bash -l\necho \\ ".utf8) + [0xE9, 0x31, 0x0A]
        let (job, _) = try BatchScriptTests.convert(script)
        #expect(SbatchCall.script(command: job.command, arguments: job.arguments) == script)
    }
}
