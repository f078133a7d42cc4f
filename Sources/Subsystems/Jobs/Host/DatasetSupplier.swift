package import JobModel
package import Containers

/// Provides the datasets of jobs, and stores their output as new versions; `Datasets` implements it.
package protocol DatasetSupplier: Sendable {
    /// Downloads the dataset versions of a job that this node lacks, and returns those to copy into its container.
    func datasetCopies(of job: JobID) async throws -> [ContainerFile]
    /// Downloads the job's datasets if necessary, and opens them for mounting.
    func datasetMounts(of job: JobID) async throws -> [SuppliedMount]
    /// Downloads the dataset with the job's image if necessary, and returns its folder.
    func imageLayout(of job: JobID) async throws -> String
    /// Stores a local folder as a version of the job's `output.dataset`; may be repeated.
    ///
    /// Only a complete version becomes the newest.
    func storeDataset(_ folder: String, of key: ContainerKey, isComplete: Bool) async throws
}
