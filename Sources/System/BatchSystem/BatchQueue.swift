package import ClusterModel
import LinuxSystem

/// An agent's access to its batch system, with a cache that allows one query per interval.
package actor BatchQueue {
    /// The answer to one query.
    package struct Listing: Sendable {
        /// A job whose submission was answered before this moment is in the list, unless it is forgotten.
        package let began: Timestamp
        /// By token; an array has several.
        package let jobs: [String: [BatchJob]]

        package init(began: Timestamp, jobs: [BatchJob]) {
            self.began = began
            self.jobs = Dictionary(grouping: jobs, by: \.token)
        }
    }

    /// A site's administrators can put a duration into this file; no agent of the machine then queries more often.
    package static let siteIntervalFile = "/etc/godwit/batch-interval"

    /// Submits and cancels; queries go through ``listing()``.
    package nonisolated let commands: any BatchCommands
    /// The least time between two queries.
    package nonisolated let interval: Duration
    private let now: @Sendable () -> Timestamp
    private var last: (began: ContinuousClock.Instant, answer: Task<Result<Listing, BatchError>, Never>)?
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

    /// The last answer or failure while it is younger than the interval, else that of a new query.
    package func listing() async throws(BatchError) -> Listing {
        if let last, isQuerying || last.began.duration(to: .now) < interval { return try await last.answer.value.get() }
        isQuerying = true
        // A task of its own, since one caller's cancellation must not fail the others.
        let answer = Task(name: "batch.query") { () -> Result<Listing, BatchError> in
            defer { isQuerying = false }
            let began = now()
            do throws(BatchError) {
                return .success(Listing(began: began, jobs: try await commands.query()))
            } catch {
                return .failure(error)
            }
        }
        last = (.now, answer)
        return try await answer.value.get()
    }

    /// How long until ``listing()`` queries again.
    package var timeUntilNextQuery: Duration {
        last.map { max(.zero, interval - $0.began.duration(to: .now)) } ?? .zero
    }
}
