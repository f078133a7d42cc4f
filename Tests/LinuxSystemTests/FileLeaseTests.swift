import LinuxSystem
import Testing

struct FileLeaseTests {
    @Test func `a program that opens the file blocks until the lease is released`() async throws {
        let folder = try TemporaryFolder()
        let path = folder.path + "/options"
        // A child that another test starts would hold this process's descriptor for a moment, and prevent the lease.
        let writer = ProgramCommand("sh", ["-c", #"echo before >"$0""#, path])
        try #require(await ProcessRunner.run(writer, timeout: .seconds(60)).isSuccess)
        let lease = try #require(FileLease(path))
        #expect(!lease.waitForOpener(within: .milliseconds(2)))
        let reader = ProgramCommand("sh", ["-c", #"exec <"$0" && cat "$0.mark""#, path])
        async let result = ProcessRunner.run(reader, timeout: .seconds(60))
        #expect(await onThread { lease.waitForOpener(within: .seconds(30)) })
        try FileSystem.writeAtomically("written while it waits", to: path + ".mark")
        #expect(lease.isStillValid)
        lease.release()
        #expect(try await result.outputText == "written while it waits")
    }

    @Test func `an open or missing file cannot be leased`() throws {
        let folder = try TemporaryFolder()
        let file = try FileSystem.create(folder.path + "/open", mode: 0o600)
        #expect(FileLease(folder.path + "/open") == nil)
        #expect(FileLease(folder.path + "/missing") == nil)
        _ = consume file
    }
}
