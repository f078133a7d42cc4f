import ClusterState
import Synchronization

/// Slows down an agent's periodic reconcile passes while the replicated state and the leader do not change.
///
/// In an idle agent, the wake-ups cost more CPU time than the passes themselves. For `delay` after a change, and while
/// no leader is known, each pass keeps its normal period, so reactions to a change are never delayed.
package final class IdleBackoff: Sendable {
    /// The kinds of change that a pass must react to.
    package enum WakeScope: Sendable {
        /// The leader, and all state except jobs.
        case cluster
        /// The leader, and all state including jobs.
        case jobs
    }

    private struct State {
        var isLeaderKnown = false
        var lastChange: (cluster: ContinuousClock.Instant, jobs: ContinuousClock.Instant) = (.now, .now)
        var sleepers: [UInt64: (scope: WakeScope, task: Task<Void, any Error>)] = [:]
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

    /// Whether ``wait(_:wakingOn:)`` would currently use the idle period.
    package func isIdle(wakingOn scope: WakeScope) -> Bool { state.withLock { isIdle($0, scope) } }

    private func isIdle(_ state: State, _ scope: WakeScope) -> Bool {
        state.isLeaderKnown && (scope == .cluster ? state.lastChange.cluster : state.lastChange.jobs) + delay <= .now
    }

    /// Sleeps until the next ``Ticker`` tick of `period`, or a later one when idle; throws when cancelled.
    ///
    /// A caller with work in progress passes nil as `scope`, and always keeps its period.
    package func wait(_ period: Duration, wakingOn scope: WakeScope?) async throws {
        guard period <= self.period, let scope, let (number, sleeper) = beginIdleSleep(wakingOn: scope) else {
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

    private func beginIdleSleep(wakingOn scope: WakeScope) -> (UInt64, Task<Void, any Error>)? {
        state.withLock { state in
            guard isIdle(state, scope) else { return nil }
            let sleeper = Task(name: "idle backoff") { [period] in try await Ticker.wait(period) }
            state.lastSleeperID += 1
            state.sleepers[state.lastSleeperID] = (scope, sleeper)
            return (state.lastSleeperID, sleeper)
        }
    }

    /// Reports a change; a `cluster` change wakes every sleeper.
    func noteChange(_ changedScope: WakeScope) {
        let sleepers = state.withLock { state in
            state.lastChange.jobs = .now
            if changedScope == .cluster { state.lastChange.cluster = state.lastChange.jobs }
            return state.sleepers.values.filter { changedScope == .cluster || $0.scope == .jobs }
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
    var changesOnlyJobs: Bool {
        switch self {
        case .job(.prune): false
        case .job, .flow, .checkpoint, .copy, .steer, .migration, .function, .gang, .dataset(.reportImage): true
        case .memory: true
        case .attributed(.ofUser(_, let command)), .attributed(.ofNode(_, let command)): command.changesOnlyJobs
        default: false
        }
    }
}
