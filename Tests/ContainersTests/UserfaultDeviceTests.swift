import LinuxSystem
import Testing

@testable import Containers

struct UserfaultDeviceTests {
    @Test func `Post-copy in a user namespace needs the library and the device`() throws {
        let folder = "/tmp/godwit-userfault-test-\(UInt64.random(in: 0 ... .max))"
        try FileSystem.createFolder(folder + "/bin")
        defer { try? FileSystem.removeAll(folder) }
        let criu = folder + "/bin/criu"
        #expect(UserfaultDevice.blocker(criu: criu, device: "/dev/null")?.hasPrefix("this node's CRIU") == true)
        try FileSystem.writeAtomically("", to: folder + "/userfaultfd.so")
        #expect(UserfaultDevice.blocker(criu: criu, device: "/dev/null") == nil)
        #expect(UserfaultDevice.blocker(criu: criu, device: folder + "/absent") != nil)
    }
}
