import JobModel

extension JobRecord {
    /// What a worker needs in order to serve the image, uploads and checkpoints of another node's job.
    ///
    /// The copy starts empty, so anything that is not listed here is withheld.
    package var forOtherWorkers: JobRecord {
        let reduced = specification.forOtherWorkers
        var record = JobRecord(Submission(id: id, specification: reduced, submitter: submitter, time: submitted))
        record.account = account
        record.state = state
        record.node = node
        record.incarnation = incarnation
        record.migrations.current = migrations.current
        record.checkpoints.catalog = checkpoints.catalog
        // An empty list still makes the worker have grants checked.
        if specification.usesDatasets || datasets != nil { record.specification.datasets = [] }
        if let lease {
            var flow = Flow()
            flow.isThrottled = true
            flow.block = lease
            record.flow = flow
        }
        return record
    }
}

extension JobSpecification {
    fileprivate var forOtherWorkers: JobSpecification {
        var job = JobSpecification(name: name, kind: kind, image: image)
        job.allowedSites = allowedSites
        job.scheduling.account = scheduling.account
        job.container.isIsolated = container.isIsolated
        job.container.isPortable = container.isPortable
        job.files.pull = files.pull
        job.files.registryLogin = files.registryLogin
        job.files.imageDigest = files.imageDigest
        job.files.inputs = files.digests.map { digest in
            var input = InputFile(.upload(path: ""), target: "")
            input.digest = digest
            return input
        }
        if let service, service.usesImageHealthCheck {
            job.service = ServiceSettings()
            job.service?.port = service.port
        }
        return job
    }
}
