package import ClusterState
import Jobs
import LinuxSystem
package import Logging
import Raft
import Synchronization

/// Tracks this node's lease from the leader, and writes its expiry to a file for the containers' supervisors (shims).
///
/// A single node has an unlimited lease, because no other node could start its jobs a second time.
package final class LeaderFence: Fence {
    private struct State {
        var nodeLease: NodeLease
        /// Whether this was the only member at the last pass.
        var isSingleNode: Bool
        /// The expiry that the shims know, written by this process or the previous one.
        var writtenExpiry: ContinuousClock.Instant
        var problem: String?
        var scale = ClusterScale()
    }

    private let state: Mutex<State>
    private let lease: LeaseFile?
    private let logger: Logger
    let configuration: FencingConfiguration
    private let clock: @Sendable () -> ContinuousClock.Instant

    /// `clock` must be the one that times the lease requests; a node without containers needs no `lease` file.
    package init(
        _ configuration: FencingConfiguration,
        lease: LeaseFile?,
        isAlone: Bool,
        logger: Logger,
        clock: @escaping @Sendable () -> ContinuousClock.Instant = { .now }
    ) {
        self.configuration = configuration
        self.lease = lease
        self.logger = logger
        self.clock = clock
        // The previous process's lease stays valid, so containers keep running while this one rejoins.
        let storedLease = try? lease?.read()
        var writtenExpiry = clock()
        if case .until(let nanoseconds)? = storedLease {
            writtenExpiry += .nanoseconds(max(0, nanoseconds - BootClock.nanoseconds()))
        }
        state = Mutex(
            State(
                nodeLease: NodeLease(configuration: configuration),
                isSingleNode: isAlone,
                writtenExpiry: writtenExpiry
            )
        )
        if isAlone || storedLease == .unlimited { write(newlyJoined: !isAlone) }
    }

    package var mayRun: Bool { state.withLock { $0.isSingleNode || $0.nodeLease.mayRun(at: clock()) } }

    package var hasExpired: Bool {
        state.withLock { !$0.isSingleNode && !$0.nodeLease.mayRun(at: clock()) && $0.writtenExpiry <= clock() }
    }

    package var isUnlimited: Bool { state.withLock { $0.isSingleNode } }

    /// The cluster's size, as the leader reported it with the latest lease.
    package internal(set) var scale: ClusterScale {
        get { state.withLock { $0.scale } }
        set { state.withLock { $0.scale = newValue } }
    }

    /// Applies this site's partition timeout; false while the written lease is still longer than that.
    @discardableResult
    func applySiteTimeout(_ timeout: Duration) -> Bool {
        state.withLock { state in
            state.nodeLease.applySiteTimeout(timeout, at: clock())
            return !state.isSingleNode && state.problem == nil
                && state.nodeLease.allows(state.writtenExpiry, at: clock())
        }
    }

    /// Records whether this node is the only member, its applied log index, and the leader's answer to a lease request.
    func update(isSingleNode: Bool, applied: LogIndex, answer: (index: LogIndex, sent: ContinuousClock.Instant)? = nil)
    {
        let wasAlone = state.withLock { state in
            defer { state.isSingleNode = isSingleNode }
            if let answer {
                state.nodeLease.recordGrant(index: answer.index, toRequestSentAt: answer.sent, at: clock())
            }
            state.nodeLease.recordApplied(through: applied)
            return state.isSingleNode
        }
        write(newlyJoined: wasAlone && !isSingleNode)
    }

    /// Writes the lease's expiry to the file.
    ///
    /// With `newlyJoined`, the node was the only member until now, and gets a full partition timeout to reach a leader.
    private func write(newlyJoined: Bool) {
        let problem: String? = state.withLock { state in
            do {
                if state.isSingleNode {
                    try lease?.setUnlimited()
                } else if newlyJoined {
                    state.writtenExpiry = clock() + configuration.partitionTimeout
                    try lease?.extend(until: state.writtenExpiry, by: clock)
                } else if let deadline = state.nodeLease.deadline, deadline > state.writtenExpiry {
                    state.writtenExpiry = deadline
                    try lease?.extend(until: deadline, by: clock)
                } else if let deadline = state.nodeLease.deadline,
                    !state.nodeLease.allows(state.writtenExpiry, at: clock())
                {
                    try lease?.shorten(to: deadline, by: clock)
                    state.writtenExpiry = deadline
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
