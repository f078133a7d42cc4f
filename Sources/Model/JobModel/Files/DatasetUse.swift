/// A data set that a job sees as a read-only folder.
package struct DatasetUse: Sendable, Codable, Equatable {
    package var reference: DatasetReference
    /// An absolute path in the container.
    package var target: String

    package init(_ reference: DatasetReference, target: String) {
        self.reference = reference
        self.target = target
    }
}

extension JobSpecification {
    /// The data set that receives the job's output as a new version.
    package var outputDataset: DatasetID? {
        if hasFiles, case .dataset(let name) = files.output?.destination { name } else { nil }
    }

    /// Whether it reads or writes a data set.
    package var usesDatasets: Bool { datasets != nil || outputDataset != nil }
}
