import JobModel
import ClusterState
import Logging

// Writing the limits of jobs to their containers.
extension JobRunner {
    /// Writes changed limits to the container's cgroup, and reports each failure once.
    ///
    /// A failed write is retried in every pass. A memory limit below the job's usage is reverted instead, because it
    /// would kill the job at its next start.
    func applyLimits(_ record: JobRecord) {
        guard let failure = writeLimits(record) else { return }
        container?.pendingReport = Task(name: "job.note") { await reportFailure(failure) }
    }

    /// The report of a limit that could not be written.
    private struct LimitFailure: Sendable {
        var warning: Decision
        /// The refused memory limit, and the resize that restores the previous one.
        var refused: (limit: ByteCount, undo: Resize)?
    }

    /// Writes the changed limits; returns a failure unless it was already reported.
    private func writeLimits(_ record: JobRecord) -> LimitFailure? {
        guard let status = container, status.exit == nil else { return nil }
        var refused: ByteCount?
        let problem = writeLimits(record, status, refused: &refused)
        container?.limitsProblem = problem
        guard let problem, problem != status.limitsProblem else { return nil }
        logger.warning("container.limits.failed", metadata: ["container": "\(status.key)", "error": "\(problem)"])
        var failure = LimitFailure(warning: JobEvent.limitNotApplied(problem).decision(for: record.id, at: now()))
        if let refused {
            let previousLimit = status.memoryLimit ?? record.specification.resources.memory
            // A memory limit of zero means none.
            let undo = Resize(
                job: record.id,
                memory: previousLimit ?? .zero,
                by: UserID(rawValue: node.rawValue),
                time: now()
            )
            // After a restore the current limit may be unknown. Revert to the job file's limit only if that is larger.
            let isLarger = previousLimit.map { $0 > refused } ?? true
            guard status.memoryLimit != nil || isLarger else { return failure }
            failure.refused = (refused, undo)
            let event = JobEvent.memoryLimitRefused(refused, keeping: previousLimit, problem)
            failure.warning = event.decision(for: record.id, at: now())
        }
        return failure
    }

    private func reportFailure(_ failure: LimitFailure) async {
        var commands: [Command] = [.job(.note([failure.warning]))]
        // A user may have set another limit meanwhile.
        if let (limit, undo) = failure.refused, await newestState.job(undo.job)?.memoryLimit == limit {
            commands.append(.job(.requestResize(undo)))
        }
        let outcomes = await report(commands)
        // After a revert, the next refusal must be reported even if its text is the same.
        if failure.refused != nil, outcomes.last?.refusal == nil { container?.limitsProblem = nil }
    }

    /// Writes each limit separately, so that one failure does not block the other; returns the failures as text.
    private func writeLimits(_ record: JobRecord, _ status: ContainerStatus, refused: inout ByteCount?) -> String? {
        var problem: String?
        if status.cpuLimit != record.cpuLimit, !status.isFrozen {
            do {
                try host.setCPULimit(record.cpuLimit, of: status.key)
                container?.cpuLimit = record.cpuLimit
            } catch { problem = "\(error)" }
        }
        // While the GPUs are suspended, the memory limit stays raised to hold their memory.
        guard status.suspendedGPUs == nil else { return problem }
        if record.memoryLimit == nil, status.memoryLimit != nil {
            do {
                try host.setMemoryLimit(nil, of: status.key)
                container?.memoryLimit = nil
                claim?.memory = .zero
            } catch { problem = problem.map { "\($0); \(error)" } ?? "\(error)" }
        }
        if let limit = record.memoryLimit(of: status.key.incarnation), limit != status.memoryLimit {
            do {
                try host.setMemoryLimit(limit, of: status.key)
                container?.memoryLimit = limit
                container?.refusedMemory = nil
                claim?.memory = limit
            } catch {
                // Append to any CPU limit failure. The text then differs from the last report, so this failure is
                // reported too.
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
