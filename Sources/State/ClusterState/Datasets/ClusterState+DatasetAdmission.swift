package import JobModel

// Whether a job may use its datasets, and where.
extension ClusterState {
    /// The sites to which a job is confined when it reads these versions.
    private func allowedSites(
        of job: JobSpecification,
        for user: UserID,
        reading inputs: [DatasetVersionID]
    ) -> [SiteID]? {
        var lists: [[SiteID]?] = inputs.map { datasets[$0]?.sites }
        // The output's restriction applies too, because the job's node stores the first replica.
        lists.append(job.outputDataset.flatMap { datasets[$0]?.sites })
        return SiteRestriction.intersection(of: lists + volumeSites(of: job, for: user))
    }

    /// Refuses jobs that a user submits together if they may not use their datasets.
    ///
    /// - Returns: the datasets that are to be created for their output.
    package func admitDatasets(
        of jobs: [JobSpecification],
        for user: UserID,
        at time: Timestamp
    ) throws(Refusal) -> [Dataset] {
        guard jobs.contains(where: \.usesDatasets) else { return [] }
        var state = self
        var created = [Dataset]()
        for name in Set(jobs.compactMap { ($0.delivery?.job ?? $0).outputDataset }).sorted() {
            let known = datasets[name]
            if known == nil || known?.removed != nil {
                let new = Dataset(name: name, owner: user, created: time, sites: known?.sites)
                try state.datasets.create(new)
                created.append(new)
            }
            _ = try state.dataset(name, for: user, to: .write, at: time)
        }
        for job in jobs where job.usesDatasets {
            guard job.startsOnEvent || job.awaitsImage else {
                _ = try state.pins(of: job, for: user, at: time)
                continue
            }
            // The job starts later, so it may name a version that does not exist yet.
            for reference in job.datasetReferences {
                let dataset = try state.dataset(reference.name, for: user, to: .read, at: time)
                if let number = reference.number, number <= dataset.lastNumber {
                    _ = try dataset.usableVersion(number)
                }
            }
            try requireCopyable(job.datasetReferences.map { try? datasets[$0.name]?.usableVersion($0.number) }, by: job)
        }
        return created
    }

    /// The dataset versions that a job would be pinned to now, and its allowed sites.
    ///
    /// Versions written by `producers` are preferred over the newest.
    package func pins(
        of job: JobSpecification,
        for user: UserID,
        preferring producers: Set<JobID> = [],
        at time: Timestamp
    ) throws(Refusal) -> (inputs: [DatasetVersionID], sites: [SiteID]?) {
        var inputs: [DatasetVersionID] = []
        for reference in job.datasetReferences {
            let dataset = try dataset(reference.name, for: user, to: .read, at: time)
            let written = producers.isEmpty ? nil : dataset.versions.last { $0.job.map(producers.contains) == true }
            inputs.append(try dataset.usableVersion(reference.number ?? written?.id.number).id)
        }
        try requireCopyable(inputs.map { datasets[$0] }, by: job)
        if job.imageDataset != nil, let image = inputs.last { try requireImage(image, for: job) }
        let sites = allowedSites(of: job, for: user, reading: inputs)
        guard sites != [] else {
            throw Refusal(
                .conflict,
                "No site may have all the data of '\(job.name)'. `godwit dataset list` shows the sites of each "
                    + "dataset; leave one out, or ask its owner to release it.",
                reason: Reason(.datasetUnavailable)
            )
        }
        return (inputs, sites)
    }

    /// Refuses a copy of a shared folder, which the agent would read as root while a user can change it.
    private func requireCopyable(_ versions: [DatasetVersion?], by job: JobSpecification) throws(Refusal) {
        for (use, version) in zip(job.datasets ?? [], versions) where use.isCopy {
            guard let version, case .folder = version.content.origin else { continue }
            let message =
                "Dataset \(version.id) is a shared folder, which cannot be copied. Remove `copy`, and copy the files "
                + "in the job's command."
            throw Refusal(.invalid, .datasetUnavailable, dataset: version.id.name, message)
        }
    }

    /// Refuses a job whose owner may no longer read these versions or write its output.
    func requireAccess(of job: JobRecord, to inputs: [DatasetVersionID], at time: Timestamp) throws(Refusal) {
        let user = job.submitter
        for name in inputs.map(\.name) + [job.specification.outputDataset].compactMap(\.self) {
            guard let dataset = datasets[name], access(of: user, to: dataset, at: time) == nil else { continue }
            let sentence =
                dataset.removed == nil
                ? "The access of \(user) to dataset '\(name)' has ended. Its owner \(dataset.owner) can grant it again."
                : "Dataset '\(name)' was removed."
            throw Refusal(.conflict, .datasetDenied, dataset: name, sentence)
        }
        for id in inputs { _ = try datasets[id.name]?.usableVersion(id.number) }
        if let name = job.specification.outputDataset { _ = try dataset(name, for: user, to: .write, at: time) }
    }

    /// Why a user may not access the logs, files, checkpoints or ports of a job that uses datasets; nil if they may.
    ///
    /// The user needs access to each of those datasets, even if they own the job.
    package func refusal(ofDataOf job: JobRecord, to user: UserID, at time: Timestamp) -> Refusal? {
        var names: [DatasetID] = job.specification.datasetReferences.map(\.name)
        if let output = job.specification.outputDataset, user != job.submitter { names.append(output) }
        let inputs = job.datasets?.inputs ?? []
        return refusal(ofJob: job.specification.name, using: names, inputs: inputs, to: user, at: time)
    }

    /// Checks a user's access to a job's output by its provenance record, for a job whose own record is gone.
    package func refusal(ofDataOf job: ProvenanceRecord, to user: UserID, at time: Timestamp) -> Refusal? {
        refusal(ofJob: job.name, using: job.inputs.map(\.name), inputs: job.inputs, to: user, at: time)
    }

    private func refusal(
        ofJob job: String,
        using names: [DatasetID],
        inputs: [DatasetVersionID],
        to user: UserID,
        at time: Timestamp
    ) -> Refusal? {
        let title = "Job '\(job)'"
        for name in names {
            if datasets[name] == nil, name.personalOwner ?? user != user { return .noDataset(name, for: user) }
            guard let dataset = datasets[name], dataset.owner != user,
                access(of: user, to: dataset.beforeRemoval, at: time) == nil
            else { continue }
            let remedy = dataset.removed == nil ? "Ask its owner for a grant." : "It was removed; ask an administrator."
            let message = "\(title) uses dataset '\(name)', which \(user) may not read. \(remedy)"
            return Refusal(.conflict, .datasetDenied, dataset: name, message)
        }
        for id in inputs {
            guard let sentence = datasets[id]?.withdrawalMessage else { continue }
            let message = "\(sentence) \(title) has read it, so only administrators get its logs and files."
            return Refusal(.conflict, .datasetWithdrawn, dataset: id.name, message)
        }
        return nil
    }
}
