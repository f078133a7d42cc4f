import ClusterModel

/// The settings of a build job, which makes an image from a folder and stores it as a version of a dataset.
package struct BuildSettings: Sendable, Codable, Equatable {
    /// Where the files come from.
    package enum Source: Sendable, Codable, Equatable {
        case dataset(DatasetReference)
        case git(GitSource)

        /// Reads `NAME[@N]` or the URL of a repository.
        package init?(text: String) {
            if let reference = DatasetReference(text: text) {
                self = .dataset(reference)
            } else if let repository = try? GitSource(text: text) {
                self = .git(repository)
            } else {
                return nil
            }
        }

        /// The source as a job file writes it.
        package var text: String {
            switch self {
            case .dataset(let reference): reference.description
            case .git(let repository): repository.description
            }
        }
    }

    /// The image of every build job.
    package static let builderImage = JobSpecification.ImageSource.nodePrograms([
        "buildah", "ln", "mv", "rm", "sh", "wc",
    ])
    /// Where the builder sees the source.
    package static let sourceFolder = "/godwit/source"
    /// Where the builder writes the image, as an OCI layout.
    package static let layoutFolder = "/godwit/image"

    package var source: Source
    /// The name of the secret with the credentials for the git server.
    package var login: String?
    package var options = BuildOptions()
    /// The submitter's digest of what defines the image; it is recorded with the version.
    package var key: String?

    package init(source: Source) { self.source = source }
}

/// Everything that decides what a build makes of its files.
package struct BuildOptions: Sendable, Codable, Equatable {
    /// The build context, relative to the source; nil is all of it.
    package var folder: String?
    /// The Dockerfile or list of dependencies, relative to the context; nil chooses one by its name.
    package var file: String?
    /// The stage of the Dockerfile to build; nil is the last one.
    package var target: String?
    /// The base image of a generated Dockerfile, as `FROM` writes it.
    package var base: String?
    /// The values for `ARG`, sorted by name; they are private.
    package var arguments: [JobSpecification.EnvironmentVariable] = []
    /// A command that must succeed in the new image.
    package var test: [String] = []
    /// Whether a generated Dockerfile installs only the dependencies, and leaves out the code.
    package var isEnvironmentOnly = false
    /// Whether conda chooses CUDA builds, or nil to follow the job's GPUs.
    package var usesCUDA: Bool?
    /// The output of `git describe --long`, for a package that takes its version from git.
    package var gitVersion: String?

    package init() {}

    /// Whether a text can be a ``gitVersion``.
    package static func isGitVersion(_ text: String) -> Bool {
        text.wholeMatch(of: /[A-Za-z0-9._+\/@-]{1,200}-[0-9]{1,9}-g[0-9a-f]{4,64}/) != nil
    }
}

extension JobSpecification {
    /// The settings of a build job; nil for any other job.
    package var build: BuildSettings? { givenFiles?.build }

    /// Makes this a build job whose image becomes a version of `output`.
    ///
    /// A dataset source is an ordinary entry of ``datasets``, so it has their pinning, grants and lineage.
    package mutating func setBuild(_ build: BuildSettings, output: DatasetID) {
        files.build = build
        image = BuildSettings.builderImage
        datasets = nil
        if case .dataset(let reference) = build.source {
            datasets = [DatasetUse(reference, target: BuildSettings.sourceFolder)]
        }
        files.output = JobOutput(.dataset(output))
        files.output?.paths = [BuildSettings.layoutFolder + "/*"]
        container.isIsolated = true
        checkpoint.recovery = .restart
    }
}

extension JobSpecification.ImageSource {
    /// No job file can write this prefix, because the parser puts `docker://` before it.
    private static let programsPrefix = "node-programs:"

    /// An image that holds only these programs of the node and their libraries, in `/usr/bin`.
    package static func nodePrograms(_ names: [String]) -> Self {
        .registry(reference: programsPrefix + names.joined(separator: ","))
    }

    /// The programs of an image that ``nodePrograms(_:)`` has made; nil for any other image.
    package var nodeProgramNames: [String]? {
        guard case .registry(let text) = self, text.hasPrefix(Self.programsPrefix), !text.contains("/") else {
            return nil
        }
        return text.dropFirst(Self.programsPrefix.count).split(separator: ",").map(String.init)
    }
}
