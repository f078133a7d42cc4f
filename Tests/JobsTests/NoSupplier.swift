import ClusterState
import Containers
import JobModel
import Jobs

/// Stands in for the file services in tests whose jobs have no files.
struct NoSupplier: JobSupplier, DatasetSupplier {
    private struct UnexpectedCall: Error {}

    func imageAccess(of job: JobID) -> ImageAccess { ImageAccess() }
    func imageAccess(of job: JobID, forExtra image: JobSpecification.ImageSource) -> ImageAccess { ImageAccess() }
    func didStore(_ placement: ResultPlacement, of job: JobRecord) {}
    func requireSpace(for job: JobID, keeping folder: String?) {}
    func reviewShare(of user: UserID) {}

    func fetchInputs(
        of job: JobID,
        container: String?,
        environment: [JobSpecification.EnvironmentVariable]
    ) throws -> ContainerInputs {
        throw UnexpectedCall()
    }
    func sharedFiles(of job: JobID) throws -> [ContainerFile] { throw UnexpectedCall() }
    func store(_ folder: String, as run: ResultRun, for job: JobID) throws -> ResultPlacement { throw UnexpectedCall() }
    func stageOut(
        _ matches: [OutputPlan.Match],
        from folder: String,
        as run: ResultRun,
        for job: JobID
    ) throws -> StagingReport {
        throw UnexpectedCall()
    }
    func datasetCopies(of job: JobID) throws -> [ContainerFile] { throw UnexpectedCall() }
    func datasetMounts(of job: JobID) throws -> [SuppliedMount] { throw UnexpectedCall() }
    func imageLayout(of job: JobID) throws -> String { throw UnexpectedCall() }
    func storeDataset(_ folder: String, of key: ContainerKey, isComplete: Bool) throws { throw UnexpectedCall() }
}
