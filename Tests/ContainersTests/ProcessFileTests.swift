import Glibc
import JobModel
import LinuxSystem
import Testing

@testable import Containers

/// The test's own process stands for the job.
@Suite(.timeLimit(.minutes(5)))
final class ProcessFileTests {
    private let folder = ContainerFolder(path: "/tmp/godwit-files-test-\(UInt64.random(in: 0 ... .max))")
    private var descriptors: [Int32] = []
    private static let header = Array("SQLite format 3".utf8) + [UInt8](repeating: 0, count: 497)
    private static let ownLock = "lock:\t1: FLOCK  ADVISORY  WRITE 7 fe:00:99 0 EOF"

    init() throws {
        for part in [folder.upper, folder.work, folder.skeleton, folder.rootMount, folder.path + "/image"] {
            try FileSystem.createFolder(part)
        }
    }

    deinit {
        for descriptor in descriptors { close(descriptor) }
        try? folder.remove()
    }

    private func open(
        _ path: String,
        in place: ProcessFile.Backing,
        flags: Int32 = O_RDWR,
        content: [UInt8] = header
    ) throws -> ProcessFile {
        try FileSystem.writePlain(content, to: folder.upper + path)
        let descriptor = try OwnedDescriptor(opening: folder.upper + path, flags).release()
        descriptors.append(descriptor)
        return ProcessFile(
            process: getpid(),
            descriptor: descriptor,
            path: path,
            backing: place,
            flags: flags,
            locks: FileLock.parse(Self.ownLock)
        )
    }

    @Test(arguments: [
        ("1: -> FLOCK  ADVISORY  WRITE 8 fe:00:99 0 EOF", O_RDONLY, true),
        ("1: -> OFDLCK ADVISORY  WRITE -1 fe:00:99 0 EOF", O_RDWR, true),
        ("2: POSIX  ADVISORY  READ 8 fe:00:99 128 128", O_RDWR, true),
        ("2: FLOCK  ADVISORY  READ 8 fe:00:99 0 EOF", O_RDONLY, false),
        ("1: -> FLOCK  ADVISORY  WRITE 7 fe:00:99 0 EOF", O_RDWR, false),
        ("1: -> FLOCK  ADVISORY  WRITE 8 fe:00:100 0 EOF", O_RDWR, false),
    ])
    func `Locks are not released to another writer`(line: String, flags: Int32, isRefused: Bool) throws {
        let file = try open("/a", in: .mount, flags: flags)
        let passed: Void? = try? MountedFiles.requireUncontended([file], among: FileLock.parse(line)) { $0 != 7 }
        #expect((passed == nil) == isRefused)
    }

    @Test(arguments: [false, true])
    func `A moved database is reported only if it is opened beside its old connection`(isClosed: Bool) async throws {
        let old = try open("/db", in: .mount)
        // It keeps the watch alive, and is opened again last.
        let other = try open("/other", in: .mount)
        let watch = try ReopenWatch([old, other])
        if isClosed { _ = fcntl(old.descriptor, F_SETFL, O_RDWR) }
        let paths = ["/db", "/other"].map { folder.upper + $0 }
        try SystemThread.start(name: "opener") { for path in paths { _ = try? OwnedDescriptor(opening: path, O_RDWR) } }
        let reopened = await onThread {
            watch.wait {
                [getpid()]
            } files: { process in
                [old, other].map {
                    let flags = fcntl($0.descriptor, F_GETFL)
                    return ProcessFile(
                        process: process,
                        descriptor: $0.descriptor,
                        path: $0.path,
                        backing: .mount,
                        flags: flags,
                        locks: []
                    )
                }
            }
        }
        #expect(reopened == (isClosed ? "/other" : "/db"))
    }

    @Test func `A small locked file in a mount is taken to guard other files`() throws {
        #expect(try open("/pid", in: .mount, content: Array("7\n".utf8)).isLockFile())
        #expect(try !open("/db", in: .mount).isLockFile())
        #expect(try !open("/own", in: .layer, content: []).isLockFile())
    }

    @Test func `A locked file that has changed and a database that was replaced are noticed`() throws {
        let files = [try open("/log", in: .mount, content: [1]), try open("/db", in: .mount)]
        try MountedFiles(files).write(in: folder.path)
        let mounted = try #require(MountedFiles.read(in: folder.path))
        try mounted.verify(files)
        try FileSystem.writePlain([1, 2], to: folder.upper + "/log")
        #expect(throws: ContainerError.self) { try mounted.verify(files) }
        try FileSystem.removeAll(folder.upper + "/db")
        let other = try open("/db", in: .mount)
        let error = #expect(throws: ContainerError.self) { try mounted.verify([other]) }
        #expect(error?.reason.contains("another inode number") == true)
    }

    @Test func `Databases are found, and one that cannot be kept is refused`() async throws {
        let folder = folder
        let files = [
            try open("/db", in: .layer), try open("/new", in: .layer, flags: O_RDWR | O_NOFOLLOW, content: []),
            try open("/read", in: .layer, flags: O_RDONLY), try open("/text", in: .layer, content: [1]),
        ]
        let kept = try await PreservedInodes.find(among: files, in: folder).files
        #expect(kept.map(\.path) == ["/db", "/new"] && kept.map(\.isRequired) == [true, false])
        #expect(FileSystem.hardLink(folder.upper + "/twin", to: folder.upper + "/db"))
        for file in [files[0], try open("/shm", in: .memory)] {
            await #expect(throws: ContainerError.self) { try await PreservedInodes.find(among: [file], in: folder) }
        }
    }

    @Test func `Databases get their inode numbers back, and paths out of the layer are ignored`() async throws {
        let folder = folder
        let numbers: [String: UInt64] = ["/a": 1, "/b": 2, "/same as b": 2, "/large": 1 << 35 + 127]
        for path in Array(numbers.keys) + ["/../outside"] {
            try FileSystem.writeReadable(Array(path.utf8), to: folder.upper + path)
        }
        try FileSystem.link(folder.upper + "/link", to: "..")
        let listed = numbers.merging(["/../outside": 8, "/link/outside": 9]) { $1 }
        try PreservedInodes(files: listed.map { .init(path: $0.key, inode: $0.value, isRequired: true) }).write(
            in: folder.path
        )
        let held = try await PreservedInodes.restore(from: folder.path, in: folder) {
            try folder.mountLayers(over: folder.path + "/image", mappedBy: nil)
        }
        for (path, number) in numbers {
            let status = FileSystem.status(folder.rootMount + path)
            #expect(status?.inode == number && status?.mode == 0o644)
            #expect(try FileSystem.readText(folder.upper + path) == path)
        }
        #expect(try FileSystem.list(folder.rootMount).count == 5)
        #expect(held.count == 4)
    }

    @Test func `Sleeping threads do not count in the wait for pages`() {
        #expect(PageWait.share(ofWaitChannels: ["do_wait", "handle_userfault", "0"]) == 0.5)
        #expect(PageWait.share(ofWaitChannels: ["do_wait"]) == 0)
    }
}
