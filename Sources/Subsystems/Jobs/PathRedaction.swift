import ClusterState
import JobModel

// Removes paths from a node's reports. A file name can be sensitive (it may identify a patient, for example), and
// reports are replicated to every site.

/// Truncates a message at its first path.
///
/// The end of the path cannot be detected, because a file name may contain any character.
package func withoutPaths(_ message: String) -> String {
    guard let slash = message.utf8.firstIndex(of: UInt8(ascii: "/")) else { return message }
    let word = message.utf8[..<slash].lastIndex(of: UInt8(ascii: " ")).map(message.utf8.index(after:))
    return String(decoding: message.utf8[..<(word ?? message.startIndex)], as: UTF8.self) + "[path withheld]"
}

extension Command {
    /// The command with paths removed from its messages, such as the open files that CRIU's errors name.
    var redactingPaths: Command {
        switch self {
        case .checkpoint(.checkpointFailed(let job, let generation, let reason, let isInterrupted, let time)):
            return .checkpoint(
                .checkpointFailed(
                    job: job,
                    generation: generation,
                    reason: withoutPaths(reason),
                    isInterrupted: isInterrupted,
                    time: time
                )
            )
        case .checkpoint(.restoreFailed(var failure)):
            failure.reason = withoutPaths(failure.reason)
            return .checkpoint(.restoreFailed(failure))
        case .checkpoint(.passOver(let job, let generation, let reason, let time)):
            return .checkpoint(.passOver(job: job, generation: generation, reason: withoutPaths(reason), time: time))
        case .migration(.abortMigration(let job, let number, let reason, let node, let time)):
            return .migration(
                .abortMigration(job: job, number: number, reason: withoutPaths(reason), declinedBy: node, time: time)
            )
        case .migration(.migrationFailed(let job, let number, let reason, let time)):
            return .migration(.migrationFailed(job: job, number: number, reason: withoutPaths(reason), time: time))
        case .job(.note(var decisions)):
            // `outputStored` is not redacted, because the destination that it names is already in the job file.
            for index in decisions.indices
            where decisions[index].kind == .warned && decisions[index].reason?.code.rawValue != "outputStored" {
                decisions[index].sentence = withoutPaths(decisions[index].sentence)
            }
            return .job(.note(decisions))
        default: return self
        }
    }
}

extension OutputReport {
    /// What stands for the warnings about files whose names are sensitive.
    package static let redactedWarning = "Some files were renamed or left out; their names are withheld."

    /// The report without the names of the job's files.
    var redactingPaths: OutputReport {
        var report = self
        report.failure = failure.map(withoutPaths)
        report.omissions = omissions.map(withoutPaths)
        // The name of a link or a match may have no slash.
        if omissions.contains(where: { $0.contains("left out") }) {
            report.omissions = ["Some files were left out of its output; their names are withheld."]
        }
        if !warnings.isEmpty { report.warnings = [Self.redactedWarning] }
        report.staging.files = staging.files.map { (path: "", destination: "", size: $0.size) }
        return report
    }
}
