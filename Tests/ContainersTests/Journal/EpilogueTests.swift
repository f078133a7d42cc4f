import Testing

@testable import FileJournal

@Suite(.timeLimit(.minutes(5))) struct EpilogueTests {
    @Test(arguments: [":", "echo 2 >&3", "printf 2 >&3"])
    func aLogWithAnEpilogueIsRolledBack(afterCheckpoint command: String) async throws {
        let job = try await TrackedShell(user: 1234)
        try await job.run("exec 3>log; echo 1 >&3")
        try await job.checkpoint()
        let files = try await job.snapshot()
        try await job.run(command)
        try await job.crash()
        let mount = try job.mount(images: nil)
        #expect(try mount.appendEpilogue(["warning: two\nlines", "error: stopped"], to: job.data + "/log"))
        #expect(try await job.outside("tail -2 log") == "godwit: warning: two lines\ngodwit: error: stopped\n")
        for _ in 0..<2 { #expect(try mount.removeEpilogue(from: job.data + "/log")) }
        let rollback = try job.compare()
        #expect(rollback.uncertainPaths == [])
        #expect(try rollback.apply().failed == [])
        #expect(try await job.snapshot() == files)
    }
}
