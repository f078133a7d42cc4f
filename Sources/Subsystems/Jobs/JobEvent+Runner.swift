package import ClusterState
package import JobModel

// The events that a node adds to a job's history.
extension JobEvent {
    /// `externalLoad` is a message about the load of other programs, with a leading space, or empty.
    static func endedLate(by delay: Duration, used: Duration, declared: Duration, externalLoad: String) -> Self {
        Self(
            .warned,
            code: "endedLate",
            "The job ended \(delay.text) after its deadline: it used \(used.inSeconds.text(decimals: 0)) s of CPU time, and "
                + "\(declared.inSeconds.text(decimals: 0)) s were declared.\(externalLoad)"
        )
    }

    static func outputStored(in place: String) -> Self {
        Self(.transferred, code: "outputStored", "Its output is stored in \(place).")
    }

    static func filesRolledBack(_ sentence: String) -> Self { Self(.transferred, code: "filesPutBack", sentence) }

    /// The event's reason maps each destination to the file's path and size, for as many files as fit into 32 KiB.
    static func outputStaged(_ report: StagingReport) -> Self {
        var reason = Reason(Reason.Code(rawValue: "outputStaged"))
        var remainingBytes = 32 << 10
        for file in report.files where !file.path.isEmpty {
            remainingBytes -= file.path.utf8.count + 2 * file.destination.utf8.count + 20
            guard remainingBytes >= 0 else { break }
            reason.names[file.destination] = file.path
            reason.numbers[file.destination] = Double(file.size.rawValue)
        }
        let count = report.files.count
        return Self(.transferred, reason: reason, "Its output is stored: \(count) file\(count == 1 ? "" : "s").")
    }

    static func notStarted(on node: NodeID, _ code: Reason.Code, _ problem: String) -> Self {
        Self(.warned, reason: Reason(code, node: node), "It could not be started on node \(node): \(problem)")
    }

    static func lostToFullDisk(on node: NodeID) -> Self {
        Self(
            .warned,
            reason: Reason(.diskFull, node: node),
            "The disk of node \(node) is full, and not because of this job."
        )
    }

    static func processesKilled(_ shortage: OOMKills) -> Self {
        Self(.warned, code: "processesKilled", node: shortage.node, shortage.message)
    }

    static func thawed(on node: NodeID, after duration: Duration?) -> Self {
        Self(
            .warned,
            code: "leaseRenewed",
            node: node,
            "It was frozen\(duration.map { " for \($0.text)" } ?? "") because node \(node) had no lease from a leader. "
                + "The lease is renewed, and no work is lost."
        )
    }

    static func limitNotApplied(_ problem: String) -> Self {
        Self(.warned, code: "limitNotApplied", "A new limit could not be written to its cgroup: \(problem)")
    }

    static func memoryLimitRefused(_ refused: ByteCount, keeping limit: ByteCount?, _ problem: String) -> Self {
        let limitText = limit.map { "It keeps its memory limit of \($0)" } ?? "It still has no memory limit"
        return Self(
            .warned,
            code: "limitNotApplied",
            "\(limitText): \(problem).",
            ["refusedMemoryBytes": Double(refused.rawValue), "memoryBytes": Double(limit?.rawValue ?? 0)]
        )
    }

    /// `postCopyMemory` is the memory that is not loaded yet; `blocker` says why post-copy was not possible.
    static func resumed(after duration: Duration, postCopyMemory: ByteCount?, blocker: String?) -> Self {
        let memory =
            postCopyMemory.map { "; \($0) of its memory are still being loaded" }
            ?? ", with all of its memory in place\(blocker.map { ", since \($0)" } ?? "")"
        return Self(.restored, code: "resumed", "It ran again after \(duration.text)\(memory).")
    }

    static func postCopyCompleted(_ amount: ByteCount, after duration: Duration) -> Self {
        Self(
            .restored,
            code: "memoryArrived",
            "All of its memory (\(amount)) has arrived, \(duration.text) after the restore began."
        )
    }

    /// `source` names a checkpoint or a node.
    static func postCopyFailed(from source: String, _ problem: String) -> Self {
        Self(
            .warned,
            code: "memoryLost",
            "It was stopped because the rest of its memory from \(source) could not be loaded: \(problem)"
        )
    }

    static func cloned(from source: JobID, generation: CheckpointGeneration) -> Self {
        Self(.transferred, code: "cloned", "Started from checkpoint \(generation) of \(source).")
    }

    static func cloneFailed(_ problem: String) -> Self {
        Self(.warned, code: "cloneFailed", "Starts cold, because it could not be cloned: \(problem)")
    }
}

extension Command {
    /// Adds an event to a job's history.
    package static func recordEvent(_ event: JobEvent, of job: JobID, at time: Timestamp) -> Command {
        .job(.note([event.decision(for: job, at: time)]))
    }
}
