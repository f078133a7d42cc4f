import JobModel

extension JobTable {
    /// The jobs of all users that have this name and have not ended.
    package func liveJobs(named name: String) -> [JobRecord] {
        records.jobs(named: name).prefix(while: \.isLive).compactMap { records[$0.sortKey.id] }
    }
}
