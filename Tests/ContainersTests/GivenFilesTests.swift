import JobModel
import Containers
import Glibc
import LinuxSystem
import Testing

struct GivenFilesTests {
    @Test func `A link in one input file cannot redirect another out of the container`() async throws {
        try await TestNode.run { node in
            let (given, outside) = ("\(node.folder)/given", "\(node.folder)/outside")
            for folder in [given, outside] { try FileSystem.createFolder(folder) }
            #expect(unsafe symlink(outside, "\(given)/folder") == 0)
            #expect(unsafe symlink("\(outside)/file", "\(given)/file") == 0)
            let (exit, _) = try await node.runToEnd("links", ["open", "/in/folder/a", "/in/file"]) {
                $0.files =
                    [ContainerFile(.copy(of: given), at: "/in")]
                    + ["/in/folder/a", "/in/file"].map { ContainerFile(.bytes([1], mode: 0o644), at: $0) }
            }
            #expect(exit.isSuccess)
            #expect(try FileSystem.list(outside) == [])
        }
    }

    @Test(arguments: [("/data", "would hide the folder"), ("/proc/a", "no file can be put")])
    func `A file that the container could not see is refused`(target: String, words: String) async throws {
        try await TestNode.run { node in
            let error = await #expect(throws: ContainerError.self) {
                try await node.runToEnd("a", ["open"]) {
                    $0.files = [ContainerFile(.bytes([], mode: 0o644), at: target)]
                }
            }
            #expect(error?.reason.contains(words) == true)
        }
    }
}
