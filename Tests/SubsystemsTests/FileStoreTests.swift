import JobModel
import Digests
import Glibc
import LinuxSystem
import Testing

@testable import Files

/// A store in a folder that goes with it.
final class ScratchStore: Sendable {
    static let owner = UserID(rawValue: "ada")
    let folder = "/tmp/godwit-files-\(UInt64.random(in: 0 ... .max))"
    let store: FileStore

    init(limit: ByteCount = .zero, reserve: ByteCount = .zero) {
        store = FileStore(folder: folder, limit: limit, reserve: reserve)
    }

    deinit { try? FileSystem.removeAll(folder) }

    func add(_ bytes: [UInt8], expecting digest: String? = nil) async throws -> FileStore.Entry {
        let entry = store.entry("new", of: Self.owner)
        return try await store.withLock(entry) {
            try store.writer(to: entry).append(bytes)
            return store.entry(try await store.commit(entry, of: Self.owner, expecting: digest), of: Self.owner)
        }
    }
}

struct FileStoreTests {
    private let scratch = ScratchStore(limit: .kibibytes(250))

    @Test func `A file with a wrong digest is rejected, and a retry succeeds`() async throws {
        let digest = try RunningDigest.of(text: "right")
        await #expect(throws: FileProblem.self) { try await scratch.add(Array("wrong".utf8), expecting: digest) }
        #expect(!scratch.store.entry(digest, of: ScratchStore.owner).hasContent)
        #expect(
            try await FileSystem.readText(scratch.add(Array("right".utf8), expecting: digest).contentPath) == "right"
        )
        #expect(!scratch.store.entry(digest, of: UserID(rawValue: "bo")).hasContent)
    }

    @Test func `Unneeded files are evicted in LRU order, but not within an hour of their use`() async throws {
        var entries: [FileStore.Entry] = []
        for byte in 0..<4 as Range<UInt8> {
            entries.append(try await scratch.add([UInt8](repeating: byte, count: 100 << 10)))
        }
        let now = try #require(FileSystem.status(entries[3].contentPath)?.modified)
        for (rank, entry) in entries.enumerated() {
            let used = timeval(tv_sec: Int(now.seconds) - 10 + rank, tv_usec: 0)
            #expect(unsafe utimes(FileSystem.parent(of: entry.contentPath), [used, used]) == 0)
        }
        for (hours, left) in [(0, [0, 1, 2, 3]), (2, [0, 2, 3]), (8 * 24, [0])] {
            scratch.store.collectGarbage(keeping: [entries[0]], now: now + .seconds(hours * 3600))
            #expect(entries.indices.filter { entries[$0].hasContent } == left, "after \(hours) h")
        }
    }

    @Test func `A file cannot use the disk's reserve`() async throws {
        let full = ScratchStore(reserve: .bytes(1 << 60))
        let problem = await #expect(throws: FileProblem.self) {
            try await full.add(.init(repeating: 0, count: 4 << 20))
        }
        #expect(problem?.description.contains("free disk space") == true)
    }

    @Test func `An archive is unpacked whole or not at all, and gives no rights`() async throws {
        let root = "\(scratch.folder)/root"
        try FileSystem.createFolder(root)
        try FileSystem.writeAtomically(String(repeating: "x", count: 20_000), to: "\(root)/tool")
        #expect(unsafe chmod("\(root)/tool", 0o4700) == 0)
        let tar = ProgramCommand("tar", ["-cC", root, "--owner=7", "tool"])
        let archive = try await ProcessRunner.run(tar, timeout: .seconds(60)).output
        let tool = try #require(FileSystem.status(await scratch.store.unpacked(scratch.add(archive)) + "/tool"))
        #expect(tool.mode & 0o7777 == 0o755 && tool.user == getuid())
        let cut = try await scratch.add(Array(archive.prefix(10_000)))
        for _ in 0..<2 { await #expect(throws: FileProblem.self) { try await scratch.store.unpacked(cut) } }
    }
}
