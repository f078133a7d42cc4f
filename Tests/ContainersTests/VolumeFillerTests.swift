import Glibc
import JobModel
import LinuxSystem
import Testing

@testable import Containers

struct VolumeFillerTests {
    /// A volume with its work folder, and folders to fill it from.
    private final class Bench {
        let root = "/tmp/godwit-filler-test-\(getpid())-\(UInt32.random(in: 0 ... .max))"
        var volume: String { root + "/volume" }

        init() throws { try FileSystem.createFolder(volume, mode: 0o700) }
        deinit { try? FileSystem.removeAll(root) }

        func write(_ files: [String: String], in folder: String) throws {
            try FileSystem.createFolder(folder)
            for (path, text) in files {
                try FileSystem.createFolder(FileSystem.parent(of: "\(folder)/\(path)"))
                try FileSystem.writeAtomically(text, to: "\(folder)/\(path)")
            }
        }

        func filler() throws -> VolumeFiller {
            let filling = VolumeFilling(name: "data", workFolder: root + "/work", takesImageFiles: true)
            return VolumeFiller(volume: try PathDescriptor(volume), filling: filling, owner: (geteuid(), getegid()))
        }

        func merge(_ files: [String: String], executable: [String] = []) async throws {
            let upload = "\(root)/upload-\(UInt32.random(in: 0 ... .max))"
            try write(files, in: upload)
            for path in executable { try FileSystem.setMode("\(upload)/\(path)", 0o755) }
            try await filler().merge(upload)
        }

        func files() throws -> [String: String] {
            let paths = try FileSystem.tree(at: volume).filter { $0.status.kind == .file }.map(\.path)
            return try Dictionary(
                uniqueKeysWithValues: paths.map { (String($0.dropFirst()), try FileSystem.readText(volume + $0)) }
            )
        }
    }

    @Test func `An upload replaces its own files and keeps those of containers`() async throws {
        let bench = try Bench()
        try await bench.merge(["src/code": "1", "db": "empty", "inbox": "a", "dropped": "a"])
        try bench.write(["db": "rows", "src/cache": "b"], in: bench.volume)
        try FileSystem.removeAll(bench.volume + "/inbox")
        try await bench.merge(["src/code": "2", "src/new/a": "c", "db": "empty", "inbox": "a"])
        #expect(
            try bench.files() == ["src/code": "2", "src/new/a": "c", "src/cache": "b", "db": "rows", "dropped": "a"]
        )
    }

    @Test func `An executable bit changes when the upload changes it, and a container's own stays`() async throws {
        let bench = try Bench()
        let names = ["gains", "loses", "own", "linked", "deleted"]
        let files = Dictionary(uniqueKeysWithValues: names.map { ($0, "a") })
        try await bench.merge(files, executable: ["loses"])
        try bench.write(["outside": "a"], in: bench.root)
        try FileSystem.setMode(bench.volume + "/own", 0o755)
        for name in ["linked", "deleted"] { try FileSystem.removeAll("\(bench.volume)/\(name)") }
        try FileSystem.link(bench.volume + "/linked", to: "../outside")
        try await bench.merge(files, executable: ["gains", "linked", "deleted"])
        let executable = try FileSystem.tree(at: bench.root).filter {
            $0.status.kind == .file && $0.status.mode & 0o111 != 0 && !$0.path.hasPrefix("/upload")
        }
        #expect(executable.map(\.path).sorted() == ["/volume/gains", "/volume/own"])
    }

    @Test func `A file that both sides have changed stops the merge before any change`() async throws {
        let bench = try Bench()
        try await bench.merge(["a": "1", "db": "empty"])
        try bench.write(["db": "rows"], in: bench.volume)
        let error = await #expect(throws: ContainerError.self) {
            try await bench.merge(["a": "2", "db": "other rows"])
        }
        #expect(error?.reason.hasPrefix("db has changed both") == true)
        #expect(try bench.files() == ["a": "1", "db": "rows"])
        try await bench.merge(["a": "2"])
        #expect(try bench.files() == ["a": "2", "db": "rows"])
    }

    @Test func `A rollback brings back old files, but replaces nothing that a container has written`() async throws {
        let bench = try Bench()
        let first = bench.root + "/first"
        try bench.write(["code": "1", "fetched": "a", "edited": "a"], in: first)
        try await bench.filler().merge(first)
        try bench.write(["fetched": "a, rows"], in: bench.volume)
        try await bench.merge(["code": "2", "fetched": "a, rows", "edited": "b"])
        try bench.write(["edited": "b, rows"], in: bench.volume)
        try await bench.filler().merge(first)
        #expect(try bench.files() == ["code": "1", "fetched": "a, rows", "edited": "b, rows"])
        try await bench.merge(["code": "3", "fetched": "a, rows", "edited": "b"])
        #expect(try bench.files() == ["code": "3", "fetched": "a, rows", "edited": "b, rows"])
    }

    @Test func `Starts that merge the same upload at once all succeed`() async throws {
        let bench = try Bench()
        let files = Dictionary(uniqueKeysWithValues: (0..<20).map { ("a/\($0)", "\($0)") })
        let upload = bench.root + "/upload"
        try bench.write(files, in: upload)
        let filler = try bench.filler()
        try await withThrowingTaskGroup(of: Void.self) { group in
            for _ in 0..<3 { group.addTask { try await filler.merge(upload) } }
            try await group.waitForAll()
        }
        #expect(try bench.files() == files)
    }

    @Test func `A link in the volume leads no file out of it`() async throws {
        let bench = try Bench()
        try await bench.merge(["src/a": "1"])
        try bench.write([:], in: bench.root + "/outside")
        try FileSystem.removeAll(bench.volume + "/src")
        try FileSystem.link(bench.volume + "/src", to: bench.root + "/outside")
        await #expect(throws: ContainerError.self) { try await bench.merge(["src/a": "2"]) }
        #expect(try FileSystem.list(bench.root + "/outside") == [])
    }

    @Test func `Only an empty volume gets the files of the image`() async throws {
        let bench = try Bench()
        let image = bench.root + "/image"
        try bench.write(["lib/a": "1", "b": "2"], in: image)
        try FileSystem.setMode(image + "/b", 0o4750)
        try await bench.filler().fillIfEmpty(from: image) { ($0.user, $0.group) }
        #expect(try bench.files() == ["lib/a": "1", "b": "2"])
        #expect(FileSystem.status(bench.volume + "/b")?.mode == 0o750)
        #expect(FileSystem.status(bench.volume + "/b")?.modified == FileSystem.status(image + "/b")?.modified)
        try FileSystem.removeAll(bench.volume + "/b")
        try await bench.filler().fillIfEmpty(from: image) { ($0.user, $0.group) }
        #expect(try bench.files() == ["lib/a": "1"])
    }

    @Test func `An interrupted filling is finished at the next start`() async throws {
        let bench = try Bench()
        try bench.write(["a": "1"], in: bench.volume)
        try bench.write(["b": "2"], in: bench.root + "/work/image-files")
        try await bench.filler().fillIfEmpty(from: bench.root + "/image") { ($0.user, $0.group) }
        #expect(try bench.files() == ["a": "1", "b": "2"])
    }
}
