import JobModel
import QoS

/// A node of a ``LeaderReplay``: its simulated vCPUs, and the controller that allocates them to jobs.
struct ReplayedNode {
    private var cpus: NodeSimulator
    private var controller = QoSController()
    /// The length of the last simulation step, in seconds.
    private var lastStepSeconds = 0.0
    /// The number of jobs that were present during the last step; they come first in the node's list.
    private var measuredCount = 0

    init(vcpus: Double) { cpus = NodeSimulator(capacity: vcpus) }

    var hostedJobs: [NodeSimulator.HostedJob] { cpus.hostedJobs }
    var hasDeadlines: Bool { cpus.hostedJobs.contains { $0.job.declared.objective != nil } }
    /// The seconds until the next job ends at the current allocations.
    var nextEnd: Double { cpus.nextChange }

    /// The jobs as the QoS controller sees them.
    var views: [JobView] {
        cpus.hostedJobs.indices.map {
            cpus.view($0, step: $0 < measuredCount ? lastStepSeconds : nil, reportsPressure: true)
        }
    }

    mutating func add(_ job: SimulatedJob) { cpus.add(job, allocation: job.declared.parallelism.rawValue) }

    mutating func insert(_ resident: NodeSimulator.HostedJob) { cpus.insert(resident) }

    mutating func remove(_ job: JobID) -> NodeSimulator.HostedJob? {
        guard let index = cpus.hostedJobs.firstIndex(where: { $0.job.declared.id == job }) else { return nil }
        if index < measuredCount { measuredCount -= 1 }
        return cpus.remove(index)
    }

    /// Recomputes the allocations, which is needed only while a job on the node has a deadline.
    mutating func updateAllocations(now: Timestamp) {
        guard hasDeadlines else { return }
        let allocations = controller.decide(jobs: views, capacity: VCPUCount(cpus.capacity), now: now)
        for (index, allocation) in allocations.enumerated() {
            cpus.set(allocation: allocation.allocation.rawValue, of: index)
        }
    }

    mutating func advance(_ seconds: Double) {
        cpus.advance(seconds)
        lastStepSeconds = seconds
        measuredCount = cpus.hostedJobs.count
    }
}
