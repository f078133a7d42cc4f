import ClusterState
import JobModel

/// Checks the ``Workloads`` against the committed changes.
struct WorkloadChecker {
    /// The latest call for each of the function's files.
    private var calls: [String: (id: JobID, state: JobState)] = [:]

    /// Checks a job after a committed change.
    mutating func violation(in job: JobRecord, _ state: ClusterState) -> String? {
        for file in job.specification.files.call?.inputs.map(\.name) ?? [] {
            if let earlier = calls[file], earlier.id != job.id, earlier.state != .failed {
                return "called twice: \(file), as \(earlier.id) and \(job.id)"
            }
            calls[file] = (job.id, job.state)
        }
        guard job.state == .completed, job.specification.outputDataset != nil else { return nil }
        let stored = job.datasets?.outputs.last.flatMap { state.datasets[$0] }
        return stored?.content == Workloads.output(of: job)
            ? nil : "wrong output: \(job.id) has completed without the files of its last container"
    }

    /// Checks that a member's container is created only when all members of its attempt are ready.
    func violation(atStartOf job: JobRecord, _ state: ClusterState) -> String? {
        guard let gang = job.gangID, let attempt = job.member?.attempt else { return nil }
        // A node may act on an older state, and create a container that has to stop already.
        let members = state.members(of: gang).filter { $0.member?.attempt == attempt }
        guard members.allSatisfy({ $0.state == .starting || $0.state == .running }) else { return nil }
        return members.first { $0.member?.isReady == false }.map {
            "in part: \(job.id) starts before \($0.id) is ready"
        }
    }

    /// Checks at the end of the run that every file had a call that ran to its end.
    var violationAtEnd: String? {
        Workloads.files.first { calls[$0]?.state != .completed && calls[$0]?.state != .failed }.map {
            "not called: \($0)"
        }
    }
}
