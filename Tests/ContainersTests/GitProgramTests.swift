import JobModel
import LinuxSystem
import Testing

@testable import Containers

struct GitProgramTests {
    @Test(.enabled(if: ProcessRunner.find("git", in: ProcessRunner.toolSearchPath) != nil))
    func `A pack over the size limit gets a message with the limit`() async throws {
        let folder = "/tmp/godwit-git-\(UInt64.random(in: 0 ... .max))"
        try FileSystem.createFolder(folder)
        defer { try? FileSystem.removeAll(folder) }
        try FileSystem.writeAtomically(String(repeating: "a", count: 100_000), to: folder + "/large")
        let git = GitProgram(repository: "", login: nil, connectionRefusal: nil, folder: folder, sizeLimit: 10_000)
        try await git.run(["init", "--quiet", "--template="])
        // Git writes this file to a pack, as it does a download.
        await #expect(throws: GitError.tooLarge(.bytes(10_000))) {
            try await git.run(["-c", "core.bigFileThreshold=1", "-c", "pack.compression=0", "add", "large"])
        }
    }
}
