/// A dataset that a job sees as a folder.
package struct DatasetUse: Sendable, Codable, Equatable {
    package var reference: DatasetReference
    /// An absolute path in the container.
    package var target: String
    /// True if the container gets a private writable copy instead of a read-only mount.
    @OmitEmpty package var isCopy = false

    package init(_ reference: DatasetReference, target: String, isCopy: Bool = false) {
        self.reference = reference
        self.isCopy = isCopy
        self.target = target
    }
}

extension JobSpecification {
    /// The dataset that receives the job's output as a new version.
    package var outputDataset: DatasetID? {
        if hasFiles, case .dataset(let name) = files.output?.destination { name } else { nil }
    }

    /// Whether it names a personal dataset, or has a key for copies, exclusions or the output of failed jobs.
    var usesProjectKeys: Bool {
        datasets?.contains { $0.isCopy || $0.reference.name.isPersonal } == true
            || outputDataset?.isPersonal == true || files.output?.isAlwaysStored == true
            || files.inputs.contains { !$0.exclusions.isEmpty }
    }

    /// Whether it reads or writes a dataset.
    package var usesDatasets: Bool { datasets != nil || outputDataset != nil || imageDataset != nil }
}
