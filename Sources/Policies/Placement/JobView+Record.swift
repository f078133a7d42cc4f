import JobModel
import ClusterState
import QoS

extension JobView {
    /// Builds the view from the job's replicated record alone, without the live measurements that its node has.
    init(_ record: JobRecord, now: Timestamp) {
        self.init(id: record.id, specification: record.specification, submitted: record.submitted)
        cpuLimit = record.cpuLimit
        pinnedAllocation = record.fixedAllocation
        started = record.firstStarted
        consumed = record.creditedCPUTime(at: now)
        if estimate?.idleTime != nil { runTime = record.runTime(at: now) }
        completedIterations = record.progress.completedIterations
        iterations = record.progress.measuredIterations.map {
            MeasuredIteration(duration: $0.duration, vcpus: $0.vcpus, consumed: $0.consumed)
        }
        if record.specification.kind == .iterative, let started = record.incarnationStarted {
            iterationStarted = started
            iterationConsumed = max(.zero, record.progress.ledger.total - record.progress.iterationBase)
        }
    }
}
