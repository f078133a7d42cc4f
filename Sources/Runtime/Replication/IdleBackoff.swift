import ClusterState
import Synchronization

/// Slows periodic passes down while the replicated state and the leader do not change.
///
/// Waking an agent costs more than its passes do. For `delay` after a change, and while no leader is known, each pass
/// keeps its normal period, so reactions to a change are never delayed.
package final class IdleBackoff: Sendable {
    /// The kinds of change that a pass must react to.
    package enum Concern: Sendable {
        /// The leader, and all state except jobs.
        case cluster
        /// The leader, and all state including jobs.
        case jobs
    }

    private struct State {
        var isLeaderKnown = false
        var stirred: (cluster: ContinuousClock.Instant, jobs: ContinuousClock.Instant) = (.now, .now)
        var sleepers: [UInt64: (concern: Concern, task: Task<Void, any Error>)] = [:]
        var lastSleeperID: UInt64 = 0
    }

    private let state = Mutex(State())
    private let delay: Duration
    /// The interval between passes when idle, which bounds how late a timer or a changed file is noticed.
    package let period: Duration

    init(after delay: Duration = .seconds(10), period: Duration = .seconds(5)) {
        self.delay = delay
        self.period = period
    }

    /// Whether a task is sleeping beyond its normal period.
    var hasSleepers: Bool { state.withLock { !$0.sleepers.isEmpty } }

    /// Whether ``wait(_:minding:)`` would currently use the idle period.
    package func isIdle(minding concern: Concern) -> Bool { state.withLock { isIdle($0, concern) } }

    private func isIdle(_ state: State, _ concern: Concern) -> Bool {
        state.isLeaderKnown && (concern == .cluster ? state.stirred.cluster : state.stirred.jobs) + delay <= .now
    }

    /// Sleeps until the next ``Ticker`` tick of `period`, or a later one when idle; throws when cancelled.
    ///
    /// A caller with work in progress passes nil as `concern`, and always keeps its period.
    package func wait(_ period: Duration, minding concern: Concern?) async throws {
        guard let concern, let (number, sleeper) = beginNap(minding: concern) else {
            return try await Ticker.wait(period)
        }
        let result = await withTaskCancellationHandler {
            await sleeper.result
        } onCancel: {
            sleeper.cancel()
        }
        state.withLock { $0.sleepers[number] = nil }
        if case .failure = result { try await Ticker.wait(period) }
    }

    private func beginNap(minding concern: Concern) -> (UInt64, Task<Void, any Error>)? {
        state.withLock { state in
            guard isIdle(state, concern) else { return nil }
            let sleeper = Task(name: "idle backoff") { [period] in try await Ticker.wait(period) }
            state.lastSleeperID += 1
            state.sleepers[state.lastSleeperID] = (concern, sleeper)
            return (state.lastSleeperID, sleeper)
        }
    }

    /// Reports a change; a `cluster` change wakes every sleeper.
    func noteChange(_ news: Concern) {
        let sleepers = state.withLock { state in
            state.stirred.jobs = .now
            if news == .cluster { state.stirred.cluster = state.stirred.jobs }
            return state.sleepers.values.filter { news == .cluster || $0.concern == .jobs }
        }
        for sleeper in sleepers { sleeper.task.cancel() }
    }

    func leaderChanged(isKnown: Bool) {
        state.withLock { $0.isLeaderKnown = isKnown }
        noteChange(.cluster)
    }
}

extension Command {
    /// Whether the command changes only jobs.
    var isOfJobs: Bool {
        switch self {
        case .job(.prune): false
        case .job, .flow, .checkpoint, .copy, .steer, .migration, .function, .gang, .dataset(.reportImage): true
        case .attributed(.ofUser(_, let command)), .attributed(.ofNode(_, let command)): command.isOfJobs
        default: false
        }
    }
}
