internal import LinuxSystem
internal import Synchronization

/// Fences a container's output: a node may publish it only while it has a lease and still owns the job.
///
/// A lease can expire during a long copy, so every step that makes output visible first checks the task-local permit. A
/// task without a permit, such as a user's request to store kept output, is not fenced.
package final class WritePermit: Sendable {
    /// Whether the container is still its job's current attempt.
    package enum Ownership: Sendable {
        case owned
        /// The node has no lease, so the job may have run elsewhere.
        case unknown
        case superseded
    }

    /// The job has ended, or continues in another container.
    package struct Superseded: Error {}

    /// The permit of the current task.
    @TaskLocal package static var current: WritePermit?

    /// A name that is unique to this attempt of the job.
    let name: String
    private let ownership: @Sendable () async -> Ownership
    private let isCancelled = Atomic(false)
    private let wasSuperseded = Atomic(false)

    package init(name: String, ownership: @escaping @Sendable () async -> Ownership) {
        self.name = name
        self.ownership = ownership
    }

    /// Whether a write was rejected because the container is superseded.
    package var isSuperseded: Bool { wasSuperseded.load(ordering: .relaxed) }

    /// Waits until the node has a lease, and then runs `body` under this permit.
    ///
    /// Returns nil if the container is superseded before `body` returns.
    package func run<Value: Sendable>(_ body: @Sendable () async throws -> Value) async rethrows -> Value? {
        // Run the body even after a cancellation, so that it can keep the output locally.
        try? await require()
        guard !isSuperseded else { return nil }
        let value = try await withTaskCancellationHandler {
            try await Self.$current.withValue(self) { try await body() }
        } onCancel: {
            isCancelled.store(true, ordering: .relaxed)
        }
        return isSuperseded ? nil : value
    }

    /// Waits until the node has a lease, and throws if this container is no longer the job's current attempt.
    package func require() async throws {
        while true {
            switch await ownership() {
            case .owned: return
            case .superseded:
                wasSuperseded.store(true, ordering: .relaxed)
                throw Superseded()
            case .unknown:
                if isCancelled.load(ordering: .relaxed) { throw CancellationError() }
                try await Task.sleep(for: .milliseconds(100))
            }
        }
    }

    /// As ``require()``, for a thread that may block.
    package func requireBlocking() throws {
        let answered = try ThreadEvent()
        let answer = FailureBox()
        Task(name: "output.permit") {
            do { try await require() } catch { answer.failure.withLock { $0 = error } }
            answered.signal()
        }
        while !answered.wait(within: .seconds(60)) {}
        if let failure = answer.failure.withLock({ $0 }) { throw failure }
    }

    private final class FailureBox: Sendable {
        let failure = Mutex<(any Error)?>(nil)
    }
}
