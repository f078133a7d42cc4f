import JobModel
import ClusterState
import Logging

// Writing the limits of jobs to their containers.
extension JobRunner {
    /// Writes the limits of a record to its container, where they differ from what is written, and tells once what
    /// fails.
    ///
    /// What could not be written is tried again whenever the job is looked at. A memory limit that the job does not fit
    /// into is taken back instead: it would end the job at its next start.
    func applyLimits(_ record: JobRecord) {
        guard let failure = writeLimits(record) else { return }
        container?.pendingReport = Task(name: "job.note") { await reportFailure(failure) }
    }

    /// What is to be told of a limit that was refused.
    private struct LimitFailure: Sendable {
        var warning: Decision
        /// The memory limit that was refused, and what gives the job back the one before.
        var refused: (limit: ByteCount, undo: Resize)?
    }

    /// Writes what differs; returns what is news about it, nil when all is well or was told before.
    private func writeLimits(_ record: JobRecord) -> LimitFailure? {
        guard let status = container, status.exit == nil else { return nil }
        var refused: ByteCount?
        let problem = writeLimits(record, status, refused: &refused)
        container?.limitsProblem = problem
        guard let problem, problem != status.limitsProblem else { return nil }
        logger.warning("container.limits.failed", metadata: ["container": "\(status.key)", "error": "\(problem)"])
        var failure = LimitFailure(warning: JobEvent.limitNotApplied(problem).decision(for: record.id, at: now()))
        if let refused {
            let before = status.memoryLimit ?? record.specification.resources.memory
            // Zero: none, as the job says.
            let undo = Resize(job: record.id, memory: before ?? .zero, by: UserID(rawValue: node.rawValue), time: now())
            // After a restore it may not be known which limit holds; the job fits into a smaller one still less.
            let isLarger = before.map { $0 > refused } ?? true
            guard status.memoryLimit != nil || isLarger else { return failure }
            failure.refused = (refused, undo)
            let event = JobEvent.memoryLimitRefused(refused, keeping: before, problem)
            failure.warning = event.decision(for: record.id, at: now())
        }
        return failure
    }

    private func reportFailure(_ failure: LimitFailure) async {
        var commands: [Command] = [.job(.note([failure.warning]))]
        // Somebody may have chosen another limit meanwhile.
        if let (limit, undo) = failure.refused, await newestState.job(undo.job)?.memoryLimit == limit {
            commands.append(.job(.requestResize(undo)))
        }
        let outcomes = await report(commands)
        // The next refusal is news again, whatever it says; not so that of a limit which stays, and is tried again.
        if failure.refused != nil, outcomes.last?.refusal == nil { container?.limitsProblem = nil }
    }

    /// Writes each limit by itself, so that one that is refused does not keep the other back; returns the first
    /// refusal.
    private func writeLimits(_ record: JobRecord, _ status: ContainerStatus, refused: inout ByteCount?) -> String? {
        var problem: String?
        if status.cpuLimit != record.cpuLimit, !status.isFrozen {
            do {
                try host.setCPULimit(record.cpuLimit, of: status.key)
                container?.cpuLimit = record.cpuLimit
            } catch { problem = "\(error)" }
        }
        // The memory limit is raised for the copy of the GPUs' memory.
        guard status.suspendedGPUs == nil else { return problem }
        if record.memoryLimit == nil, status.memoryLimit != nil {
            do {
                try host.setMemoryLimit(nil, of: status.key)
                container?.memoryLimit = nil
                claim?.memory = .zero
            } catch { problem = problem.map { "\($0); \(error)" } ?? "\(error)" }
        }
        if let limit = record.memoryLimit, limit != status.memoryLimit {
            do {
                try host.setMemoryLimit(limit, of: status.key)
                container?.memoryLimit = limit
                container?.refusedMemory = nil
                claim?.memory = limit
            } catch {
                // Together they differ from what was told of the first alone.
                problem = problem.map { "\($0); \(error)" } ?? "\(error)"
                if error is MemoryLimitRefused {
                    refused = limit
                    container?.refusedMemory = (limit, "\(error)")
                }
            }
        }
        return problem
    }
}
