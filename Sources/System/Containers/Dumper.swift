internal import JobModel
internal import LinuxSystem

/// One run of runc and CRIU, which may begin while its container still runs.
///
/// They take some tens of milliseconds to start. CRIU reads its options before it looks at the container, so it is held
/// up there until the container is frozen.
final class Dumper {
    private let body: @Sendable () async throws -> Void
    private var begun: (gate: FileGate, task: Task<Void, any Error>)?

    init(_ body: @escaping @Sendable () async throws -> Void) { self.body = body }

    /// Returns when CRIU waits at the file with its options, after a second, or at once where it cannot be held up.
    func begin(heldAt options: String) async {
        guard let gate = FileGate(options) else { return }
        begun = (gate, Task(name: "dump") { [body] in try await body() })
        _ = await onThread { gate.waitForSomebody(within: .seconds(1)) }
    }

    /// Throws when CRIU may have dumped the container before it was frozen: its layer would be of a later moment.
    func requireHeld(_ id: ContainerID) throws(ContainerError) {
        guard begun?.gate.hasHeld == false else { return }
        throw ContainerError(
            .checkpointFailed,
            "The container \(id) could not be checkpointed and runs on: its agent was stalled for too long.",
            remedy: "Try again, and look at the load of this node."
        )
    }

    /// Lets CRIU do its work on the frozen container; says how long that took from now on.
    func finish() async throws -> Duration {
        let start = ContinuousClock.now
        begun?.gate.open()
        if let begun { try await begun.task.value } else { try await body() }
        return start.duration(to: .now)
    }

    /// Has CRIU end before it touches the container, by an option that it refuses; nothing stops it half-way.
    func abandon() async {
        begun?.gate.open(showing: "called-off\n")
        _ = await begun?.task.result
    }
}
