internal import LinuxSystem
internal import Synchronization

/// A node's right to store the output of one container where others see it.
///
/// Every step that makes output visible asks the permit of its task first, because a lease can expire during a long
/// copy. Without a permit, as when a user has kept output stored, nothing waits.
package final class WritePermit: Sendable {
    /// What the node knows of the container's job.
    package enum Ownership: Sendable {
        case owned
        /// It has no lease, so the job may have run elsewhere.
        case unknown
        case superseded
    }

    /// The job has ended or has gone on without this container.
    package struct Superseded: Error {}

    /// That of the running task.
    @TaskLocal package static var current: WritePermit?

    /// Differs between the attempts of a job.
    let name: String
    private let ownership: @Sendable () async -> Ownership
    private let isCancelled = Atomic(false)
    private let wasSuperseded = Atomic(false)

    package init(name: String, ownership: @escaping @Sendable () async -> Ownership) {
        self.name = name
        self.ownership = ownership
    }

    /// Whether it has refused a write for good.
    package var isSuperseded: Bool { wasSuperseded.load(ordering: .relaxed) }

    /// Runs `body` under this permit once the node has a lease; nil if the container is superseded before its end.
    package func run<Value: Sendable>(_ body: @Sendable () async throws -> Value) async rethrows -> Value? {
        // After a cancellation the body still runs, so that it keeps what it may not store.
        try? await require()
        guard !isSuperseded else { return nil }
        let value = try await withTaskCancellationHandler {
            try await Self.$current.withValue(self) { try await body() }
        } onCancel: {
            isCancelled.store(true, ordering: .relaxed)
        }
        return isSuperseded ? nil : value
    }

    /// Waits until the node has a lease, and throws unless the job is still this container's.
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
        let answer = Answer()
        Task(name: "output.permit") {
            do { try await require() } catch { answer.failure.withLock { $0 = error } }
            answered.signal()
        }
        while !answered.wait(within: .seconds(60)) {}
        if let failure = answer.failure.withLock({ $0 }) { throw failure }
    }

    private final class Answer: Sendable {
        let failure = Mutex<(any Error)?>(nil)
    }
}
