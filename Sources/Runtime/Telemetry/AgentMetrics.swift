package import ClusterModel
package import Metrics
import Synchronization

/// The agent's metrics, each declared once with its Prometheus help text.
package struct AgentMetrics: Sendable {
    private static let checkpointAge = "godwit_job_checkpoint_age_seconds"
    let registry: MetricsRegistry
    private let jobs = JobMeters()
    package let jobsSubmitted: Counter
    package let jobsCompleted: Counter
    package let jobsFailed: Counter
    package let deadlinesMet: Counter
    package let deadlinesMissed: Counter
    package let checkpointsTaken: Counter
    package let checkpointsFailed: Counter
    package let restores: Counter
    package let restoresLazy: Counter
    package let restoreRunning: Timer
    package let postCopyDuration: Timer
    package let checkpointFrozen: Timer
    package let checkpointTotal: Timer
    package let containerStart: Timer
    package let resize: Timer
    package let samplingPass: Timer
    package let controlPass: Timer
    package let commit: Timer
    package let requests: Counter
    package let requestsRefused: Counter
    package let certificateRenewals: Counter
    package let certificateRenewalsFailed: Counter
    package let certificateExpiry: Meter

    /// Declares the metrics in a registry.
    package init(registry: MetricsRegistry) {
        self.registry = registry
        let counter = registry.counter
        let timer = registry.timer
        jobsSubmitted = counter("godwit_jobs_submitted_total", "Jobs that were accepted.")
        jobsCompleted = counter("godwit_jobs_completed_total", "Jobs that ended with success.")
        jobsFailed = counter("godwit_jobs_failed_total", "Jobs that ended without success.")
        deadlinesMet = counter("godwit_deadlines_met_total", "Jobs that ended with success by their deadline.")
        deadlinesMissed = counter("godwit_deadlines_missed_total", "Jobs whose deadline passed before they ended.")
        checkpointsTaken = counter("godwit_checkpoints_total", "Checkpoints that were stored.")
        checkpointsFailed = counter("godwit_checkpoints_failed_total", "Checkpoints that failed.")
        restores = counter("godwit_restores_total", "Containers that were restored from a checkpoint.")
        restoresLazy = counter(
            "godwit_restores_lazy_total",
            "Restored containers that ran before all of their memory was there."
        )
        restoreRunning = timer("godwit_restore_seconds", "Restore, from the decision until the container runs.")
        postCopyDuration = timer(
            "godwit_restore_memory_seconds",
            "Restore, until all memory of a container that ran before has arrived."
        )
        checkpointFrozen = timer(
            "godwit_checkpoint_frozen_seconds",
            "How long a container was frozen for a checkpoint."
        )
        checkpointTotal = timer("godwit_checkpoint_seconds", "Checkpoint, from the request until it is stored.")
        containerStart = timer(
            "godwit_container_start_seconds",
            "Start of a container, from the decision until it runs."
        )
        resize = timer("godwit_resize_seconds", "From a decision until the cgroup is written.")
        samplingPass = timer("godwit_sampling_seconds", "Reading the cgroups of all containers once.")
        controlPass = timer("godwit_control_seconds", "One pass of the QoS rules over all jobs.")
        commit = timer("godwit_commit_seconds", "Making a state change durable.")
        requests = counter("godwit_requests_total", "Control-plane requests that were answered.")
        requestsRefused = counter("godwit_requests_refused_total", "Control-plane requests that were refused.")
        certificateRenewals = counter(
            "godwit_certificate_renewals_total",
            "Times that this node's certificate was renewed by an issuer of the cluster."
        )
        certificateRenewalsFailed = counter(
            "godwit_certificate_renewals_failed_total",
            "Attempts to renew this node's certificate that failed."
        )
        certificateExpiry = registry.meter(
            "godwit_certificate_expiry_timestamp_seconds",
            "When this node's certificate expires, in seconds since 1970."
        )
    }

    /// Sets the gauges of one job.
    ///
    /// `checkpointAge` is nil if the job has no checkpoint that would survive the loss of its node.
    package func setJob(
        name: String,
        user: UserID,
        allocation: VCPUCount,
        usage: VCPUCount,
        consumed: Duration,
        memory: ByteCount,
        checkpointAge: Duration? = nil
    ) {
        let values = [
            allocation.rawValue, usage.rawValue, consumed.inSeconds, Double(memory.rawValue), checkpointAge?.inSeconds,
        ]
        let key = "\(user)/\(name)"
        jobs.byName.withLock { byName in
            guard byName.count < registry.seriesLimit || byName[key] != nil else { return }
            var meters = byName[key] ?? []
            for case (let index, let value?) in values.enumerated() {
                if index == meters.count {
                    let (label, helpText) = Self.jobGauges[index]
                    registry.describe(label, helpText)
                    meters.append(
                        Meter(label: label, dimensions: [("job", name), ("user", user.rawValue)], factory: registry)
                    )
                    byName[key] = meters
                }
                meters[index].set(value)
            }
        }
    }

    /// Sets the gauges of a job's GPUs, taken together.
    package func setJobGPUs(name: String, user: UserID, memory: Double, idleSeconds: Double, utilization: Double?) {
        let key = "\(user)/\(name) GPUs"
        let values: [Double] = [memory, idleSeconds] + (utilization.map { [$0] } ?? [])
        jobs.byName.withLock { byName in
            if byName[key]?.count != values.count {
                for meter in byName[key] ?? [] { meter.destroy() }
                byName[key] = Self.gpuGauges.prefix(values.count).map { label, helpText in
                    registry.describe(label, helpText)
                    return Meter(label: label, dimensions: [("job", name), ("user", user.rawValue)], factory: registry)
                }
            }
            for (meter, value) in zip(byName[key] ?? [], values) { meter.set(value) }
        }
    }

    /// Forgets the gauges of a job that has ended.
    package func removeJob(name: String, user: UserID) {
        for key in ["\(user)/\(name)", "\(user)/\(name) GPUs"] {
            for meter in jobs.byName.withLock({ $0.removeValue(forKey: key) }) ?? [] { meter.destroy() }
        }
    }

    private static let gpuGauges = [
        ("godwit_job_gpu_memory_bytes", "GPU memory in use by a job."),
        ("godwit_job_gpu_idle_seconds", "For how long a job has not used one of its GPUs; 0 below gpus.idleTime."),
        ("godwit_job_gpu_utilization_ratio", "Mean load that a job puts on its GPUs, 0 to 1."),
    ]

    /// The gauges in the order of `setJob`'s values, of which only the last may be nil.
    private static let jobGauges = [
        ("godwit_job_allocation_vcpus", "Guaranteed vCPUs of a job."),
        ("godwit_job_usage_vcpus", "vCPUs that a job used over the last samples."),
        ("godwit_job_cpu_seconds", "CPU time that a job has consumed over all its incarnations."),
        ("godwit_job_memory_bytes", "Memory in use by a job's container."),
        (checkpointAge, "Age of a job's newest checkpoint of which enough nodes have a copy."),
    ]

    /// Caches a job's gauges, because looking one up by name costs more than reading the job's counters.
    private final class JobMeters: Sendable {
        let byName = Mutex<[String: [Meter]]>([:])
    }
}
