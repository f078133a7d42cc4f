import JobModel

// Pins jobs to versions of datasets, and stops jobs that lose access. Both happen while the command that causes them
// is applied, so a change of leader cannot leave them undone.
extension ClusterState {
    /// Refuses a submission that may not use its datasets, and returns the datasets to create for its output.
    func admitDatasets(of command: Command) throws(Refusal) -> [Dataset] {
        let submissions: [Submission]
        switch command {
        case .job(.submit(let submission)), .service(.applyService(let submission, _)),
            .function(.applyFunction(let submission, _, _)):
            guard submission.specification.usesDatasets else { return [] }
            submissions = [submission]
        case .feature(let command):
            guard let submission = command.base.submission, submission.specification.usesDatasets else { return [] }
            submissions = [submission]
        case .flow(.submitTogether(let first, let others)): submissions = [first] + others
        case .service(.applyStack(let file)):
            submissions = file.submissions.filter(\.specification.usesDatasets)
            guard !submissions.isEmpty else { return [] }
        case .checkpoint(.importCheckpoint(let imported)):
            guard let submission = imported.submission else { return [] }
            submissions = [submission]
        case .checkpoint(.continueJob(let request)), .doubt(.acceptDoubts(let request)):
            if let job = job(request.job), let pinned = job.datasets {
                try requireAccess(of: job, to: pinned.inputs, at: request.time)
            }
            return []
        default: return []
        }
        let first = submissions[0]
        if let key = first.idempotencyKey, job(submittedBy: first.submitter, withKey: key) != nil { return [] }
        return try admitDatasets(of: submissions.map(\.specification), for: first.submitter, at: first.time)
    }

    /// Pins jobs that are ready for it to dataset versions, stops jobs that have lost access, and audits reads.
    mutating func reconcileDatasets(after command: Command, creating new: [Dataset], into acceptance: inout Acceptance)
    {
        guard !datasets.all.isEmpty || !new.isEmpty, let time = command.time else { return }
        // Creation cannot fail here, because `admitDatasets` has already created these datasets in a copy of the
        // state.
        for dataset in new where (try? datasets.create(dataset)) != nil {
            log([DatasetEvent(created: dataset)], by: dataset.owner, at: time)
        }
        if case .share = command {
            // End the grants of removed accounts, so that a later account of the same name does not inherit them.
            let events = datasets.endGrants("ended with that account") { [shares] grant in
                if case .account(let name) = grant.grantee { shares.account(name) == nil } else { false }
            }
            log(events, by: nil, at: time)
        }
        var pending = acceptance.changed + jobsAffected(by: command)
        while !pending.isEmpty {
            var round = Acceptance()
            if !pending.filter({ recordMissingScan(of: $0, at: time) }).isEmpty {
                pending += jobs(in: .usingDatasets).map(\.id)
            }
            for id in pending { reconcileDatasetAccess(id, at: time, into: &round) }
            // A job that fails here can unblock dependent jobs, which the next round reviews.
            jobTable.propagateChanges(&round, at: time, in: context)
            acceptance.append(round)
            if !round.changed.isEmpty { acceptance.changed = Set(acceptance.changed).sorted() }
            pending = Set(round.changed).sorted()
        }
    }

    /// The jobs for which a command may matter although it does not name them.
    private func jobsAffected(by command: Command) -> [JobID] {
        switch command {
        case .dataset(.manageDataset), .dataset(.expireDatasetGrants), .share, .user, .dataset(.recordImageScan),
            .access(.setImageRule), .access(.removeImageRule), .access(.setAdvisories):
            jobs(in: .usingDatasets).map(\.id) + jobs(in: .keepingCheckpoint).filter { $0.datasets != nil }.map(\.id)
        case .dataset(.createDataset), .dataset(.addDatasetVersion), .dataset(.addDatasetOutput),
            .dataset(.adoptDatasetVersion), .volume(.saveVolume):
            jobs(in: .services).flatMap { jobTable.children(of: $0.id) }
        default: []
        }
    }

    private mutating func reconcileDatasetAccess(_ id: JobID, at time: Timestamp, into acceptance: inout Acceptance) {
        guard let job = job(id), job.specification.usesDatasets else { return }
        do throws(Refusal) {
            if jobTable.isDueForPinning(job) {
                try pin(job, at: time, into: &acceptance)
            } else if let pinned = job.datasets, pinned.denial == nil, !job.state.isFinal {
                try requireAccess(of: job, to: pinned.inputs, at: time)
            }
        } catch {
            jobTable.deny(job, because: error, at: time, in: context, into: &acceptance)
        }
        // A checkpoint is only locked while its owner has no grant, but withdrawn data must not stay in it.
        if job.keepsCheckpoint, job.role.hasOwnLifecycle,
            let withdrawn = job.datasets?.inputs.first(where: { datasets[$0]?.withdrawalMessage != nil })
        {
            let why = "it may contain data of \(withdrawn), which is withdrawn"
            jobTable.deleteKeptCheckpoint(of: job, because: why, at: time, in: context, into: &acceptance)
        }
        updateScanLock(of: id, at: time, into: &acceptance)
        recordUse(by: job, at: time, into: &acceptance)
    }

