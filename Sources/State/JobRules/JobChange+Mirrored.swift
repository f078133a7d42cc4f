package import JobModel
import NodeRules
package import StateCore

/// The last reported status of a mirrored job, which is a job that an external batch system such as Slurm runs.
package struct MirrorStatus: Sendable, Codable, Equatable {
    /// The maximum length of each text, in characters.
    package static let textLimit = 200

    /// The batch system's own job ID.
    package var id: String
    /// One of `BatchJob.State`, such as `pending`, `running` or `timeout`.
    package var state: String
    /// The reason why the batch job is pending; empty if the batch system gives none.
    package var reason = ""
    package var estimatedStart: Timestamp?
    /// The cores of its allocation; 0 while it has none.
    package var cpus = 0
    /// Set while the node that monitors the batch job is lost, which makes that node report again when it returns.
    @OmitEmpty var isOutdated = false

    package init(id: String, state: String) {
        self.id = id
        self.state = state
    }

    var message: String {
        let start = estimatedStart.map { "; estimated start \($0)" } ?? ""
        return "Batch job \(id) is \(state)\(reason.isEmpty ? "" : " (\(reason))")\(start)."
    }

    var asReason: Reason {
        var reason = Reason(.mirrored, numbers: ["cores": Double(cpus)], names: ["batchJob": id, "batchState": state])
        reason.numbers["estimatedStartUnixSeconds"] = estimatedStart?.seconds
        reason.names["batchReason"] = self.reason.isEmpty ? nil : self.reason
        return reason
    }
}

extension Reason.Code {
    /// The job was handed to an external batch system.
    package static let mirrored = Self(rawValue: "mirrored")
    /// The budget that a mirrored job counts against has nothing left.
    package static let budgetSpent = Self(rawValue: "budgetSpent")
}

extension JobRecord {
    /// Refuses an operation that needs a container if another system runs the job; `verb` is a past participle.
    package func requireNotMirrored(_ verb: String) throws(Refusal) {
        if specification.isRemoteCall {
            throw Refusal(.conflict, "'\(specification.name)' is in AWS, and cannot be \(verb). Cancel it, or wait.")
        }
        guard specification.isMirrored else { return }
        throw Refusal(
            .conflict,
            "'\(specification.name)' is a mirrored job, which cannot be \(verb): its batch system runs it. Cancel it, "
                + "or use that system's commands on the login node."
        )
    }
}

// A mirrored job is `starting` while it waits in the batch system's queue.
extension JobChange {
    mutating func recordMirrorStatus(_ status: MirrorStatus, of incarnation: Incarnation) throws(Refusal) {
        try require(incarnation)
        guard record.specification.isMirrored, record.state.mayHaveContainer else {
            throw Refusal(.stale, "Job \(record.id) has no batch job.")
        }
        let texts = [status.id, status.state, status.reason]
        guard texts.allSatisfy({ $0.unicodeScalars.count <= MirrorStatus.textLimit }),
            (0...100_000_000).contains(status.cpus)
        else { throw Refusal(.invalid, "The status of the batch job of \(record.id) is out of bounds.") }
        let before = record.mirror
        record.mirror = status
        if record.state != .stopping { record.message = status.message }
        // Record an event only for a new ID or state. The pending reason and the estimated start change too often.
        guard before?.id != status.id || before?.state != status.state else { return }
        emit(JobEvent(before == nil ? .placed : .queued, reason: status.asReason, status.message))
    }

    /// Whether the node that monitors the batch job is lost.
    var isMirrorUnreachable: Bool {
        record.specification.isMirrored && record.node.flatMap { nodes[$0] }?.state == .lost
    }

    /// Keeps the job on a lost node, because its batch job still runs and a new start would duplicate it.
    mutating func awaitMirror(because cause: String) {
        record.mirror?.isOutdated = true
        let sentence = "\(cause) The batch job is not affected, and is followed again when the node is back."
        record.message = sentence
        emit(.reported(.warned, sentence))
    }

    /// Retries or ends a mirrored job that did not succeed.
    mutating func mirroredJobFailed(_ exit: ContainerExit, ran: Duration?, cause: String?) {
        let name = record.mirror.map { "Batch job \($0.id)" } ?? "Its batch job"
        let state = record.mirror?.state ?? ""
        let logs = "See `godwit job logs \(record.specification.name)`."
        let sentence: String
        switch exit {
        case _ where state == "timeout":
            let remedy = "Raise `timeLimit`, or #SBATCH --time if it has none."
            return finish(JobEvent(.failed, code: "timeLimit", "\(name) reached its time limit. \(remedy)"))
        case _ where state == "cancelled":
            // Somebody cancelled the batch job on purpose, so it is not retried.
            return finish(JobEvent(.failed, "\(name) was cancelled in the batch system. \(logs)"))
        case .notStarted: return retry(exit, ran: ran)
        case .exited(let code) where state == "failed": sentence = "\(name) ended with exit code \(code). \(logs)"
        case .signalled(let number, _) where state == "failed":
            sentence = "\(name) was ended by signal \(number). \(logs)"
        case .exited, .signalled: sentence = "\(name) ended in the state \(state). \(logs)"
        case .fenced, .shutdown, .outOfDisk, .volumeFull, .outOfGPUMemory, .lost:
            let why = cause ?? "The batch system has forgotten it, and it left no exit status."
            return finish(JobEvent(.failed, "\(name) is lost. \(why) It may have run, so it is not submitted again."))
        }
        retry(exit, ran: ran, because: sentence)
    }
}
