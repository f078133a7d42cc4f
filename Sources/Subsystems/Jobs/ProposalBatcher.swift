import JobModel
import ClusterState
import Replication

/// Batches the reports of many jobs: those that arrive while a proposal is in flight are proposed together.
@NodeActor final class ProposalBatcher {
    private typealias Report = (commands: [Command], continuation: CheckedContinuation<[Outcome], any Error>)

    /// How long a report waits for the proposal in flight, which may have been sent to a leader that has died.
    private static let delay = Duration.milliseconds(50)
    private static let reportLimit = 32

    private let replica: Replica
    private var pendingReports: [Report] = []
    private var inFlight = 0
    private var timer: Task<Void, any Error>?

    nonisolated init(replica: Replica) { self.replica = replica }

    /// Like `Replica.propose`; a report is sent at once if none is in flight.
    func propose(_ commands: [Command]) async throws -> [Outcome] {
        guard inFlight > 0 else { return try await send(commands) }
        do {
            return try await withCheckedThrowingContinuation { enqueue((commands, $0)) }
        } catch is Refusal {
            // The refusal may concern another report in the batch, so retry this one alone.
            return try await send(commands)
        }
    }

    private func enqueue(_ report: Report) {
        pendingReports.append(report)
        guard pendingReports.count < Self.reportLimit else { return flush() }
        guard timer == nil else { return }
        timer = Task(name: "node.reports.delay") {
            try await Task.sleep(for: Self.delay)
            flush()
        }
    }

    private func send(_ commands: [Command]) async throws -> [Outcome] {
        inFlight += 1
        defer {
            inFlight -= 1
            flush()
        }
        return try await replica.propose(commands)
    }

    private func flush() {
        timer.take()?.cancel()
        guard !pendingReports.isEmpty else { return }
        let reports = exchange(&pendingReports, with: [])
        // The task is detached, so that the batch is not attributed to the user whose request triggered the flush.
        Task.detached(name: "node.reports") { await self.proposeBatch(reports) }
    }

    private func proposeBatch(_ reports: [Report]) async {
        do {
            var outcomes = try await send(reports.flatMap(\.commands))[...]
            for (commands, continuation) in reports {
                continuation.resume(returning: Array(outcomes.prefix(commands.count)))
                outcomes = outcomes.dropFirst(commands.count)
            }
        } catch {
            for report in reports { report.continuation.resume(throwing: error) }
        }
    }
}
