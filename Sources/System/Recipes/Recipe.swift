package import DatasetFiles
package import JobModel

/// How the files of a folder become an image: the Dockerfile, its bases, and a key that identifies the result.
package struct Recipe: Sendable {
    /// An image that the node pulls for a build.
    package struct Base: Sendable, Equatable {
        /// The name in the Dockerfile.
        package let name: String
        /// The name as skopeo takes it.
        package let reference: String

        /// The name under which the builder stores it, which cannot hold a digest.
        package var localName: String {
            guard let at = name.firstIndex(of: "@") else { return name }
            let untagged = name[..<at].replacing(/:[^:\/]*$/, with: "")
            return untagged + ":" + name[at...].dropFirst().replacing(":", with: "-").prefix(128)
        }
    }

    /// What a client knows about the job that the image is for.
    package struct Job {
        /// Its command, which chooses among the files of several languages, and names a script.
        package var command: [String] = []
        /// Whether it asks for GPUs.
        package var hasGPUs = false
        /// Gives the output of `git describe --long` for the source.
        package var gitVersion: () -> String? = { nil }

        package init() {}
    }

    /// How to make the environment from an earlier one, with a layer that has only the difference.
    package struct Increment: Sendable {
        /// A digest of everything that must be as it was in the earlier build.
        package let lineage: String
        /// Digests of the requirements, which must include all earlier ones.
        package let marks: [String]
        /// The instructions that follow `FROM`.
        package let steps: String
    }

    /// The size of the largest file that is read.
    package static let fileLimit = 32 << 20
    /// The working directory of a generated image, where its code is or is expected.
    package static let projectFolder = "/project"
    /// Where the steps of a generated Dockerfile see ``files``, and the job's environment as the script `env`.
    package static let filesFolder = "/run/godwit"
    /// Where those steps see the build context.
    package static let contextFolder = "/run/context"
    /// Where they see the certificates of the authorities that the node trusts.
    package static let authoritiesPath = filesFolder + "/authorities.pem"
    /// The file of an image with ``hasActivation``, whose one line is an `ENV` instruction.
    package static let activationPath = "/opt/activation"

    /// The options with which the build's node finds the same recipe, without knowing the job.
    package let options: BuildOptions
    /// Whether the image needs the variables that its last step has written to ``activationPath``.
    package let hasActivation: Bool
    /// Whether a package takes its version from git's tags, and neither the options nor the job have named one.
    package let lacksGitVersion: Bool
    /// Nil if the image is always built from its base.
    package let increment: Increment?
    /// The SHA-256 of the options and of the files that define the image; it does not cover the content of the bases.
    package let key: String
    /// The entries of the source that the build reads, with their folders.
    package let entries: [Manifest.Entry]
    /// The text for buildah.
    package let dockerfile: String
    /// The files that a generated Dockerfile needs in ``filesFolder``; nil for the user's own Dockerfile.
    package let files: [String: String]?
    /// The text of the ignore file in plain UTF-8, the only encoding that buildah reads; nil if none applies.
    package let ignoreRules: String?
    /// The images that it uses.
    package let bases: [Base]
    /// The files that it is made from, for messages.
    package let summary: String
    /// Sentences about what may surprise the user.
    package let warnings: [String]

    /// Whether a step of the user's Dockerfile mounts files of the context or of a stage.
    package var mountsFiles: Bool { dockerfile.contains(Dockerfile.mountMark) }

    /// Finds the recipe of a source; `read` gets paths of the manifest, and only those of a few files.
    ///
    /// - Throws: ``RecipeError``, or the error of `read`.
    package init(
        _ options: BuildOptions,
        manifest: Manifest,
        for job: Job = Job(),
        timeLimit: Duration = .seconds(120),
        read: @escaping (String) async throws -> [UInt8]
    ) async throws {
        let context = try BuildContext(manifest, folder: options.folder, timeLimit: timeLimit)
        let parsed: Dockerfile
        let source: String
        var defining: Set<String>
        var needed: Set<String> = []
        var ignoreFiles = [".containerignore", ".dockerignore"]
        if let file = options.file ?? ["Dockerfile", "Containerfile"].compactMap({ context.file(named: $0) }).first,
            Self.isDockerfile(file)
        {
            guard options.base == nil else {
                throw RecipeError("its FROM names the base image; remove `base`, or name a list in `file`", in: file)
            }
            source = try await context.text(of: file, read)
            parsed = try Dockerfile(source, named: file, in: context, options: options)
            ignoreFiles.insert(file + ".dockerignore", at: 0)
            let named = parsed.paths
            defining = context.closure(of: [file] + ignoreFiles + named)
            files = nil
            self.options = options
            hasActivation = false
            lacksGitVersion = false
            increment = nil
            summary = file
            warnings = Self.warnings(about: parsed, named: file, copiesAll: named.contains("."), options)
        } else {
            guard options.target == nil, options.arguments.isEmpty else {
                throw RecipeError("`target` and `args` need a Dockerfile, and there is none; remove them")
            }
            var reader = ContextReader(context, read: read)
            let generated = try await GeneratedRecipe(options, for: job, reader: &reader)
            self.options = generated.options
            hasActivation = generated.hasActivation
            lacksGitVersion = generated.lacksGitVersion
            increment = generated.increment
            source = generated.text
            parsed = try Dockerfile(source, named: "`base`", in: context, options: options)
            if options.isEnvironmentOnly { ignoreFiles = [] }
            defining = generated.paths
            needed = generated.neededPaths
            files = generated.files
            let origins = generated.origins
            summary = origins.isEmpty ? "the base image alone" : origins.joined(separator: ", and ")
            warnings = generated.warnings
        }
        // A test may read any file.
        if !options.isEnvironmentOnly || !options.test.isEmpty { defining = context.paths }
        if let file = ignoreFiles.first(where: context.isFile) {
            ignoreRules = try await context.text(of: file, read)
        } else {
            ignoreRules = nil
        }
        dockerfile = parsed.text
        bases = parsed.bases
        entries = context.entries(for: defining.union(needed), of: manifest)
        let arguments = options.arguments.map { "\($0.name)=\($0.value)" }.joined(separator: "\0")
        let settings = [options.target ?? "", options.test.joined(separator: "\0"), arguments, ignoreRules ?? ""]
        key = try context.digest(of: defining, with: [source] + settings)
    }

    /// Whether `file` takes a file of this name as a Dockerfile.
    package static func isDockerfile(_ name: String) -> Bool { !DependencyFile.isListName(name) }

    private static func warnings(
        about dockerfile: Dockerfile,
        named file: String,
        copiesAll: Bool,
        _ options: BuildOptions
    ) -> [String] {
        var warnings: [String] = []
        if dockerfile.hasHealthCheck {
            warnings.append("An OCI image does not keep the HEALTHCHECK of \(file). Set `health` in the service.")
        }
        if copiesAll, options.isEnvironmentOnly {
            warnings.append("\(file) copies the whole folder, so each change builds the image again.")
        }
        return warnings
    }
}
