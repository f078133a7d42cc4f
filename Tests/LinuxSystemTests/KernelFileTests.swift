import LinuxSystem
import Testing

@Suite struct KernelFileTests {
    @Test func `every reading is of the present content`() throws {
        let folder = try TemporaryFolder()
        try FileSystem.writeAtomically("first", to: folder("f"))
        let file = try KernelFile(folder("f"))
        var buffer = [UInt8](repeating: 0, count: 8)
        #expect(try file.read(into: &buffer) == 5)
        try FileSystem.writeValue("2nd", to: folder("f"))
        #expect(try file.read(into: &buffer) == 3)
        #expect(String(decoding: buffer.prefix(3), as: UTF8.self) == "2nd")
    }

    @Test func `a file that this kernel lacks is nil, another failure is an error`() throws {
        #expect(try KernelFile.ifPresent("/absent")?.path == nil)
        #expect(try KernelFile.ifPresent(nil)?.path == nil)
        let folder = try TemporaryFolder()
        try FileSystem.writeAtomically("", to: folder("f"))
        #expect(throws: SystemError.self) { try KernelFile.ifPresent(folder("f/below")) }
    }
}
