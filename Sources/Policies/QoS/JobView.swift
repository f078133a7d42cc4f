package import JobModel

/// The QoS policy's input for one job: its objective, its progress and its latest measurements.
///
/// The policy never sees a container or a cgroup. The caller fills this in from the job's record and latest sample.
package struct JobView: Sendable, Codable, Equatable {
    package var id: JobID
    /// nil means best effort.
    package var objective: JobSpecification.Objective?
    /// The estimate that supplied the CPU time in `objective`; nil if the user declared the work.
    package var estimate: WorkEstimate?
    /// The time from submission to the deadline, for a job whose work is not estimated yet; `objective` is then nil.
    package var unestimatedFrame: Duration?
    /// The run time that the user declared in place of CPU time.
    package var declaredRunTime: Duration?
    /// Whether the job's progress is read; set only with `unestimatedFrame`.
    package var reportsProgress: Bool?
    /// The progress that the job has reported, if any.
    package var progress: ReportedProgress?
    /// The time for which the job has run, without pauses and lost work.
    package var runTime: Duration?
    package var policy: JobSpecification.Policy
    /// Fraction that a job may be ahead of its plan before that counts as overprogress.
    package var maxOverprogress: Double
    /// Decides which deadlines are given up first and how spare CPU is divided; greater than 0.
    package var weight: Double
    /// The most vCPUs the job can use at once.
    package var parallelism: VCPUCount
    /// The job's cgroup CPU quota; nil means none.
    package var cpuLimit: VCPUCount?
    /// A fixed allocation, which the policy applies without deciding anything for the job.
    package var pinnedAllocation: VCPUCount?
    /// Whether the pinned allocation serves an array's admitted deadline, rather than being set by a user.
    package var isHeldForArray: Bool?
    /// Whether the allocation is fixed because the job is a gang member, or has a declared run time.
    package var isMember: Bool?
    /// The vCPUs that a service instance gets, after admitted deadlines and before all other jobs; nil for other jobs.
    package var guarantee: VCPUCount?
    /// Whether the job is a service instance that is not ready yet.
    ///
    /// Until it is ready, it is guaranteed all the CPU that it can use.
    package var isStarting: Bool?
    package var submitted: Timestamp
    /// The start time of the job's first container; nil before that.
    package var started: Timestamp?
    /// The user and system CPU time over all incarnations.
    package var consumed: Duration
    /// The number of completed iterations, which may exceed `iterations.count` because old measurements are dropped.
    package var completedIterations: Int
    /// The newest measured iterations, oldest first.
    package var iterations: [MeasuredIteration]
    /// The start time of the current iteration's container; nil between iterations and for other kinds of job.
    package var iterationStarted: Timestamp?
    /// CPU time consumed since the present iteration began; zero between iterations and for other kinds of job.
    package var iterationConsumed: Duration
    /// The mean CPU use between the last two samples; nil before the second sample.
    package var recentUsage: VCPUCount?
    /// The sustained parallelism that an earlier controller measured (``QoSController/measuredParallelism(of:)``), if
    /// any.
    package var width: VCPUCount?
    /// The recent fraction of time in which a task waited for CPU (PSI `some`); nil if the kernel does not report it.
    package var cpuPressure: Double?
    /// The vCPUs currently guaranteed to the job; nil before the first decision.
    package var allocation: VCPUCount?
    /// Whether the deadline was not admitted.
    ///
    /// Such a job must not endanger admitted deadlines.
    package var isUnadmitted: Bool?
    /// Whether its container can use CPU now: not queued, frozen, suspended or between two containers.
    package var isRunning: Bool

    /// A job as it was submitted: nothing consumed, not running, one vCPU at most, best effort.
    package init(id: JobID, objective: JobSpecification.Objective? = nil, submitted: Timestamp) {
        self.id = id
        self.objective = objective
        self.submitted = submitted
        policy = .deadline
        maxOverprogress = 0.2
        weight = 1
        parallelism = 1
        consumed = .zero
        completedIterations = 0
        iterations = []
        iterationConsumed = .zero
        isRunning = false
    }

    /// A job as its specification describes it, submitted now and not yet started.
    package init(id: JobID, specification: JobSpecification, submitted: Timestamp) {
        self.init(id: id, objective: specification.plannedObjective, submitted: submitted)
        if specification.hasBareDeadline { estimate = specification.estimate }
        if specification.awaitsEstimate {
            unestimatedFrame = specification.objective?.timeToDeadline
            reportsProgress = specification.reportsProgress
        }
        declaredRunTime = specification.resources.gpuOptions.runTime
        policy = specification.policy
        maxOverprogress = specification.maxOverprogress
        weight = specification.weight
        parallelism = specification.resources.cpus
        cpuLimit = specification.resources.cpuLimit
    }
}

/// One completed iteration, as measured.
package struct MeasuredIteration: Sendable, Codable, Equatable {
    /// The container's run time, excluding the start overhead.
    package var duration: Duration
    /// The mean vCPUs available to the iteration, at most the job's parallelism.
    ///
    /// For each second, the available vCPUs are the job's usage plus the node's idle CPU, or its allocation if that is
    /// larger. Counting usage alone would hide the serial part of the iteration.
    package var vcpus: VCPUCount
    /// CPU time that it consumed.
    package var consumed: Duration

    package init(duration: Duration, vcpus: VCPUCount, consumed: Duration) {
        self.duration = duration
        self.vcpus = vcpus
        self.consumed = consumed
    }
}

extension JobView {
    /// The most vCPUs that the job can use: the least of its parallelism, its CPU limit and the node's capacity.
    func maximumVCPUs(capacity: Double) -> Double {
        max(0.01, min(parallelism.rawValue, cpuLimit?.rawValue ?? .infinity, capacity))
    }

    /// The seconds from the submission to the deadline, whether or not the work is known.
    var relativeDeadline: Double? { (objective?.timeToDeadline ?? unestimatedFrame)?.inSeconds }

    /// When the objective must be reached; nil for best effort.
    package var deadline: Timestamp? { objective.map { submitted + $0.timeToDeadline } }
}
