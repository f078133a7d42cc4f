import BatchSystem
import ClusterModel

/// What the login node knows of one pilot; it is stored before `sbatch` runs, so no pilot is submitted twice.
struct PilotRecord: Codable, Equatable, Sendable {
    /// What a listing of the batch system implies for a pilot.
    struct Verdict: Equatable {
        /// Nil when it holds nothing at the batch system.
        var condition: FoundMachine.Condition?
        /// The IDs of jobs to cancel.
        var cancellations: [String] = []
        /// Whether its record is no longer needed.
        var isForgotten = false
    }

    /// How long an unanswered submission may still reach the batch system.
    static let settlingTime = Duration.seconds(180)

    /// When `sbatch` was started, or when it answered.
    var since: Timestamp
    /// Nil while no answer has come.
    var id: String?
    /// Whether the cluster has given the pilot up.
    var isCancelled = false

    /// `jobs` are those with the pilot's token in a list that was begun at `listed`.
    func verdict(on jobs: [BatchJob], listed: Timestamp) -> Verdict {
        let live = jobs.filter { !$0.state.isFinal }
        let isListConclusive = !jobs.isEmpty || listed > since + (id == nil ? Self.settlingTime : .zero)
        if isCancelled {
            guard live.isEmpty else {
                return Verdict(condition: .stopping, cancellations: live.filter { $0.state != .ending }.map(\.id))
            }
            // One that nobody has seen does not hold up the next; its record stays in case it still appears.
            return Verdict(condition: isListConclusive || id == nil ? nil : .stopping, isForgotten: isListConclusive)
        }
        guard isListConclusive else { return Verdict(condition: .running) }
        if let job = live.first {
            if job.state == .pending, Self.neverStarts(job.reason) {
                return Verdict(condition: .failed("batch job \(job.id) can never start (\(job.reason))"))
            }
            return Verdict(condition: job.preempted != nil || job.state == .ending ? .reclaimed : .running)
        }
        guard let job = jobs.first else {
            let why = id.map { "batch job \($0) has ended" } ?? "its submission got no answer, and made no batch job"
            return Verdict(condition: .failed(why))
        }
        let status = job.exitCode.flatMap { $0 == 0 ? nil : ", exit status \($0)" } ?? ""
        let reason = job.reason.isEmpty || !status.isEmpty ? "" : ", \(job.reason)"
        return Verdict(condition: .failed("batch job \(job.id) has ended (\(job.state.rawValue)\(status)\(reason))"))
    }

    /// Many sites accept a request beyond their limits, and let it wait for ever with one of these reasons.
    private static func neverStarts(_ reason: String) -> Bool {
        let starts = ["PartitionTimeLimit", "PartitionNodeLimit", "PartitionConfig", "BadConstraints", "Invalid"]
        return starts.contains(where: reason.hasPrefix) || reason.contains("PerJob")
    }
}

extension MachineMark {
    private static let batchPrefix = "pilot:"

    /// The token of its batch job, and the name of its folder.
    var batchToken: String { "\(Self.batchPrefix)\(owner):\(name):\(token)" }

    /// Nil for the token of another kind of batch job.
    init?(batchToken: String) {
        let parts = batchToken.dropFirst(Self.batchPrefix.count).split(separator: ":").map(String.init)
        guard batchToken.hasPrefix(Self.batchPrefix), parts.count == 3, parts.allSatisfy(Self.isName) else {
            return nil
        }
        self.init(owner: parts[0], name: parts[1], token: parts[2])
    }
}
