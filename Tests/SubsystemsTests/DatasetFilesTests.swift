import DatasetFiles
import Foundation
import JobModel
import LinuxSystem
import Testing

struct DatasetFilesTests {
    private static let digest = String(repeating: "0", count: 64)
    private let scratch = ScratchStore()

    private func folder(_ name: String, _ files: [(String, String)] = []) throws -> String {
        let root = "\(scratch.folder)/\(name)"
        try FileSystem.createFolder(root)
        for (path, text) in files {
            try FileSystem.createFolder(FileSystem.parent(of: "\(root)/\(path)"))
            try FileSystem.create("\(root)/\(path)", mode: 0o600).write(Array(text.utf8))
        }
        return root
    }

    private func manifest(of root: String) throws -> Manifest {
        try SourceFolder(PathDescriptor(root)).manifest { _, _ in }
    }

    /// Each entry is its kind and its path.
    @Test(arguments: [
        ["f../x"], ["f/etc"], ["d..", "f../x"], ["da", "fa/"], ["la", "fa/x"], ["fa", "fa"], ["fb", "fa"], ["f"],
        ["fa/\u{301}x"], ["le\u{301}", "fe\u{301}/x", "d\u{e9}"], ["d\u{c5}", "l\u{212b}", "f\u{212b}/x"], ["?a"],
    ])
    func `A manifest that is no tree is refused`(entries: [String]) throws {
        func parse(_ entries: [String]) throws -> Manifest {
            let fields = entries.map { "\($0.prefix(1))\0\($0.dropFirst())\00\0\(Self.digest)\0\0" }
            return try Manifest(bytes: Array(("godwit-manifest-1\0" + fields.joined()).utf8))
        }
        _ = try parse(["da", "fa/\u{301}x", "lb"])
        #expect(throws: ContentError.self) { try parse(entries) }
    }

    @Test(arguments: 0...7)
    func `A transfer resumes at any byte`(cut: Int) throws {
        let source = try folder("source", [("a/x", "abc"), ("a-b", ""), ("e\u{301}", "de"), ("\u{e9}", "fg")])
        let target = TargetFolder(root: try folder("target"), manifest: try manifest(of: source))
        for (expected, limit) in [(7, cut), (7 - cut, 7)] {
            let asked = try target.prepare()
            let missing = try Selection(bitmap: asked.bitmap, offset: UInt64(asked.offset), in: target.manifest)
            let piece =
                try ContentReader(missing, of: target.manifest, in: SourceFolder(PathDescriptor(source))).next()
                ?? Data()
            #expect(piece.count == expected)
            try ContentWriter(missing, into: target).append(piece.prefix(limit))
        }
        #expect(try manifest(of: target.root).digest == target.manifest.digest)
    }

    @Test func `Known content is linked, and damaged content is deleted without being named`() throws {
        let old = try folder("old", [("before", "same")])
        let wanted = try manifest(of: folder("new", [("after", "same"), ("secret", "right")]))
        let target = TargetFolder(root: try folder("target", [("secret", "stale")]), manifest: wanted)
        let missing = try target.prepare(linkingFrom: [TargetFolder(root: old, manifest: manifest(of: old))])
        #expect(missing == Selection(indices: [1]))
        let error = #expect(throws: ContentError.self) {
            try ContentWriter(missing, into: target).append(Data("wrong".utf8))
        }
        #expect(error?.path == "secret" && error?.description.contains("secret") == false)
        #expect(try FileSystem.list(target.root) == ["after"])
    }

    private func timedManifest(of root: String, _ seconds: [String: Double]) throws -> Manifest {
        for (path, time) in seconds { FileSystem.setModificationTime(Timestamp(seconds: time), of: "\(root)/\(path)") }
        return try SourceFolder(PathDescriptor(root)).manifest(keepingTimes: true) { _, _ in }
    }

    @Test func `Only changed files get new times in the next version`() throws {
        let old = try timedManifest(of: folder("old", [("a", "1"), ("b", "2"), ("c", "3")]), ["a": 1, "b": 2, "c": 3])
        let touched = try timedManifest(of: folder("old"), ["a": 7, "b": 8, "c": 9])
        #expect(try touched.digest != old.digest && touched.keepingTimes(of: old).digest == old.digest)
        let new = try timedManifest(
            of: folder("new", [("b", "1"), ("bb", "2"), ("c", "3")]),
            ["b": 4, "bb": 5, "c": 6]
        )
        #expect(try new.keepingTimes(of: old).entries.map(\.modified?.seconds) == [4, 5, 3])
    }

    @Test func `Equal files with different times are not transferred, and do not share a time`() throws {
        let root = try folder("old", [("a", "same")])
        let old = TargetFolder(root: root, manifest: try timedManifest(of: root, ["a": 1]))
        let wanted = try timedManifest(
            of: folder("new", [("copy", "same"), ("moved", "same")]),
            ["copy": 2, "moved": 1]
        )
        let target = TargetFolder(root: try folder("target"), manifest: wanted)
        #expect(try target.prepare(linkingFrom: [old]).indices == [])
        target.applyTimes()
        #expect(try timedManifest(of: target.root, [:]).digest == wanted.digest)
        #expect(try timedManifest(of: root, [:]).digest == old.manifest.digest)
        #expect(FileSystem.status(target.root + "/moved")?.inode == FileSystem.status(root + "/a")?.inode)
    }

    @Test(arguments: ["a", "a/x"])
    func `A link that replaces a listed entry is not followed`(path: String) throws {
        let (source, other) = (try folder("source", [("a/x", "own")]), try folder("other", [("a/x", "key")]))
        let reader = ContentReader(
            Selection(indices: [1]),
            of: try manifest(of: source),
            in: SourceFolder(try PathDescriptor(source))
        )
        try FileSystem.removeAll("\(source)/\(path)")
        try FileManager.default.createSymbolicLink(atPath: "\(source)/\(path)", withDestinationPath: "\(other)/\(path)")
        #expect(throws: ContentError.self) { try reader.next() }
    }
}
