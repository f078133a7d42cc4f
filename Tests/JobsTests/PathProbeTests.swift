import Dispatch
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
