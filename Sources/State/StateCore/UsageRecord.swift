package import ClusterModel

/// What one job held and consumed during an interval, and how it ended if it ended then.
package struct UsageRecord: Sendable, Codable, Equatable {
    package var user: UserID
    /// The account's name.
    package var account: String
    /// Empty for a job that ended without having run.
    package var site = ""
    package var start: Timestamp
    /// Not before `start`.
    package var end: Timestamp
    /// Of `amounts.cost`; may be empty.
    package var currency = ""
    package var amounts = UsageAmounts()

    /// An interval in which nothing was used; the rest is filled in afterwards.
    package init(user: UserID, account: String, start: Timestamp, end: Timestamp) {
        (self.user, self.account, self.start, self.end) = (user, account, start, max(start, end))
    }

    /// The part inside a period: resources in proportion to time, and the job's end if it lies there.
    package func amounts(in period: Range<Timestamp>) -> UsageAmounts {
        let overlap = min(end, period.upperBound).seconds - max(start, period.lowerBound).seconds
        let endsInside = period.contains(end)
        let length = end.seconds - start.seconds
        let share = length > 0 ? max(0, overlap) / length : endsInside ? 1 : 0
        let (all, ends) = (amounts, endsInside ? 1.0 : 0)
        var part = UsageAmounts()
        for field in UsageAmounts.resources { part[keyPath: field] = all[keyPath: field] * share }
        for field in UsageAmounts.outcomes { part[keyPath: field] = all[keyPath: field] * ends }
        return part
    }
}

/// The figures of a usage record, or their sum over many.
package struct UsageAmounts: Sendable, Codable, Equatable {
    /// Requested vCPUs times hours.
    package var cpuHours = 0.0
    /// CPU time that was consumed.
    package var cpuUsedHours = 0.0
    /// The memory limit in GiB times hours.
    package var memoryHours = 0.0
    /// GPUs times hours.
    package var gpuHours = 0.0
    /// The job's share of its machine's price.
    package var cost = 0.0
    /// Jobs that ended.
    package var jobs = 0.0
    /// Those of them that failed.
    package var failedJobs = 0.0
    /// Those of them that met their deadline.
    package var deadlinesMet = 0.0
    /// Those of them that missed it.
    package var deadlinesMissed = 0.0

    /// A figure.
    package typealias Field = any WritableKeyPath<UsageAmounts, Double> & Sendable

    static let resources: [Field] = [\.cpuHours, \.cpuUsedHours, \.memoryHours, \.gpuHours, \.cost]
    static let outcomes: [Field] = [\.jobs, \.failedJobs, \.deadlinesMet, \.deadlinesMissed]
    /// Every figure, in the order of declaration.
    package static let fields = resources + outcomes

    /// Nothing was used.
    package init() {}

    package static func += (left: inout Self, right: Self) {
        for field in fields { left[keyPath: field] += right[keyPath: field] }
    }
}

extension Timestamp {
    /// Days since 1970, in UTC.
    package var day: Int64 { rawValue.flooredQuotient(by: 86_400_000_000_000) }

    /// The start of a day.
    package init(day: Int64) { self.init(rawValue: day * 86_400_000_000_000) }
}
