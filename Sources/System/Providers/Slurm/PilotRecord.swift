import BatchSystem
import ClusterModel

/// The login node's record of one pilot (an agent that runs as a Slurm job).
///
/// It is stored before `sbatch` runs, so that no pilot is submitted twice.
struct PilotRecord: Codable, Equatable, Sendable {
    /// A pilot's state and the required cleanup, derived from a listing of the batch queue.
    struct Verdict: Equatable {
        /// The pilot's state; nil if it has no batch job left.
        var condition: ProviderMachine.Condition?
        /// The IDs of jobs to cancel.
        var cancellations: [String] = []
        /// Whether the pilot's record can be deleted.
        var canDeleteRecord = false
    }

    /// How long a job may take to appear in the queue after an `sbatch` call that returned no answer.
    static let visibilityDelay = Duration.seconds(180)

    /// The time when `sbatch` returned a job ID; before it has returned, the time when it was started.
    var since: Timestamp
    /// The batch job's ID; nil until `sbatch` has returned it.
    var id: String?
    /// Whether the cluster has asked to destroy the pilot.
    var isCancelled = false

    /// Determines the pilot's state.
    ///
    /// `jobs` are the batch jobs with the pilot's token, from a listing that started at `listedAt`.
    func verdict(on jobs: [BatchJob], listedAt: Timestamp) -> Verdict {
        let activeJobs = jobs.filter { !$0.state.isFinal }
        let isListConclusive = !jobs.isEmpty || listedAt > since + (id == nil ? Self.visibilityDelay : .zero)
        if isCancelled {
            guard activeJobs.isEmpty else {
                return Verdict(condition: .stopping, cancellations: activeJobs.filter { $0.state != .ending }.map(\.id))
            }
            // An unconfirmed submission must not block the next pilot. Its record stays, in case the job still appears.
            return Verdict(
                condition: isListConclusive || id == nil ? nil : .stopping,
                canDeleteRecord: isListConclusive
            )
        }
        guard isListConclusive else { return Verdict(condition: .running) }
        if let job = activeJobs.first {
            if job.state == .pending, Self.neverStarts(job.reason) {
                return Verdict(condition: .failed("batch job \(job.id) can never start (\(job.reason))"))
            }
            return Verdict(condition: job.preemptedAt != nil || job.state == .ending ? .reclaimed : .running)
        }
        guard let job = jobs.first else {
            let message =
                id.map { "batch job \($0) has ended" } ?? "its submission got no answer, and made no batch job"
            return Verdict(condition: .failed(message))
        }
        let status = job.exitCode.flatMap { $0 == 0 ? nil : ", exit status \($0)" } ?? ""
        let reason = job.reason.isEmpty || !status.isEmpty ? "" : ", \(job.reason)"
        return Verdict(condition: .failed("batch job \(job.id) has ended (\(job.state.rawValue)\(status)\(reason))"))
    }

    /// Whether a pending reason is permanent.
    ///
    /// Many sites accept a job that exceeds their limits, and leave it pending for ever.
    private static func neverStarts(_ reason: String) -> Bool {
        let prefixes = ["PartitionTimeLimit", "PartitionNodeLimit", "PartitionConfig", "BadConstraints", "Invalid"]
        return prefixes.contains(where: reason.hasPrefix) || reason.contains("PerJob")
    }
}

extension MachineIdentity {
    private static let batchPrefix = "pilot:"

    /// The token that identifies the pilot's batch job and names its folder.
    var batchToken: String { "\(Self.batchPrefix)\(clusterID):\(name):\(token)" }

    /// Parses a batch job's token; returns nil if the job is not a pilot.
    init?(batchToken: String) {
        let parts = batchToken.dropFirst(Self.batchPrefix.count).split(separator: ":").map(String.init)
        guard batchToken.hasPrefix(Self.batchPrefix), parts.count == 3, parts.allSatisfy(Self.isName) else {
            return nil
        }
        self.init(clusterID: parts[0], name: parts[1], token: parts[2])
    }
}
