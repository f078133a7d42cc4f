import DatasetFiles
import Foundation
import LinuxSystem
import Testing

struct FetchTargetTests {
    private let scratch = ScratchStore()
    private let project: UserFolder

    init() throws { project = try UserFolder(scratch.folder + "/project", ["train.py": "code"]) }

    /// Fetches a version with these files, and returns how many bytes were asked for.
    @discardableResult
    private func fetch(
        _ files: [String: String],
        links: [String: String] = [:],
        overwrites: Bool = false,
        cutAfter: Int = .max,
        meanwhile: () throws -> Void = {}
    ) throws -> Int {
        try FileSystem.removeAll(scratch.folder + "/version")
        let version = try UserFolder(scratch.folder + "/version", files)
        for (path, target) in links { try version.link(path, to: target) }
        let source = SourceFolder(try PathDescriptor(version.root))
        let manifest = try source.manifest { _, _ in }
        let target = try FetchTarget(project.root, manifest: manifest, overwrites: overwrites)
        let (missing, writer) = try target.prepare()
        let piece = try ContentReader(missing, of: manifest, in: source).next() ?? Data()
        try writer.append(piece.prefix(cutAfter))
        try writer.finish()
        try meanwhile()
        try target.finish()
        return piece.count
    }

    @Test func `A second fetch replaces the first, and neither changes the next upload`() throws {
        let before = try project.snapshot().0.manifest.digest
        try fetch(["out/a": "1", "out/b": "same", "out/old": "1", "out/kind": "1", "train.py": "code"])
        #expect(try fetch(["out/a": "2", "out/b": "same", "out/kind/x": ""], links: ["out/last": "a"]) == 1)
        #expect(["out/last", "out/old", "out/kind/x"].map { project[$0] } == ["2", "1", ""])
        #expect(try project.snapshot().0.manifest.digest == before)
    }

    @Test func `Edited and own files stop the whole fetch, unless it overwrites`() throws {
        try fetch(["out/a": "1", "out/b": "1"])
        try project.write(["out/a": "edited"])
        // An edited file that a run returns as it got it stays the user's.
        try fetch(["out/a": "edited"])
        let second = ["out/a": "2", "out/b": "2", "train.py": "other"]
        #expect(#expect(throws: FetchConflict.self) { try fetch(second) }?.paths == ["out/a", "train.py"])
        #expect(project["out/b"] == "1")
        try fetch(second, overwrites: true)
        #expect(project["out/a"] == "2")
        #expect(try project.uploaded() == ["train.py"])
    }

    @Test func `A file that is made during the download is kept`() throws {
        #expect(throws: ContentError.self) { try fetch(["a": "1"]) { try project.write(["a": "own"]) } }
        #expect(project["a"] == "own")
    }

    @Test func `Nothing is written through a link or into a repository`() throws {
        let outside = try UserFolder(scratch.folder + "/outside", ["a": "kept"])
        try project.link("out", to: outside.root)
        try project.link("file", to: outside.root + "/a")
        let files = ["out/a": "new", "file": "new", ".git/config": "x", ".godwit/fetched.json": "x"]
        #expect(#expect(throws: FetchConflict.self) { try fetch(files) }?.paths == ["file", "out"])
        try fetch(
            files,
            links: ["up": "../outside", "root": "/", "out/top": "..", "by": "out/top/.."],
            overwrites: true
        )
        #expect(outside["a"] == "kept")
        #expect(project["out/a"] == "new")
        #expect(try FileSystem.list(project.root) == [".godwit", "file", "out", "train.py"])
    }

    @Test func `A link in place of the record's folder is refused`() throws {
        let outside = try UserFolder(scratch.folder + "/outside")
        try project.link(".godwit", to: outside.root)
        #expect(throws: ContentError.self) { try fetch(["a": "1"]) }
        #expect(try FileSystem.list(outside.root).isEmpty)
    }

    @Test func `An interrupted fetch changes nothing, and resumes`() throws {
        let files = ["out/a": "123", "out/b": "456"]
        #expect(throws: ContentError.self) { try fetch(files, cutAfter: 4) }
        #expect(project["out/a"] == nil)
        #expect(try fetch(files) == 2)
        #expect(project["out/b"] == "456")
    }
}
