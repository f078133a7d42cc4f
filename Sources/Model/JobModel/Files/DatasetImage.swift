package import ClusterModel

extension JobSpecification.ImageSource {
    /// The start of the short form of an image that is stored as a dataset.
    package static let datasetPrefix = "dataset://"

    /// The image as users write it in one word.
    package var name: String {
        switch self {
        case .ociFolder(let path, let tag), .ociArchive(let path, let tag): path + (tag.map { ":\($0)" } ?? "")
        case .registry(let name), .rootArchive(let name), .rootFolder(let name): name
        case .dataset(let reference): Self.datasetPrefix + reference.description
        }
    }
}

extension JobSpecification {
    private static let scanKey = "imageScan"

    /// The dataset that holds the job's image, if any.
    package var imageDataset: DatasetReference? { if case .dataset(let reference) = image { reference } else { nil } }

    /// All datasets that the job is pinned to: the entries of `datasets`, and then its image.
    package var datasetReferences: [DatasetReference] {
        (datasets ?? []).map(\.reference) + [imageDataset].compactMap(\.self)
    }

    /// Whether the job scans its first dataset, an image, with the advisories in its second.
    ///
    /// No key of a job file sets this, so that users cannot write a job whose result counts as a scan.
    package var scansImage: Bool {
        get { extraKeys[Self.scanKey] != nil }
        set { extraKeys[Self.scanKey] = newValue ? ExtraKey("true", version: 11, isPrivate: false) : nil }
    }
}
