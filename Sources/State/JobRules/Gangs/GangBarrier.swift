import JobModel
import StateCore

/// The barrier at which the members of a multi-node job (a gang) wait before they are dumped or restored.
///
/// Before a dump, each member locks its network, which blocks incoming packets. No member's checkpoint can then contain
/// a message that was sent after its sender's dump. Before a restore, each member fetches its files, so that all
/// members resume at about the same time.
package enum GangBarrier: String, Sendable, Codable {
    /// This member is ready.
    case reached
    /// All members are ready.
    case open
}

extension JobChange {
    mutating func reachBarrier(_ incarnation: Incarnation, of generation: CheckpointGeneration) throws(Refusal) {
        try require(incarnation)
        let current =
            record.state == .restoring ? record.checkpoints.resumption?.generation : record.checkpoints.open?.generation
        guard current == generation else {
            throw Refusal(.stale, "Checkpoint \(generation) of job \(record.id) is not being taken or restored.")
        }
        // A network lock is lost when its agent exits, so a restarted agent must not rejoin the same checkpoint.
        guard record.checkpoints.barrier == nil || record.state == .restoring else {
            throw Refusal(.stale, "The network of job \(record.id) was locked for checkpoint \(generation) before.")
        }
        record.checkpoints.barrier = record.checkpoints.barrier ?? .reached
    }

    mutating func stopForShutdown() throws(Refusal) {
        guard record.state == .running || record.state == .checkpointing, record.request == nil,
            record.migrations.current == nil
        else {
            throw refuse("it cannot be stopped with a checkpoint now", "Try again.")
        }
        record.request = .checkpoint(stops: true, requested: time, moves: true)
    }
}
