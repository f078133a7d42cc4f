package import ClusterModel
import LinuxSystem

/// An agent's access to its batch system, with a cache that allows one query per interval.
package actor BatchQueue {
    /// The answer to one query.
    package struct Listing: Sendable {
        /// When the query began.
        ///
        /// Every job accepted before then is listed, unless the batch system has purged it.
        package let startedAt: Timestamp
        /// The jobs by token, which the tasks of an array share.
        package let jobs: [String: [BatchJob]]

        package init(startedAt: Timestamp, jobs: [BatchJob]) {
            self.startedAt = startedAt
            self.jobs = Dictionary(grouping: jobs, by: \.token)
        }
    }

    /// The file in which site administrators can set a minimum query interval for all agents on the machine.
    package static let siteIntervalFile = "/etc/godwit/batch-interval"

    /// The commands for submitting and cancelling.
    ///
    /// Use ``listing()`` for queries.
    package nonisolated let commands: any BatchCommands
    /// The minimum time between two queries.
    package nonisolated let interval: Duration
    private let now: @Sendable () -> Timestamp
    private var lastQuery: (began: ContinuousClock.Instant, answer: Task<Result<Listing, BatchError>, Never>)?
    private var isQuerying = false

    package init(
        _ commands: any BatchCommands,
        interval: Duration,
        now: @escaping @Sendable () -> Timestamp = { WallClock.now() }
    ) {
        self.commands = commands
        self.interval = interval
        self.now = now
    }

    /// Queries the batch system, or returns the cached result or error if it is younger than ``interval``.
    package func listing() async throws(BatchError) -> Listing {
        if let lastQuery, isQuerying || lastQuery.began.duration(to: .now) < interval {
            return try await lastQuery.answer.value.get()
        }
        isQuerying = true
        // The query runs in its own task, so that cancelling one caller does not fail the other callers that wait for
        // it.
        let answer = Task(name: "batch.query") { () -> Result<Listing, BatchError> in
            defer { isQuerying = false }
            let began = now()
            do throws(BatchError) {
                return .success(Listing(startedAt: began, jobs: try await commands.query()))
            } catch {
                return .failure(error)
            }
        }
        lastQuery = (.now, answer)
        return try await answer.value.get()
    }

    /// How long until ``listing()`` queries again.
    package var timeUntilNextQuery: Duration {
        lastQuery.map { max(.zero, interval - $0.began.duration(to: .now)) } ?? .zero
    }
}
