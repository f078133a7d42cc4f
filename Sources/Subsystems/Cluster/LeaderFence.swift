package import ClusterState
import Jobs
import LinuxSystem
package import Logging
import Raft
import Synchronization

/// Keeps this node's right to run containers alive by asking the leader for it, and writes its end where the shims see
/// it.
///
/// A cluster of one has nobody who could run a job a second time, so its right does not end.
package final class LeaderFence: Fence {
    private struct State {
        var authority: NodeAuthority
        /// Whether this member is the whole group, as of the last look.
        var isAlone: Bool
        /// Until when the shims let containers run, as far as this agent knows: its own word, or that of the agent
        /// before it.
        var promised: ContinuousClock.Instant
        var problem: String?
    }

    private let state: Mutex<State>
    private let lease: LeaseFile
    private let logger: Logger
    let configuration: FencingConfiguration
    private let clock: @Sendable () -> ContinuousClock.Instant

    /// `clock` is the one by which the leader is asked.
    package init(
        _ configuration: FencingConfiguration,
        lease: LeaseFile,
        isAlone: Bool,
        logger: Logger,
        clock: @escaping @Sendable () -> ContinuousClock.Instant = { .now }
    ) {
        self.configuration = configuration
        self.lease = lease
        self.logger = logger
        self.clock = clock
        // What an agent before this one promised stands: containers go on while this one finds its cluster again.
        let found = try? lease.read()
        var promised = clock()
        if case .until(let nanoseconds)? = found {
            promised += .nanoseconds(max(0, nanoseconds - BootClock.nanoseconds()))
        }
        state = Mutex(
            State(authority: NodeAuthority(configuration: configuration), isAlone: isAlone, promised: promised)
        )
        if isAlone || found == .unlimited { write(newlyJoined: !isAlone) }
    }

    package var mayRun: Bool { state.withLock { $0.isAlone || $0.authority.mayRun(at: clock()) } }

    package var hasExpired: Bool {
        state.withLock { !$0.isAlone && !$0.authority.mayRun(at: clock()) && $0.promised <= clock() }
    }

    package var isUnlimited: Bool { state.withLock { $0.isAlone } }

    /// Keeps to the time of this node's site; false while containers have been promised more than that.
    @discardableResult
    func keep(to timeout: Duration) -> Bool {
        state.withLock { state in
            state.authority.keep(to: timeout, at: clock())
            return !state.isAlone && state.problem == nil && state.authority.allows(state.promised, at: clock())
        }
    }

    /// Takes note of how things stand in the group; a leader's answer comes with the time at which it was asked for.
    func note(isAlone: Bool, applied: LogIndex, answer: (index: LogIndex, sent: ContinuousClock.Instant)? = nil) {
        let wasAlone = state.withLock { state in
            defer { state.isAlone = isAlone }
            if let answer { state.authority.granted(index: answer.index, toRequestSentAt: answer.sent, at: clock()) }
            state.authority.applied(through: applied)
            return state.isAlone
        }
        write(newlyJoined: wasAlone && !isAlone)
    }

    /// Writes the end of the right to run; one that is not alone any more has a whole timeout to hear from a leader.
    private func write(newlyJoined: Bool) {
        let problem: String? = state.withLock { state in
            do {
                if state.isAlone {
                    try lease.setUnlimited()
                } else if newlyJoined {
                    state.promised = clock() + configuration.partitionTimeout
                    try lease.extend(until: state.promised, by: clock)
                } else if let deadline = state.authority.deadline, deadline > state.promised {
                    state.promised = deadline
                    try lease.extend(until: deadline, by: clock)
                } else if let deadline = state.authority.deadline, !state.authority.allows(state.promised, at: clock())
                {
                    try lease.shorten(to: deadline, by: clock)
                    state.promised = deadline
                }
                state.problem = nil
                return nil
            } catch {
                defer { state.problem = "\(error)" }
                return state.problem == "\(error)" ? nil : "\(error)"
            }
        }
        if let problem { logger.error("lease.write.failed", metadata: ["error": "\(problem)"]) }
    }
}
