package import JobModel

// Counts the software licences that jobs hold.
extension ClusterState {
    /// How many licences of a name are held by jobs.
    package func usedLicences(_ name: String) -> Int {
        jobs(in: .holdingLicence(name)).reduce(0) { $0 + $1.specification.licenceCount(of: name) }
    }

    /// The first of a waiting job's licences of which too few are free.
    package func missingLicence(for job: JobRecord) -> LicenceCount? {
        let needs = job.specification.resources.licences
        guard !needs.isEmpty, job.role.countsAsJob, !job.holdsLicences else { return nil }
        return needs.first { usedLicences($0.name) + $0.count > shares.licences.total(of: $0.name) }
    }

    /// Refuses an assignment that would exceed a licence's total.
    ///
    /// The scheduler gives away the licences of a job that is assigned to a suspect node, but that node may still begin
    /// the job first.
    func requireLicences(for command: Command) throws(Refusal) {
        guard !shares.licences.all.isEmpty else { return }
        let id: JobID
        switch command {
        case .job(.assign(let job, _, _, _, _)), .gang(.assignGang(let job, _, _, _, _)): id = job
        case .job(.assignGPUs(let order)): id = order.job
        default: return
        }
        guard let record = job(id) ?? implicitTask(id), let missing = missingLicence(for: record) else { return }
        throw Refusal(.stale, "Job \(id) cannot start yet. Other jobs hold licence '\(missing.name)'.")
    }

    /// Refuses to remove a licence that a job needs.
    func requireUnused(licence name: String) throws(Refusal) {
        guard let job = jobs(in: .live).first(where: { $0.specification.licenceCount(of: name) > 0 }) else { return }
        throw Refusal(
            .conflict,
            "Job '\(job.specification.name)' needs licence '\(name)'. Let it end, or stop further starts with "
                + "`godwit licence set \(name) 0`."
        )
    }
}
