internal import JobModel
internal import LinuxSystem

/// Runs runc and CRIU for one dump, starting them in advance so that the container is frozen for less time.
///
/// They take tens of milliseconds to start. CRIU opens its options file before it touches the container, so a file
/// lease (fcntl(2)) on that file blocks CRIU until the container is frozen.
final class Dumper {
    private let body: @Sendable () async throws -> Void
    private var earlyRun: (lease: FileLease, task: Task<Void, any Error>)?

    init(_ body: @escaping @Sendable () async throws -> Void) { self.body = body }

    /// Starts the dump and waits up to 1 s for CRIU to block; does nothing if the file cannot be leased.
    func begin(blockedOn options: String) async {
        guard let lease = FileLease(options) else { return }
        earlyRun = (lease, Task(name: "dump") { [body] in try await body() })
        _ = await onThread { lease.waitForOpener(within: .seconds(1)) }
    }

    /// Throws if the file lease may have expired before the freeze.
    ///
    /// CRIU could then have started too early, and the dumped memory might not match the container's files.
    func requireStillBlocked(_ id: ContainerID) throws(ContainerError) {
        guard earlyRun?.lease.isStillValid == false else { return }
        throw ContainerError(
            .checkpointFailed,
            "The container \(id) could not be checkpointed and keeps running: its agent was stalled for too long.",
            remedy: "Try again, and look at the load of this node."
        )
    }

    /// Lets CRIU dump the frozen container, and returns how long that took.
    func finish() async throws -> Duration {
        let start = ContinuousClock.now
        earlyRun?.lease.release()
        if let earlyRun { try await earlyRun.task.value } else { try await body() }
        return start.duration(to: .now)
    }

    /// Makes CRIU exit before it touches the container, by giving it an invalid option.
    func abandon() async {
        earlyRun?.lease.release(replacingContentWith: "called-off\n")
        _ = await earlyRun?.task.result
    }
}
