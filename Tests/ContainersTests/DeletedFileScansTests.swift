import JobModel
import LinuxSystem
import Testing

@testable import Containers

@Suite struct DeletedFileScansTests {
    @Test func `A blocked scan is not repeated, and its container is charged with the lost space`() throws {
        let scans = DeletedFileScans(timeout: .milliseconds(20), blockedAfter: .zero)
        let id = ContainerID(rawValue: "a")
        let release = try ThreadEvent()
        defer { release.signal() }
        let first = try scans.result(for: id, target: "", free: .mebibytes(100)) {
            _ = release.wait(within: .seconds(600))
            return DeletedFiles()
        }
        let second = try scans.result(for: id, target: "", free: .mebibytes(90)) { DeletedFiles() }
        #expect(first == nil)
        #expect(second == nil)
        #expect(scans.unmeasuredBytes(of: id, free: .mebibytes(70)) == .mebibytes(30))
    }
}
