import Functions
import Glibc
import JobModel
import LinuxSystem
import Testing

@testable import Triggers

struct FolderSourceTests {
    @Test func `A file that is finished during a listing is never listed with a part of its size`() async throws {
        let path = "/tmp/godwit-folder-source-\(getpid())"
        let count = 300
        let size: Int64 = 1000
        try FileSystem.createFolder(path)
        defer { try? FileSystem.removeAll(path) }
        let source = FolderSource(path, of: FunctionTrigger(.folder(path: path)))
        let watch = Task { await source.watch {} }
        defer { watch.cancel() }
        let writer = Task {
            for number in 0..<count {
                let file = try FileSystem.create("\(path)/\(number)", mode: 0o600)
                for _ in 0..<size { try file.write([1]) }
            }
        }
        var sizes: [ByteCount] = []
        var partial = 0
        let end = ContinuousClock.now + .seconds(60)
        while sizes.count < count, ContinuousClock.now < end {
            sizes = try await source.list(as: nil) { try PathDescriptor(path) }.objects.map(\.size)
            partial += sizes.count { $0 != .bytes(size) }
        }
        try await writer.value
        #expect(sizes.count == count)
        #expect(partial == 0)
    }
}
