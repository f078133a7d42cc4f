package import JobModel

extension ClusterState {
    /// The command that stores a doubt, without the names of files for a job with datasets or restricted data.
    ///
    /// Until all nodes know doubts, it stores a warning.
    package func command(reporting doubt: Doubt, of id: JobID, at time: Timestamp) -> Command {
        let isOpen = job(id).map { $0.specification.allowedSites == nil && $0.specification.datasets == nil } == true
        let doubt = isOpen ? doubt : doubt.withoutPaths
        let command = Command.doubt(.reportDoubt(job: id, doubt: doubt, time: time))
        guard versionRefusal(to: command) != nil else { return command }
        return .checkpoint(.warnAboutFiles(job: id, text: doubt.text, time: time))
    }

    mutating func accept(_ command: DoubtCommand) throws(Refusal) -> Acceptance {
        if case .acceptDoubts(let request) = command, job(request.job)?.result.doubts?.end == .succeeded,
            let held = heldOutput(of: request.job), datasets[held]?.isUsable != true
        {
            throw Refusal(.conflict, "Its output, dataset \(held), is gone. Run it again with `godwit job restart`.")
        }
        return try jobTable.apply(command, in: context)
    }

    /// Releases the dataset versions that have waited for their jobs to complete.
    mutating func releaseHeldOutputs(after acceptance: Acceptance) {
        guard has(.resultDoubts) else { return }
        for id in acceptance.changed {
            guard let job = job(id), job.state == .completed, job.role.hasOwnLifecycle,
                job.specification.outputDataset != nil, let held = heldOutput(of: id),
                datasets[held]?.isIncomplete == true
            else { continue }
            datasets.markComplete(held)
        }
    }

    private func heldOutput(of id: JobID) -> DatasetVersionID? {
        // The output of a multi-node job is written by its member 0.
        (jobTable.members(of: id).first ?? job(id))?.datasets?.heldOutput
    }
}
