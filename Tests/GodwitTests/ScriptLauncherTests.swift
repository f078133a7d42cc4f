import ForeignJobs
import JobModel
import LinuxSystem
import SlurmCLI
import Testing

/// Runs the shell that starts a converted script.
struct ScriptLauncherTests {
    @Test func theTenthFileIsNotACopyOfTheScript() async throws {
        let folder = "/tmp/godwit-launcher-\(UInt64.random(in: 0 ... .max))"
        try FileSystem.createFolder(folder)
        defer { try? FileSystem.removeAll(folder) }
        let script = """
            #!/bin/sh
            #SBATCH -o out -e errors
            [ -z "$INSIDE" ] || { echo again; exit; }
            export INSIDE=1
            module load gcc
            echo "ran with $1"

            """
        let (job, _) = try BatchScriptTests.convert(script.utf8) {
            $0.sbatch = SbatchCall(options: [], clock: SlurmClock(now: 0) { _ in 0 })
            $0.folder = folder
            $0.arguments = ["a b"]
        }
        try #require(job.arguments.count > 10)
        let words = ["TMPDIR=\(folder)"] + job.command + job.arguments
        let command = ProgramCommand("env", words, workingDirectory: folder)
        let result = try await ProcessRunner.run(command, timeout: .seconds(60))
        #expect(result.isSuccess, "\(result.errorMessage)")
        #expect(try FileSystem.readText(folder + "/out") == "ran with a b\n")
    }
}
