import LinuxSystem
import Testing

struct FileGateTests {
    @Test func `a program that opens the file waits until the gate is opened`() async throws {
        let folder = try TemporaryFolder()
        let path = folder.path + "/options"
        // A child that another test starts would hold this process's descriptor for a moment, and prevent the lease.
        let writer = ProgramCommand("sh", ["-c", #"echo before >"$0""#, path])
        try #require(await ProcessRunner.run(writer, timeout: .seconds(60)).isSuccess)
        let gate = try #require(FileGate(path))
        #expect(!gate.waitForSomebody(within: .milliseconds(2)))
        let reader = ProgramCommand("sh", ["-c", #"exec <"$0" && cat "$0.mark""#, path])
        async let result = ProcessRunner.run(reader, timeout: .seconds(60))
        #expect(await onThread { gate.waitForSomebody(within: .seconds(30)) })
        try FileSystem.writeAtomically("written while it waits", to: path + ".mark")
        #expect(gate.hasHeld)
        gate.open()
        #expect(try await result.outputText == "written while it waits")
    }

    @Test func `a file that somebody has open has no gate`() throws {
        let folder = try TemporaryFolder()
        let file = try FileSystem.create(folder.path + "/open", mode: 0o600)
        #expect(FileGate(folder.path + "/open") == nil)
        #expect(FileGate(folder.path + "/missing") == nil)
        _ = consume file
    }
}
