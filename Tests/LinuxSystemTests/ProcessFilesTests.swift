import Glibc
import LinuxSystem
import Testing

@Suite struct ProcessFilesTests {
    let folder: TemporaryFolder
    let files: ProcessFiles

    init() throws {
        folder = try TemporaryFolder()
        try FileSystem.createFolder(folder("root"))
        files = ProcessFiles(root: try PathDescriptor(folder("root")), user: getuid(), group: getgid(), groups: [])
    }

    private func errorCode(of path: String) -> Int32? {
        #expect(throws: SystemError.self) { try files.tail(of: path, limit: 10) }?.code
    }

    @Test func `resolves links inside the root folder`() throws {
        try FileSystem.writeAtomically("inside", to: folder("root/file"))
        try FileSystem.writeAtomically("beyond", to: folder("file"))
        _ = unsafe symlink("../file", folder("root/relative"))
        _ = unsafe symlink(folder("file"), folder("root/absolute"))
        #expect(try files.tail(of: "/relative", limit: 4) == Array("side".utf8))
        #expect(errorCode(of: "/absolute") == ENOENT)
    }

    @Test func `does not wait for a FIFO`() {
        _ = unsafe mkfifo(folder("root/fifo"), 0o644)
        #expect(errorCode(of: "/fifo") == ESPIPE)
    }

    @Test func `obeys permissions even for root`() throws {
        try FileSystem.writeAtomically("0.5", to: folder("root/closed"), mode: 0o200)
        #expect(errorCode(of: "/closed") == EACCES)
    }
}
