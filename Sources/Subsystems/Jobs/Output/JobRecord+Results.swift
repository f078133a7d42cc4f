package import ClusterState
package import Containers
package import ControlMessages
package import JobModel

extension JobRecord {
    /// The subfolders of `output.to` for a scheduled run, an array task, or a gang member other than the first.
    package var outputSubfolders: [String] {
        (flow?.variables ?? []).filter { ["GODWIT_TURN", "GODWIT_TASK_INDEX"].contains($0.name) }.map(\.value)
            + [member?.number ?? 0].filter { $0 > 0 }.map(GangLaunch.hostname)
    }

    /// The destination of the job's output, for messages.
    var outputLocation: String {
        specification.files.output?.destination.appending(outputSubfolders.joined(separator: "/")).description
            ?? "its destinations"
    }

    /// Whether nothing is known against the output that was collected after a successful exit.
    func isResultSound(_ report: OutputReport) -> Bool {
        let staged = specification.files.stageOut.filter { !$0.isOptional }.map(\.path)
        // In most gangs only the first member writes results.
        let required = Set(member?.number ?? 0 > 0 ? [] : specification.files.output?.requiredPaths ?? staged)
        return !isInDoubt && report.omissions.isEmpty && required.isDisjoint(with: report.missingPaths)
    }

    /// An attempt of this job, which counts as a rerun of its owner's earlier jobs of the same name.
    func resultRun(named name: String, isGood: Bool) -> ResultRun {
        ResultRun(of: "\(submitter)/\(specification.name)", name: name, isGood: isGood, subfolders: outputSubfolders)
    }
}

extension ResultRun {
    /// The attempt that has left some kept output; its job's record may be out of the node's reach.
    package init(ofKept kept: WireKeptOutput, subfolders: [String]) {
        self.init(of: "\(kept.user)/\(kept.name)", name: kept.id, isGood: !kept.ofFailedRun, subfolders: subfolders)
    }
}

extension ResultPlacement {
    /// What the job's owner would not expect, one sentence each and without the names of files.
    package func warnings(at destination: JobOutput.Destination) -> [String] {
        var sentences: [String] = []
        if let beside {
            sentences.append(
                "It did not succeed, so its output replaces nothing and is in \(destination.appending(beside))."
            )
        }
        if let previous, foreignCount > 0 {
            sentences.append(
                "Other files had the same names as its own (\(foreignCount)), and are now in "
                    + "\(destination.appending(previous))."
            )
        }
        if remainingCount > 0 {
            sentences.append(
                "Files of the earlier result are still in place (\(remainingCount)); allow its key s3:DeleteObject."
            )
        }
        return sentences
    }
}
