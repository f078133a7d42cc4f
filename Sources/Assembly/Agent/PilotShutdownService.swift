import ClusterModel
import ClusterState
import Jobs
import LinuxSystem
import Replication
import ServiceLifecycle
import Waiting

/// Saves a pilot's jobs and their output when the batch system ends its allocation early.
///
/// A pilot is an agent that runs inside a batch allocation. This service is shut down before the agent's other
/// services, because it needs them to save the jobs.
struct PilotShutdownService: Service {
    /// The time allowed for saving jobs.
    ///
    /// By default Slurm sends SIGKILL 30 s after SIGTERM.
    private static let limit = Duration.seconds(25)
    /// The shorter wait for a pilot that is already drained.
    ///
    /// The leader has most likely stopped such a pilot itself, so no further updates will arrive.
    private static let drainedLimit = Duration.seconds(2)

    let node: NodeID
    let replica: Replica
    let controller: NodeController

    func run() async throws {
        try? await gracefulShutdown()
        guard await isInUse else { return }
        let state = await replica.state
        let isDrained = state.machines[node]?.power == .draining && state.jobsLeft(on: node).isEmpty
        let end = ContinuousClock.now + (isDrained ? Self.drainedLimit : Self.limit)
        // Tell the leader not to place the jobs here again. This runs in the background, so that it does not delay
        // their checkpoints.
        let notice = Task(name: "pilot.reclaim") {
            await bestEffort("report the end of the allocation") {
                try await replica.propose(.machine(.reclaim(node, time: WallClock.now())))
            }
        }
        defer { notice.cancel() }
        await controller.stopJobsForShutdown(within: Self.limit)
        // Wait until the leader has fetched the jobs' output, which it shows by stopping this machine.
        _ = try? await waitUntil(within: end - .now, every: .milliseconds(100)) { await !isInUse }
    }

    private var isInUse: Bool {
        get async { await replica.state.machines[node].map { $0.power == .on || $0.power == .draining } ?? false }
    }
}
