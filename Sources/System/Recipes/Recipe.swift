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

    /// The working directory of a generated image, where its code is or is expected.
    package static let projectFolder = "/project"
    /// Where the steps of a generated Dockerfile see ``files``, and the job's environment as the script `env`.
    package static let filesFolder = "/run/godwit"
    /// Where those steps see the build context.
    package static let contextFolder = "/run/context"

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

    /// Finds the recipe of a source; `read` gets paths of the manifest, and only those of a few small files.
    ///
    /// - Throws: ``RecipeError``, or the error of `read`.
    package init(
        _ options: BuildOptions,
        manifest: Manifest,
        timeLimit: Duration = .seconds(120),
        read: (String) async throws -> [UInt8]
    ) async throws {
        let context = try BuildContext(manifest, folder: options.folder, timeLimit: timeLimit)
        let parsed: Dockerfile
        let source: String
        var defining: Set<String>
        var readsAllFiles = false
        var ignoreFiles = [".containerignore", ".dockerignore"]
        if let file = options.file ?? ["Dockerfile", "Containerfile"].compactMap(context.file).first,
            !Self.isListOfDependencies(file)
        {
            guard options.base == nil else {
                throw RecipeError("its FROM names the base image; remove `base`, or name a list in `file`", in: file)
            }
            source = try await context.text(of: file, isVerbatim: true, read)
            parsed = try Dockerfile(source, named: file, in: context, options: options)
            ignoreFiles.insert(file + ".dockerignore", at: 0)
            let named = parsed.paths
            defining = context.closure(of: [file] + ignoreFiles + named)
            files = nil
            summary = file
            warnings = Self.warnings(about: parsed, named: file, copiesAll: named.contains("."), options)
        } else {
            guard options.target == nil, options.arguments.isEmpty else {
                throw RecipeError("`target` and `args` need a Dockerfile, and there is none; remove them")
            }
            let generated = try await GeneratedRecipe(options, in: context, read)
            source = generated.text
            parsed = try Dockerfile(source, named: "`base`", in: context, options: options)
            if options.isEnvironmentOnly { ignoreFiles = [] }
            defining = generated.paths
            readsAllFiles = generated.readsAllFiles
            files = generated.files
            let origins = generated.origins
            summary = origins.isEmpty ? "the base image alone" : origins.joined(separator: " and ")
            warnings = generated.warnings
        }
        // A test may read any file.
        if !options.isEnvironmentOnly || !options.test.isEmpty { defining = context.paths }
        if let file = ignoreFiles.first(where: context.isFile) {
            ignoreRules = try await context.text(of: file, isVerbatim: true, read)
        } else {
            ignoreRules = nil
        }
        dockerfile = parsed.text
        bases = parsed.bases
        entries = context.entries(for: readsAllFiles ? context.paths : defining, of: manifest)
        let arguments = options.arguments.map { "\($0.name)=\($0.value)" }.joined(separator: "\0")
        let settings = [options.target ?? "", options.test.joined(separator: "\0"), arguments, ignoreRules ?? ""]
        key = try context.digest(of: defining, with: [source] + settings)
    }

    /// Whether `file` takes a file of this name as a Dockerfile.
    package static func isDockerfile(_ name: String) -> Bool { !isListOfDependencies(name) }

    private static func isListOfDependencies(_ path: String) -> Bool {
        let name = Manifest.split(path).name.lowercased()
        return !name.contains("dockerfile") && !name.contains("containerfile")
            && [".txt", ".in", ".lock", ".toml", ".yml", ".yaml"].contains(where: name.hasSuffix)
    }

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
