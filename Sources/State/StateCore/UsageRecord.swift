package import ClusterModel

/// The resources that one job held and consumed during an interval, and its outcome if it ended in that interval.
package struct UsageRecord: Sendable, Codable, Equatable {
    package var user: UserID
    /// The account's name.
    package var account: String
    /// The site at which the job ran; empty if it ended without having run.
    package var site = ""
    package var start: Timestamp
    /// The end of the interval, which is never before `start`.
    package var end: Timestamp
    /// The currency of `amounts.cost`; may be empty.
    package var currency = ""
    package var amounts = UsageAmounts()

    /// Creates a record with zero usage.
    package init(user: UserID, account: String, start: Timestamp, end: Timestamp) {
        self.user = user
        self.account = account
        self.start = start
        self.end = max(start, end)
    }

    /// The usage that falls within a period.
    ///
    /// Resources are prorated by time, and the job's outcome counts only if it ended in the period.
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
    /// The number of jobs that ended.
    package var jobs = 0.0
    /// The number of jobs that failed.
    package var failedJobs = 0.0
    /// The number of ended jobs that met their deadline.
    package var deadlinesMet = 0.0
    /// The number of ended jobs that missed their deadline.
    package var deadlinesMissed = 0.0

    package init() {}

    /// Creates the amounts by calling `figure` with each index of ``figures``.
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
        // The first five figures are resources, and the others are job counts.
        return Self { all[Int($0)] * ($0 < 5 ? resources : outcomes) }
    }

    /// Adds the fields directly instead of through ``figures``, because a report sums hundreds of thousands of rows.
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
