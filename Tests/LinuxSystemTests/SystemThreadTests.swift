import LinuxSystem
import Testing

struct SystemThreadTests {
    /// The threads that it starts inherit this, the client's event loop among them.
    @Test func `A thread that starts on another CPU may use all CPUs`() async throws {
        let count: Int = try await withCheckedThrowingContinuation { continuation in
            do {
                try SystemThread.startOnOtherCPU(name: "test") {
                    continuation.resume(returning: Machine.processorCount)
                }
            } catch {
                continuation.resume(throwing: error)
            }
        }
        #expect(count == Machine.processorCount)
    }
}
