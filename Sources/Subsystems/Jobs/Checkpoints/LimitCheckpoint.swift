import ClusterState
import JobModel
import ResourceSamples

import struct Containers.ContainerAlarm

/// Decides when a container gets the checkpoint from which its job can continue after the time limit.
///
/// The checkpoint precedes the first signal, because a program that has been told to stop would stop again after a
/// restore. The shim's alarm is postponed meanwhile, but only by a short time that the agent has to renew. The limit
/// therefore holds if the agent dies, and a checkpoint that hangs is given up.
struct LimitCheckpoint: Equatable {
    private enum Phase: Equatable {
        case waiting
        /// `generation` is the newest one that had been begun when the checkpoint became due.
        case due(since: Timestamp, generation: CheckpointGeneration)
        case over
    }

    /// The time that a new alarm needs to reach the shim.
    private static let margin = Duration.milliseconds(100)
    /// How much the run times of a gang's members may differ.
    private static let memberSkew = Duration.seconds(10)

    /// The alarm that the job's record asks for.
    private var limit: ContainerAlarm?
    /// When the first signal is due, even if an earlier container has received it.
    private var firstSignal: Timestamp?
    private var delay = Duration.zero
    private var phase = Phase.waiting

    /// The alarm for the shim.
    var alarm: ContainerAlarm? {
        limit.map { ContainerAlarm(end: $0.end + delay, warning: $0.warning, overtime: $0.overtime) }
    }

    /// Whether the checkpoint is to be taken now.
    var isDue: Bool { if case .due = phase { true } else { false } }

    /// Whether the checkpoint also ends the container, since the limit would kill it without a signal.
    ///
    /// The program then writes nothing after the checkpoint, which matters for jobs without a file journal.
    var stopsContainer: Bool { isDue && firstSignal == limit?.killTime }

    /// Whether a further checkpoint would replace a better one, because the program may have been signalled.
    var isOver: Bool { phase == .over }

    /// Sets the job's alarm; `grace` is the time between its warning signal and the limit.
    mutating func setLimit(_ new: ContainerAlarm?, warningGrace grace: Duration?) {
        limit = new
        let signal = new.map { $0.end - (grace ?? .zero) }
        guard signal != firstSignal else { return }
        firstSignal = signal
        delay = .zero
        phase = .waiting
    }

    /// Advances to `now`; `isPossible` says whether the container can be checkpointed, and `memory` is its size.
    mutating func advance(_ record: JobRecord, isPossible: Bool, memory: ByteCount, now: Timestamp) {
        guard let firstSignal, phase != .over else { return }
        // A program needs the time between its warning and the limit, so this checkpoint begins early.
        let share = (record.specification.scheduling.timeLimit ?? .zero) / 60
        let lead = Self.time(for: memory, at: 100, plus: 2) + min(.seconds(30), share)
        let dueTime = firstSignal - (firstSignal == limit?.end ? .zero : lead)
        if now + Self.margin >= firstSignal + delay || isFinished(record, dueTime, memory: memory, now: now) {
            phase = .over
        } else if !isPossible {
            phase = .waiting
        } else if phase == .waiting, now >= dueTime {
            phase = .due(since: now, generation: record.checkpoints.lastGeneration)
        }
        delay = isPossible && phase != .over ? max(.zero, now + postponement(of: record) - firstSignal) : .zero
    }

    /// How far the alarm is kept ahead, which is how long a busy agent may stall, and how late a dead one makes it.
    private func postponement(of record: JobRecord) -> Duration {
        let share = (record.specification.scheduling.timeLimit ?? .zero) / 20
        return isDue ? .seconds(30) : min(.seconds(10), max(.seconds(3), share))
    }

    /// Whether the checkpoint is stored, has failed, or has taken too long.
    private func isFinished(_ record: JobRecord, _ dueTime: Timestamp, memory: ByteCount, now: Timestamp) -> Bool {
        guard case .due(let since, let generation) = phase else { return false }
        if now - since >= Self.time(for: memory, at: 10, plus: 300) { return true }
        guard record.state == .running else { return false }
        // The first member begins the checkpoint of a gang, by its own run time.
        return record.checkpoints.lastGeneration > generation
            || record.role == .member && record.checkpoints.lastAttempt ?? .epoch >= dueTime - Self.memberSkew
    }

    /// The time to store `memory` at a rate in MiB/s, plus some seconds; at most an hour.
    private static func time(for memory: ByteCount, at rate: Int64, plus seconds: Int64) -> Duration {
        .seconds(min(3600, seconds + (memory.rawValue >> 20) / rate))
    }
}

extension JobRunner {
    /// Postpones the time limit while the job's last checkpoint is near or is being taken.
    func advanceLimitCheckpoint(_ record: JobRecord, in state: ClusterState, at moment: Timestamp) {
        guard let status = container, status.exit == nil, status.limitCheckpoint.alarm != nil else { return }
        let isPossible =
            state.hasNewestFormat && state.attemptOwner(of: record).isContinuable
            && record.specification.checkpointsAtTimeLimit && supportsCheckpoints(of: record)
            && record.incarnation == status.key.incarnation
            && (record.state == .running || record.state == .checkpointing)
        let memory = status.recentSamples.last?.memory ?? .zero
        container?.limitCheckpoint.advance(record, isPossible: isPossible, memory: memory, now: moment)
        TimeLimitHook(host: host).sendAlarm(in: context)
    }
}
