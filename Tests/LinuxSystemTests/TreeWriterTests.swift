import ClusterModel
import LinuxSystem
import Testing

struct TreeWriterTests {
    @Test func `It writes only into folders of its own, and replaces nothing`() throws {
        let outer = "/tmp/godwit-tree-\(UInt64.random(in: 0 ... .max))"
        try FileSystem.createFolder(outer + "/root")
        defer { try? FileSystem.removeAll(outer) }
        var writer = TreeWriter(root: outer + "/root")
        try writer.add(.folder, at: "a", mode: 0o777, bytes: [])
        try writer.add(.file, at: "a/file", mode: 0o4777, modified: Timestamp(seconds: 1000), bytes: [1])
        try writer.append([2])
        try writer.add(.symbolicLink, at: "link", mode: 0, bytes: Array(outer.utf8))
        for path in ["../x", "a/../../x", outer + "/x", "link/x", "link", "a/file", "absent/x", ""] {
            #expect((try? writer.add(.file, at: path, mode: 0o644, bytes: [9])) == nil, "\(path)")
        }
        #expect((try? writer.append([9])) == nil)
        try writer.finish()
        #expect(try FileSystem.tree(at: outer).map(\.path) == ["", "/root", "/root/a", "/root/a/file", "/root/link"])
        #expect(try FileSystem.read(outer + "/root/a/file") == [1, 2])
        #expect(FileSystem.status(outer + "/root/a/file")?.mode == 0o755)
        #expect(FileSystem.status(outer + "/root/a/file")?.modified == Timestamp(seconds: 1000))
    }
}
