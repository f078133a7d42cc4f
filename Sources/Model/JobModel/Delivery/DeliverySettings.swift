import ClusterModel

/// Makes a service or function follow a git branch: each new commit is built, tested and rolled out.
package struct DeliverySettings: Sendable, Codable, Equatable {
    /// The default for ``interval``.
    package static let defaultInterval = Duration.seconds(60)

    /// The build job, whose source names the branch and whose output is the dataset of the images.
    package var job: JobSpecification
    /// The time between two listings of the branch.
    package var interval = defaultInterval

    package init(job: JobSpecification) { self.job = job }

    /// The repository and the branch.
    package var branch: GitSource? { if case .git(let source)? = job.build?.source { source } else { nil } }

    /// Whether both make the same image from a commit, and test it in the same way.
    package func buildsLike(_ other: DeliverySettings) -> Bool {
        var build = job.build
        build?.login = other.job.build?.login
        return build == other.job.build && job.outputDataset == other.job.outputDataset
            && job.files.secrets == other.job.files.secrets
    }

    /// The job that builds a commit for a service or function, with its account, queue, nodes and registry login.
    package func job(building commit: String, for parent: JobSpecification) -> JobSpecification {
        var result = job
        // A version of a service is named NAME@NUMBER.
        result.name = "\(parent.name.prefix { $0 != "@" }.prefix(49))-build-\(commit.prefix(7))"
        if var source = branch {
            source.reference = commit
            result.files.build?.source = .git(source)
        }
        result.scheduling.account = parent.scheduling.account
        result.scheduling.queue = parent.scheduling.queue
        result.constraints = parent.constraints
        result.files.registryLogin = parent.files.registryLogin
        return result
    }
}

extension JobSpecification {
    /// Whether it follows a branch and has no image from it yet.
    package var awaitsImage: Bool { delivery != nil && imageDataset?.number == nil }

    /// Replaces the image with a version of a dataset, or with the dataset alone.
    package mutating func setImage(_ name: DatasetID, number: Int?) {
        image = .dataset(DatasetReference(name, number))
        if files.imageDigest != nil { files.imageDigest = nil }
    }
}
