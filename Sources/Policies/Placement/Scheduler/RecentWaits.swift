import JobModel
import Queueing

/// The recent dry runs in which a job had to wait, which a large cluster reuses for similar jobs.
struct RecentWaits: Sendable {
    /// What the wait reason and the estimate of a job without a deadline depend on.
    struct Key: Hashable {
        private let user: UserID
        private let account: Int
        private let pool: Int
        private let priority: Int
        private let licences: Int
        private let size: ResourceVector
        private let duration: Double
        private let holdsCPU: Bool
        private let isExclusive: Bool
        private let isPreemptible: Bool

        init(_ entry: QueueEntry, of user: UserID) {
            self.user = user
            account = entry.account
            pool = entry.pool
            priority = entry.priority
            licences = entry.licences
            size = entry.size
            duration = entry.duration
            holdsCPU = entry.holdsCPU
            isExclusive = entry.isExclusive
            isPreemptible = entry.isPreemptible
        }
    }

    private static let minimumLifetime = Duration.seconds(1)
    /// A dry run visits every node, so the share of time spent on dry runs stays the same as the cluster grows.
    private static let lifetimePerNode = Duration.milliseconds(2)

    private var since = Timestamp.epoch
    var dryRuns: [Key: DryRun] = [:]

    mutating func removeExpired(at now: Timestamp, nodeCount: Int) {
        let lifetime = max(Self.minimumLifetime, Self.lifetimePerNode * nodeCount)
        guard now < since || now - since >= lifetime else { return }
        since = now
        dryRuns = [:]
    }
}
