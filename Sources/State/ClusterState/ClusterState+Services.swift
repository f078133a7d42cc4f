package import JobModel

// Queries about services.
extension ClusterState {
    /// The live services, oldest first.
    package var services: [ServiceView] { jobTable.services }

    /// The live service with this ID.
    package func service(_ id: JobID) -> ServiceView? { job(id).flatMap(jobTable.view) }

    /// Resolves `NAME` or `USER/NAME` to a live service that the viewer may see.
    package func service(named name: String, for viewer: Visibility) throws(Refusal) -> ServiceView? {
        try liveJob(named: name, for: viewer).flatMap(jobTable.view)
    }

    /// The template record of a retained service version, with its specification, files and encrypted environment.
    package func template(of service: ServiceView, version: Int) -> JobRecord? {
        service.status.versions.first { $0.number == version }.flatMap { job($0.template) }
    }

    /// The version that a file is compared with: one that waits for its image, or else the target.
    package func appliedVersion(of service: ServiceView) -> Int {
        let waiting = jobTable.templateAwaitingImage(of: service.status)
        return service.status.versions.first { $0.template == waiting?.id }?.number ?? service.status.target
    }

    /// The function itself, or the version of a service that the next image of a dataset goes into.
    package func base(forImageOf dataset: DatasetID?, in parent: JobRecord) -> JobRecord {
        jobTable.base(forImageOf: dataset, in: parent)
    }
}

extension ClusterState {
    /// The service that handles the calls of a warm function, given the function or one of its calls.
    ///
    /// A warm function posts each call's files to a running service instead of starting a container.
    package func service(calledBy job: JobRecord) -> ServiceView? {
        let owner = job.submitter
        return job.specification.function?.service.flatMap { conflictingJob(named: $0, for: owner) }
            .flatMap { $0.submitter == owner && !$0.specification.type.isOwnerOnly ? jobTable.view($0) : nil }
    }

    /// The services that back warm functions.
    package var warmFunctionServices: Set<JobID> {
        Set(jobs(in: .functions).compactMap { service(calledBy: $0)?.record.id })
    }
}

extension ClusterState {
    /// The live services that are workspaces, oldest first.
    package var workspaces: [ServiceView] {
        jobs(in: .services).filter(\.specification.isWorkspace).compactMap(jobTable.view)
    }
}

extension ServiceView {
    /// Refuses to remove a service if a sleeping instance has unsaved data and cannot be woken to save it.
    ///
    /// An instance cannot be woken while it is locked, which happens when its owner loses access.
    package func requireWakeable() throws(Refusal) {
        for job in instances where job.needsWakeToStop && job.instance?.retirement?.purpose != .stop {
            guard let lock = job.lockMessage else { continue }
            throw Refusal(
                .conflict,
                "'\(job.specification.name)' sleeps, and cannot be woken to save its data. \(lock) Then remove the "
                    + "service. To discard the unsaved data instead, run `godwit job cancel \(job.id)`."
            )
        }
    }
}
