package import JobModel

// Images that are stored as datasets: whether a job may use one, and the results of their scans.
extension ClusterState {
    /// The advisories that images are scanned with now; nil if there are none.
    package var currentAdvisories: DatasetVersionID? { access.advisories.flatMap { datasets[$0]?.newestUsable?.id } }

    /// The rule that allows a job's image, which is in `version` if it is a dataset; nil when no rule is needed.
    package func imageRule(for job: JobSpecification, version: DatasetVersionID?) throws(AccessDenial) -> ImageRule? {
        let image = version.flatMap { datasets[$0]?.image }
        let rule = try access.imageRule(for: job, isBuilt: image?.build != nil)
        try rule?.checkScan(of: image, named: version?.description ?? job.image.name)
        return rule
    }

    /// Whether an image lacks a scan with the current advisories.
    package func isDueForScan(_ version: DatasetVersion) -> Bool {
        guard let image = version.image, version.isUsable, let currentAdvisories else { return false }
        return image.scan?.advisories != currentAdvisories
    }

    /// Refuses to pin a job to a version that holds no image, or whose image the rules do not allow.
    func requireImage(_ id: DatasetVersionID, for job: JobSpecification) throws(Refusal) {
        guard let version = datasets[id], let image = version.image else { throw .noImage(in: id) }
        do {
            let rule = try access.imageRule(for: job, isBuilt: image.build != nil)
            // Otherwise the job waits for the scan, and its node checks the result.
            if !isDueForScan(version) { try rule?.checkScan(of: image, named: id.description) }
        } catch {
            throw Refusal(.conflict, .imageNotTrusted, dataset: id.name, "\(error)")
        }
    }

    /// Whether a job must not start yet, because a rule needs a scan of its image.
    func awaitsImageScan(_ job: JobRecord) -> Bool {
        guard let id = job.imageVersion, job.firstStarted == nil, job.state == .queued, let version = datasets[id],
            let image = version.image, isDueForScan(version)
        else { return false }
        // New advisories must not stall a service or function, so instances and calls go by the last result.
        guard image.scan == nil || job.parent == nil else { return false }
        return (try? access.imageRule(for: job.specification, isBuilt: image.build != nil))?.refusedSeverity != nil
    }

    /// Locks a job while it waits for a scan, unless it is locked for another reason.
    mutating func updateScanLock(of id: JobID, at time: Timestamp, into acceptance: inout Acceptance) {
        guard let job = job(id), job.imageVersion != nil, job.role.hasOwnLifecycle, !job.state.isFinal,
            job.blockers.lock == nil || job.blockers.lock == .imageScan
        else { return }
        jobTable.setLock(awaitsImageScan(job) ? .imageScan : nil, of: id, at: time, in: context, into: &acceptance)
    }

    /// Stores a scan's result, which must come from a scan job for that image unless it reports a failure.
    func record(_ scan: ImageScan, of id: DatasetVersionID, in table: inout DatasetTable) throws(Refusal) {
        let job = scan.job.flatMap(self.job)
        let isGenuine = job?.specification.scansImage == true && job?.datasets?.inputs == [id, scan.advisories]
        guard isGenuine || scan.job == nil && scan.problem != nil, scan.advisories == currentAdvisories else {
            throw Refusal(.stale, "The scan of \(id) is out of date.")
        }
        table.record(scan, of: id)
    }

    /// Records that a scan job has ended without a result.
    ///
    /// - Returns: whether that has changed the image's record.
    mutating func recordMissingScan(of jobID: JobID, at time: Timestamp) -> Bool {
        guard let job = job(jobID), job.state.isFinal, let id = job.specification.scannedImage,
            let advisories = job.specification.datasetReferences.last?.version, advisories == currentAdvisories,
            let version = datasets[id], isDueForScan(version)
        else { return false }
        let problem = "Its scan '\(job.specification.name)' ended without a result. \(job.message)"
        datasets.record(ImageScan(job: job.id, advisories: advisories, time: time, problem: problem), of: id)
        return true
    }
}

extension JobSpecification {
    /// The version that a scan job examines; nil for other jobs.
    package var scannedImage: DatasetVersionID? { scansImage ? datasets?.first?.reference.version : nil }
}

extension DatasetReference {
    fileprivate var version: DatasetVersionID? { number.map { DatasetVersionID(name, $0) } }
}

extension Refusal {
    /// The refusal to use a version as an image.
    package static func noImage(in id: DatasetVersionID) -> Refusal {
        Refusal(
            .invalid,
            .datasetUnavailable,
            dataset: id.name,
            "Dataset \(id) holds no image. Upload a complete OCI layout with one image for one platform, as "
                + "`skopeo copy IMAGE oci:FOLDER` writes it, with `godwit dataset update \(id.name) FOLDER`."
        )
    }
}

extension Reason.Code {
    /// No image rule allows the job's image.
    package static let imageNotTrusted = Self(rawValue: "imageNotTrusted")
}
