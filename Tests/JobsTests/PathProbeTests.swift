import Dispatch
import LinuxSystem
import ResourceSamples
import Synchronization
import Testing

@testable import Jobs

@Suite(.timeLimit(.minutes(5)))
struct PathProbeTests {
    @Test func theFirstMissingPathIsNamed() async {
        let probe = PathProbe(timeout: .seconds(240))
        #expect(await probe.firstMissing(of: ["/usr", "/no/such", "/no/other"], within: .seconds(240)) == "/no/such")
        #expect(await probe.firstMissing(of: ["/usr"], within: .seconds(240)) == nil)
    }

    @Test func anEmptyMountPointOfFstabIsAFault() async throws {
        let folder = "/tmp/godwit-fstab-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileSystem.removeAll(folder) }
        for name in ["nfs", "old"] { try FileSystem.createFolder("\(folder)/\(name)") }
        try FileSystem.replace(
            folder + "/fstab",
            with: "a:/\t\(folder)/nfs/ nfs rw 0 0\n#a:/ \(folder)/old nfs rw 0 0\n"
        )
        let probe = PathProbe(timeout: .seconds(240), fstab: folder + "/fstab")
        #expect(try await probe.state(of: folder + "/nfs") == .unresponsive(place: folder + "/nfs"))
        #expect(try await probe.state(of: folder + "/old") == .present)
    }

    @Test func aFailedAutomountDiffersFromAMissingFile() async throws {
        let table = """
            2 1 0:2 / /no/home rw - autofs auto.home rw,fd=7,indirect
            3 2 0:3 / /no/home/bob rw - nfs4 a:/bob rw
            4 1 0:4 / /no/apps rw - autofs systemd-1 rw,fd=8,direct

            """
        let bytes = Array(table.utf8)
        let mounts = try MountEntry.parse(bytes.span)
        let probe = PathProbe(timeout: .seconds(240), readMounts: { mounts })
        #expect(try await probe.state(of: "/no/home/ada/a") == .automountFailed(place: "/no/home/ada"))
        #expect(try await probe.state(of: "/no/apps/a") == .automountFailed(place: "/no/apps"))
        #expect(try await probe.state(of: "/no/home/bob/a") == .missing)
    }

    @Test func aHungMountIsBlamedThroughALinkAndBlocksOneThread() async throws {
        let server = DispatchSemaphore(value: 0)
        let entered = Mutex(0)
        let probe = PathProbe(timeout: .seconds(5)) { path in
            if path.hasPrefix("/proc/") {
                entered.withLock { $0 += 1 }
                server.wait()
            }
            return path == "/dev/link" ? "../proc/a" : nil
        }
        defer { server.signal() }
        #expect(try await probe.state(of: "/dev/link") == .unresponsive(place: "/proc"))
        #expect(try await probe.state(of: "/proc/b") == .unresponsive(place: "/proc"))
        #expect(try await probe.state(of: "/dev/null") == .present)
        #expect(entered.withLock { $0 } == 1)
    }
}
