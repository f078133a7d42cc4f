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
    /// The currency of `amounts.cost`; may be empty.
    package var currency = ""
    package var amounts = UsageAmounts()

    /// An interval in which nothing was used; the rest is filled in afterwards.
    package init(user: UserID, account: String, start: Timestamp, end: Timestamp) {
        self.user = user
        self.account = account
        self.start = start
        self.end = max(start, end)
    }

    /// The part inside a period: resources in proportion to time, and the job's end if it lies there.
    package func amounts(in period: Range<Timestamp>) -> UsageAmounts {
        let overlap = min(end, period.upperBound).seconds - max(start, period.lowerBound).seconds
        let endsInside = period.contains(end)
        let length = end.seconds - start.seconds
        let share = length > 0 ? max(0, overlap) / length : endsInside ? 1 : 0
        return amounts.scaled(resources: share, outcomes: endsInside ? 1 : 0)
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

    package init() {}

    /// Takes each figure by its position in ``figures``.
    package init(figure: (Int32) -> Double) {
        cpuHours = figure(0)
        cpuUsedHours = figure(1)
        memoryHours = figure(2)
        gpuHours = figure(3)
        cost = figure(4)
        jobs = figure(5)
        failedJobs = figure(6)
        deadlinesMet = figure(7)
        deadlinesMissed = figure(8)
    }

    /// Every figure, in the order of declaration.
    package var figures: [Double] {
        [cpuHours, cpuUsedHours, memoryHours, gpuHours, cost, jobs, failedJobs, deadlinesMet, deadlinesMissed]
    }

    /// Multiplies the hours and the cost by one factor, and the counts of jobs by another.
    package func scaled(resources: Double, outcomes: Double) -> Self {
        let all = figures
        return Self { all[Int($0)] * ($0 < 5 ? resources : outcomes) }
    }

    /// Adds each figure by name, which is fast enough for the hundreds of thousands of rows of a report.
    package static func += (left: inout Self, right: Self) {
        left.cpuHours += right.cpuHours
        left.cpuUsedHours += right.cpuUsedHours
        left.memoryHours += right.memoryHours
        left.gpuHours += right.gpuHours
        left.cost += right.cost
        left.jobs += right.jobs
        left.failedJobs += right.failedJobs
        left.deadlinesMet += right.deadlinesMet
        left.deadlinesMissed += right.deadlinesMissed
    }
}

extension Timestamp {
    /// Days since 1970, in UTC.
    package var day: Int64 { rawValue.flooredQuotient(by: 86_400_000_000_000) }

    /// The start of a day.
    package init(day: Int64) { self.init(rawValue: day * 86_400_000_000_000) }
}
