import LinuxSystem
import Testing

struct WriteSandboxTests {
    @Test(
        .enabled(if: WriteSandbox.isSupported),
        arguments: [
            "echo x >../other", "touch ../new", "rm ../other", "ln ../other here", "ln -s .. up; echo x >up/other",
            "echo x >\(WriteSandbox.path(ofInput: 0))",
        ]
    )
    func `A confined program reads its input and writes only in its folder`(escape: String) async throws {
        let folder = try TemporaryFolder()
        try FileSystem.createFolder(folder("target"))
        try FileSystem.writeAtomically("kept", to: folder("other"))
        let script = "cat \(WriteSandbox.path(ofInput: 0)) >copy; \(escape)"
        let result = try await ProcessRunner.run(
            ProgramCommand("sh", ["-c", script], workingDirectory: folder("target")),
            timeout: .seconds(60),
            sandbox: WriteSandbox(to: folder("target"), inputs: [PathDescriptor(folder("other"))])
        )
        #expect(!result.isSuccess)
        #expect(try FileSystem.readText(folder("target/copy")) == "kept")
        #expect(try FileSystem.readText(folder("other")) == "kept")
    }
}
