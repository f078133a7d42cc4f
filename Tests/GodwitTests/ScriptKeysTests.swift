import ForeignJobs
import JobFile
import JobModel
import Testing

/// `#GODWIT` lines, and the recovery of scripts.
struct ScriptKeysTests {
    private func convert(_ lines: String) throws -> (job: JobSpecification, remarks: String) {
        try BatchScriptTests.convert("#!/bin/sh\n\(lines)\ntrue\n".utf8)
    }

    @Test func keysAreAddedToThoseOfTheOptions() throws {
        let (job, _) = try convert(
            """
            #GODWIT objective.cpuTime=1h objective.deadline=02:00:00  # by noon
            #SBATCH -c 2
              #GODWIT resources.processes=50 'mounts=[{source: /data, target: /data}]'
            #GODWIT_DEBUG=1
            #GODWIT annotation='a, user: root # b'
            """
        )
        #expect(job.objective == .cpuTime(amount: .seconds(3600), frame: .seconds(7200)))
        #expect(job.resources.cpus == 2 && job.resources.processLimit == 50)
        #expect(job.mounts.map(\.source) == ["/work", "/data"])
        #expect(job.document.jsonText.contains(#""a, user: root # b""#))
    }

    @Test(arguments: [
        ("", "restore", true), ("#PBS -N a", "restore", true), ("#SBATCH --gpus=1", "restore", true),
        ("#SBATCH --network=host", "restart", true), ("#SBATCH --no-requeue", "fail", false),
        ("#SBATCH --requeue", "restore", false), ("#PBS -r y", "restore", false),
        ("#GODWIT checkpoint.recovery=restart", "restart", false),
        ("#SBATCH --no-requeue\n#GODWIT checkpoint.recovery=restore", "restore", true),
    ])
    func aScriptIsRolledBackUnlessItAsksForItsFiles(lines: String, recovery: String, rollsBack: Bool) throws {
        let job = try convert(lines).job
        #expect(job.checkpoint.recovery.rawValue == recovery)
        #expect(job.rollsBackRestarts == rollsBack)
    }

    @Test func aScriptThatAsksForRequeuesIsStillRolledBackToItsCheckpoints() throws {
        #expect(try convert("#SBATCH --requeue").job.tracksFiles)
    }

    @Test(arguments: [
        ("checkpoint.recovry=restore", "recovery"), ("checkpoint.recovery=resume", "restore"),
        ("checkpoint.recovery: restore", "KEY=VALUE"),
        ("resources.cpus=8", "line 2 sets this too"), ("command=[id]", "cannot set this"),
        ("weight='1", "not closed"), ("secrets=[a, b]", "in quotes"),
    ])
    func aMistakeNamesItsLine(words: String, message: String) throws {
        let error = #expect(throws: DocumentProblems.self) { try convert("#SBATCH -c 2\n#GODWIT \(words)") }
        let problem = try #require(error?.problems.first)
        #expect(problem.position.line == 3 && problem.message.contains(message), "\(problem)")
    }

    @Test func aDeadlineAloneIsEnough() throws {
        let (job, _) = try convert("#GODWIT objective.deadline=2h")
        #expect(job.objective == .deadline(frame: .seconds(7200)))
    }

    @Test func aLineAfterTheFirstCommandIsReported() throws {
        let (job, remarks) = try convert("date\n#GODWIT checkpoint.recovery=restart")
        #expect(job.checkpoint.recovery == .restore && remarks.contains("differs (unknown): #GODWIT"))
    }
}
