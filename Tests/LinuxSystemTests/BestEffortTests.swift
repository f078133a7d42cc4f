import Glibc
import LinuxSystem
import Synchronization
import Testing

struct BestEffortTests {
    private static let lines = Mutex<[String]>([])

    @Test func `A failure is logged without its path, and an expected one is not logged`() async {
        BestEffortLog.bootstrap { step, subject, reason in
            // Other tests in this process share the handler.
            if subject == "best-effort-test" { Self.lines.withLock { $0.append("\(step): \(reason)") } }
        }
        let subject = "best-effort-test"
        bestEffort("succeed", of: subject) {}
        bestEffort("cancel", of: subject) { throw CancellationError() }
        bestEffort("remove", of: subject) { throw SystemError("remove", "/private", code: ENOENT) }
        bestEffort("write", of: subject) { throw SystemError("write", "/private", code: ENOSPC) }
        await bestEffort("flush", of: subject) {
            await Task.yield()
            throw SystemError("fsync", "/private", code: EIO)
        }
        let lines = Self.lines.withLock { $0 }
        #expect(lines == ["write: No space left on device (ENOSPC)", "flush: Input/output error (EIO)"])
    }
}
