import Checkpointing
import JobModel

/// Bounds the restores that run at once on a node, since each unpacks its images into memory and has a timeout.
@NodeActor final class RestoreQueue {
    /// The running restores, and then the waiting ones in the order of their arrival.
    ///
    /// A stream finishes when its restore may begin, or yields the reason for an abort.
    private var entries: [(job: JobID, wait: AsyncStream<String>.Continuation)] = []

    nonisolated init() {}

    /// Waits until fewer than `limit` restores are ahead, and then runs the shell that `makeShell` returns.
    ///
    /// The shell is made only then, because its timeouts begin with it. It is nil if the wait was aborted.
    func run(
        for runner: JobRunner,
        limit: Int,
        mayWait: Bool = true,
        makeShell: () -> RestoreShell
    ) async -> (outcome: RestoreOutcome, shell: RestoreShell?) {
        let (aborts, wait) = AsyncStream.makeStream(of: String.self)
        entries.insert((runner.job, wait), at: mayWait ? entries.count : 0)
        defer {
            entries.removeAll { $0.job == runner.job }
            for entry in entries.prefix(limit) { entry.wait.finish() }
        }
        if mayWait, entries.count > limit {
            await runner.onAbort { wait.yield($0) }
            for await reason in aborts { return (.blocked(reason), nil) }
        }
        let shell = makeShell()
        // The inner task is never cancelled, because an aborted shell must go on to remove its container.
        let restore = Task<RestoreOutcome, any Error>(name: "restore.wait") {
            await Task(name: "restore.run") { await shell.run() }.value
        }
        let outcome = try? await StartWaiter(runner: runner, plan: shell.plan).wait(for: restore) { shell.abort($0) }
        return (outcome ?? .blocked("\(AbandonedWork())"), shell)
    }
}
