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
}