    private mutating func pin(_ job: JobRecord, at time: Timestamp, into acceptance: inout Acceptance) throws(Refusal) {
        if let source = jobTable.pinSource(of: job) {
            reconcileDatasetAccess(source.id, at: time, into: &acceptance)
            // The first review may have unpinned a service's template, so review it again to pin it anew.
            if source.role.isTemplate { reconcileDatasetAccess(source.id, at: time, into: &acceptance) }
        }
        let chosen: (inputs: [DatasetVersionID], sites: [SiteID]?)
        if let source = jobTable.pinSource(of: job), let pinned = source.datasets, pinned.denial == nil {
            chosen = (pinned.inputs, source.specification.allowedSites)
        } else {
            chosen = try pins(of: job.specification, for: job.submitter, preferring: producers(for: job), at: time)
        }
        try requireAccess(of: job, to: chosen.inputs, at: time)
        jobTable.pin(job, to: chosen.inputs, sites: chosen.sites, at: time, in: context, into: &acceptance)
    }

    /// The jobs whose versions a job prefers, because the newest may come from an overlapping run of its workflow.
    func producers(for job: JobRecord) -> Set<JobID> {
        let steps: [JobID] = job.parent.flatMap(self.job)?.flow?.steps?.map(\.job) ?? []
        let earlier: [JobID] = steps + (job.flow?.awaited?.map(\.job) ?? [])
        // The output of a multi-node job is written by its member 0.
        return Set(earlier + earlier.map { $0.child(0) })
    }

    /// Audits a job's first start, and emits its provenance record when it ends.
    private mutating func recordUse(by job: JobRecord, at time: Timestamp, into acceptance: inout Acceptance) {
        guard let node = job.node, let pinned = job.datasets, !pinned.isRecorded else { return }
        if pinned.firstUse == nil {
            for id in Set(pinned.inputs).sorted() {
                let message = "Job '\(job.specification.name)' reads dataset \(id) on node \(node)."
                let reason = Reason(.datasetUsed, node: node, names: ["dataset": id.name.rawValue])
                auditLog.add(message, reason: reason, by: job.submitter, at: time, in: AuditSubject(job))
                datasets.addReader(job.submitter, to: id)
            }
            jobTable.updateDatasets(of: job.id) { $0.firstUse = time }
        }
        guard job.state.isFinal else { return }
        // A scan is no use, or daily advisories would keep every image for ever.
        for id in pinned.inputs where !job.specification.scansImage { datasets.markUsed(id, at: time) }
        acceptance.provenance.append(ProvenanceRecord(job))
        jobTable.updateDatasets(of: job.id) { $0.isRecorded = true }
    }
}

extension ProvenanceRecord {
    /// Builds the provenance of a job from its current record.
    package init(_ job: JobRecord) {
        let specification = job.specification
        let pinned = job.datasets
        self.init(
            job: job.id,
            name: specification.name,
            user: job.submitter,
            account: job.shareAccount,
            started: pinned?.firstUse ?? job.firstStarted ?? job.stateSince
        )
        node = job.node
        state = job.state
        ended = job.ended
        inputs = Set(pinned?.inputs ?? []).sorted()
        outputs = pinned?.outputs ?? []
        imageDigests = pinned?.imageDigests ?? []
        image = job.pinnedImage.name
        command = Self.shortened(specification.command + specification.arguments)
        var places: [String] = specification.mounts.filter { !$0.isReadOnly }.map(\.source)
        places += job.writtenVolumes.map { "volume:\($0)" }
        if let output = specification.files.output, specification.outputDataset == nil {
            places.append(output.destination.description)
        }
        for staged in specification.files.stageOut {
            // Drop the URL's query string, which may contain credentials.
            places.append(String(staged.destination.text.prefix { $0 != "?" }))
        }
        destinations = Self.shortened(places)
    }

    /// Truncates a list of words to `commandLimit` bytes, and marks a truncation with `...`.
    private static func shortened(_ words: [String]) -> [String] {
        var remaining = commandLimit
        for (index, word) in words.enumerated() {
            guard word.utf8.count < remaining else {
                return Array(words[..<index]) + [String(decoding: word.utf8.prefix(remaining), as: UTF8.self) + "..."]
            }
            remaining -= word.utf8.count + 1
        }
        return words
    }
}
