import Elasticity

/// Collects the statistics of a replay for its report.
struct ReplayStatistics {
    /// The seconds without a job ending after which the remaining jobs count as stuck.
    ///
    /// Two months exceed every budget period, so a job that only waits for a new budget is not counted.
    static var stuckAfter: Double { 62 * 86400 }

    var report = ReplayReport()
    private let jobCount: Int
    private var log = SampleLog()
    private var waits: [Double] = []
    /// Each machine's number of jobs, and since when it has been busy.
    private var machineLoads: [(count: Int, since: Double)]
    private var usedCount = 0

    init(_ jobs: ReplayJobs, of trace: JobTrace, classes: [SimulatedClass], machineCount: Int) {
        jobCount = jobs.jobs.count
        machineLoads = Array(repeating: (0, 0), count: machineCount)
        report.notes = trace.notes + jobs.notes
        report.classes = classes.map { .init(name: $0.settings.name) }
        report.deadlines = jobs.jobs.count { $0.deadline != nil }
    }

    /// Jobs that ran to their end.
    var doneCount: Int { waits.count }

    mutating func addJob(on machine: Int, now: Double) {
        if machineLoads[machine].count == 0 {
            machineLoads[machine].since = now
            usedCount += 1
        }
        machineLoads[machine].count += 1
    }

    mutating func removeJob(_ machine: Int, classIndex: Int, now: Double) {
        machineLoads[machine].count -= 1
        guard machineLoads[machine].count == 0 else { return }
        report.classes[classIndex].busySeconds += now - machineLoads[machine].since
        usedCount -= 1
    }

    mutating func recordCompletion(waited: Double, meetsDeadline: Bool, now: Double) {
        waits.append(waited)
        report.end = now
        if meetsDeadline { report.deadlinesMet += 1 }
    }

    /// Records the paid time of a machine that stopped after the last job ended.
    mutating func recordLateStop(classIndex: Int, paidSince: Double?, now: Double) {
        report.classes[classIndex].lateSeconds += now - max(report.end, paidSince ?? now)
    }

    /// Records the current number of machines in a class.
    mutating func recordMachineCount(_ provider: SimulatedProvider, classIndex: Int) {
        report.classes[classIndex].peak = max(report.classes[classIndex].peak, provider.counts[classIndex])
    }

    /// Records a sample, where `on` counts the machines that have joined and were not told to stop.
    mutating func sample(waiting: Int, running: Int, on: Int, _ provider: SimulatedProvider, now: Double) {
        report.longestQueue = max(report.longestQueue, waiting)
        log.add(
            .init(
                time: now,
                waiting: waiting,
                running: running,
                used: usedCount,
                idle: on - usedCount,
                changing: provider.counts.reduce(0, +) - on
            )
        )
    }

    /// Completes the report, taking node hours and cost from the provider's billing.
    mutating func finalReport(_ provider: SimulatedProvider) -> ReplayReport {
        report.summarize(waits: waits)
        report.stuck = jobCount - waits.count
        report.samples = log.samples
        for (classIndex, simulated) in provider.classes.enumerated() {
            let openBillingStarts = provider.openBillingStarts(of: classIndex)
            let seconds = openBillingStarts.reduce(provider.paidSeconds[classIndex]) { $0 + max(0, report.end - $1) }
            report.classes[classIndex].paidSeconds = seconds
            report.classes[classIndex].left = openBillingStarts.count
            report.classes[classIndex].cost = seconds * simulated.settings.price / 3600
        }
        return report
    }
}
