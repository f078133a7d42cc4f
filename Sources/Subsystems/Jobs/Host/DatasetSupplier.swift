package import JobModel
package import Containers

/// Gives jobs their data sets, and makes versions of their output; `Datasets` has the real one.
package protocol DatasetSupplier: Sendable {
    /// Brings the job's versions to this node, unless they are here.
    func fetchDatasets(of job: JobID) async throws
    /// The same, and opens them.
    func datasetMounts(of job: JobID) async throws -> [SuppliedMount]
    /// Adds a folder of the agent's as a version of the job's `output.dataset`; may be repeated.
    func storeDataset(_ folder: String, of key: ContainerKey) async throws
}

