package import JobModel

// Queries about services.
extension ClusterState {
    /// The live services, oldest first.
    package var services: [ServiceView] { jobTable.services }

    /// The live service with this ID.
    package func service(_ id: JobID) -> ServiceView? { job(id).flatMap(jobTable.view) }

    /// The live service that `NAME` or `USER/NAME` means to a viewer.
    package func service(named name: String, for viewer: Visibility) throws(Refusal) -> ServiceView? {
        try liveJob(named: name, for: viewer).flatMap(jobTable.view)
    }

    /// The record with the specification, files and encrypted environment of a version that is kept.
    package func template(of service: ServiceView, version: Int) -> JobRecord? {
        service.status.versions.first { $0.number == version }.flatMap { job($0.template) }
    }
}

extension ClusterState {
    /// The service to which a warm function, or one of its calls, posts its files instead of starting a container.
    package func service(calledBy job: JobRecord) -> ServiceView? {
        let owner = job.submitter
        return job.specification.function?.service.flatMap { holder(ofName: $0, for: owner) }
            .flatMap { $0.submitter == owner && !$0.specification.type.isOwnerOnly ? jobTable.view($0) : nil }
    }

    /// The services that back warm functions.
    package var calledServices: Set<JobID> { Set(jobs(in: .functions).compactMap { service(calledBy: $0)?.record.id }) }
}

extension ClusterState {
    /// The live services that are work spaces, oldest first.
    package var workspaces: [ServiceView] {
        jobs(in: .services).filter(\.specification.isWorkspace).compactMap(jobTable.view)
    }
}

extension ServiceView {
    /// Refuses to remove a service if a sleeping instance has unsaved data and an access lock prevents waking it.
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
