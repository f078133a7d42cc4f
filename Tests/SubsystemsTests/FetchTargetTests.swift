import ClusterModel
import DatasetFiles
import Digests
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
        isGood: Bool = true,
        inputs: [String: String] = [:],
        overwrites: Bool = false,
        cutAfter: Int = .max,
        modified: Timestamp? = nil,
        meanwhile: () throws -> Void = {}
    ) throws -> Int {
        try FileSystem.removeAll(scratch.folder + "/version")
        let version = try UserFolder(scratch.folder + "/version", files)
        for (path, target) in links { try version.link(path, to: target) }
        let source = SourceFolder(try PathDescriptor(version.root))
        for path in files.keys { FileSystem.setModificationTime(modified ?? .epoch, of: "\(version.root)/\(path)") }
        let manifest = try source.manifest(keepingTimes: modified != nil) { _, _ in }
        var run = FetchedRun(id: manifest.digest, name: "fit", isGood: isGood, isWhole: true)
        run.inputs = try inputs.mapValues { try RunningDigest.of(text: $0) }
        let target = try FetchTarget(project.root, manifest: manifest, of: run, overwrites: overwrites)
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
        #expect(["out/last", "out/old", "out/kind/x"].map { project[$0] } == ["2", nil, ""])
        let previous = ["a", "b", "old", "kind"].map { project[".godwit/previous/before-fit/out/" + $0] }
        #expect(previous == ["1", "same", "1", "1"])
        #expect(try project.snapshot().0.manifest.digest == before)
    }

    @Test func `Equal files get the new time, and the earlier result keeps its own`() throws {
        func time(_ path: String) -> Timestamp? { FileSystem.status("\(project.root)/\(path)")?.modified }
        let (first, second) = (Timestamp(seconds: 1000), Timestamp(seconds: 3000))
        FileSystem.setModificationTime(Timestamp(seconds: 2000), of: project.root + "/train.py")
        try fetch(["out/a": "1", "out/b": "same", "train.py": "code"], modified: first)
        #expect(time("train.py") == Timestamp(seconds: 2000))
        try fetch(["out/a": "2", "out/b": "same", "train.py": "code"], modified: second)
        #expect(["train.py", "out/b", ".godwit/trash/before-fit/out/b"].map(time) == [second, second, first])
    }

    @Test func `Edited and own files stop the whole fetch, unless it overwrites`() throws {
        try fetch(["out/a": "1", "out/b": "1"])
        try project.write(["out/a": "edited"])
        // An edited file that a run returns as it got it stays the user's.
        try fetch(["out/a": "edited", "out/b": "1"])
        let second = ["out/a": "2", "out/b": "2", "train.py": "other"]
        #expect(#expect(throws: FetchConflict.self) { try fetch(second) }?.paths == ["out/a", "train.py"])
        #expect(project["out/b"] == "1")
        try fetch(second, overwrites: true)
        #expect(project["out/a"] == "2")
        #expect(project[".godwit/previous/before-fit/out/a"] == "edited")
        #expect(project[".godwit/previous/before-fit/train.py"] == "code")
        #expect(try project.uploaded() == ["train.py"])
    }

    @Test func `A file that the job has not changed never displaces an edit`() throws {
        try fetch(["out/a": "1", "train.py": "old code"], inputs: ["train.py": "old code"], overwrites: true)
        #expect(project["train.py"] == "code")
        #expect(project["out/a"] == "1")
    }

    @Test func `A failed run stays away from a good one, and makes room for the next`() throws {
        try fetch(["out/partial": "0"], isGood: false)
        try fetch(["out/a": "1"])
        #expect(project["out/partial"] == nil)
        #expect(throws: GoodResultInPlace.self) { try fetch(["out/b": "2"], isGood: false, overwrites: true) }
    }

    @Test func `Runs with different files share a folder, and an edited result stays`() throws {
        try fetch(["out/a": "1", "out/deep/er/a": "1", "out/edited": "1"])
        try fetch(["out/b": "2"])
        try project.write(["out/edited": "by hand"])
        try fetch(["out/a": "3"])
        #expect(try FileSystem.list(project.root + "/out") == ["a", "b", "edited"])
    }

    @Test func `A superseded result is deleted by a fetch after seven days`() throws {
        for text in ["1", "2", "3"] { try fetch(["a": text]) }
        let trash = project.root + "/.godwit/trash"
        let old = Date(timeIntervalSinceNow: -8 * 86400)
        try FileManager.default.setAttributes([.modificationDate: old], ofItemAtPath: trash + "/before-fit")
        try fetch(["a": "4"])
        #expect(try FileSystem.list(trash).map { project[".godwit/trash/\($0)/a"] } == ["3", "2"])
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
