import ControlMessages
import DatasetFiles
import Digests
import FoundationEssentials
import JobFile
import JobModel
import Methods
import Recipes
import Reports
import SwiftProtobuf
import Transport

/// Finds the image that a build would make, or submits the job that makes it.
final class ImageBuilder {
    /// What a build needs and makes.
    private struct Plan {
        var project: Project
        var output: DatasetID
        /// Equal keys give equal images.
        var key: String
        /// The options for the build job.
        var options: BuildOptions
        /// What is built from, for messages.
        var summary: String
        /// The value of `build.from`, once its files are in the cluster.
        var origin: () async throws -> String
    }

    let submission: Submission
    /// Whether to build even if the image exists.
    var isForced = false
    /// The dataset for the image, in place of the project's.
    var output: DatasetID?
    /// By the identity and by the key of their builds: several jobs may share one, and a document may be sent again.
    private var started: [String: WireImageBuildJob] = [:]

    init(for submission: Submission) { self.submission = submission }

    /// The image if it exists, or else a value without a version; nothing is uploaded or submitted.
    func existing(_ build: ImageBuild) async throws -> WireImageBuildJob {
        let plan = try await RPCFailure.ofLocalFiles { try await self.plan(build) }
        if let image = try await image(for: plan) { return image }
        submission.builds.report(.note("the image would first be built from \(plan.summary)"))
        return WireImageBuildJob()
    }

    /// The image if it exists, or else the job that builds it.
    func start(_ build: ImageBuild) async throws -> WireImageBuildJob {
        if let known = started[build.identity] { return known }
        let plan = try await RPCFailure.ofLocalFiles { try await self.plan(build) }
        var job = started["\(plan.output) \(plan.key)"]
        if job == nil { job = try await image(for: plan) }
        if job == nil {
            if let output { try await requireNoOtherData(in: output) }
            let origin = try await RPCFailure.ofLocalFiles(plan.origin)
            // Another submission's build may have ended during the upload.
            job = try await image(for: plan)
            if job == nil { job = try await submit(build, from: origin, plan) }
        }
        for name in [build.identity, "\(plan.output) \(plan.key)"] { started[name] = job }
        return job ?? WireImageBuildJob()
    }

    /// Waits for a build that has been started, and returns it with its version.
    func finish(_ build: WireImageBuildJob) async throws -> WireImageBuildJob {
        guard build.version.isEmpty else { return build }
        guard submission.builds.mayWait else {
            throw RPCFailure(
                .conflict,
                "the image is being built by job \(build.name); send this again when job \(build.job) has completed",
                reason: Reason(.imageBuilding, job: JobID(rawValue: build.job))
            )
        }
        try await submission.builds.follow(build)
        var finished = build
        finished.version = try await submission.withConnection { agent in
            var ended: WireJobSummary?
            try await agent.follow(.jobWatch, .with { $0.job.nameOrID = build.job }) {
                ended = $0.jobs.first(where: \.hasEnded)
                return ended == nil
            }
            guard ended?.state == JobState.completed.rawValue else {
                let reason = withoutFinalPeriod(oneLine(ended?.message ?? "its end is unknown"))
                throw RPCFailure(.conflict, "job \(build.name) made no image: \(reason)")
            }
            return try await agent.results(of: build.job).version
        }
        started = started.mapValues { $0.job == build.job ? finished : $0 }
        return finished
    }

    private func image(for plan: Plan) async throws -> WireImageBuildJob? {
        guard !isForced else { return nil }
        let request = WireImageListRequest.with {
            $0.name = plan.output.rawValue
            $0.buildKey = plan.key
        }
        return try await submission.withConnection { agent in
            guard let image = try await agent.call(.imageList, request).images.first else { return nil }
            // Jobs take a named image without a version, so an older version does not count.
            if output != nil {
                let versions = try await agent.call(.datasetShow, .with { $0.name = request.name }).dataset.versions
                guard versions.first(where: \.isDefaultCandidate)?.id == image.id else { return nil }
            }
            return .with {
                $0.dataset = request.name
                $0.version = image.id
            }
        }
    }

    /// Refuses a dataset of other files, whose readers would get the image as its newest version.
    private func requireNoOtherData(in dataset: DatasetID) async throws {
        let newest = try await submission.withConnection { agent in
            try await agent.unlessNotFound { try await agent.call(.datasetShow, .with { $0.name = dataset.rawValue }) }?
                .dataset.versions.first(where: \.isDefaultCandidate)
        }
        guard let newest, !newest.hasImage else { return }
        throw RPCFailure(.conflict, "the dataset \(newest.id) holds no image; choose another name for the image")
    }

    private func submit(_ build: ImageBuild, from origin: String, _ plan: Plan) async throws -> WireImageBuildJob {
        var job = WireImageBuildJob()
        // The names of a user's live jobs are unique, so equal builds that are submitted at once become one.
        let digest = try RunningDigest.of(text: "\(plan.output) \(plan.key)")
        job.name = "build-\(plan.project.name)-\(digest.prefix(12))"
        job.dataset = plan.output.rawValue
        var build = build
        build.options = plan.options
        var part = submission
        part.conversion = Conversion()
        part.isFollowed = false
        part.source.name = "the build job"
        part.source.content = Data(
            build.jobText(named: job.name, from: origin, key: plan.key, output: plan.output).utf8
        )
        do {
            let reply = try await part.submit()
            job.job = reply.id
            submission.builds.report(.note("job \(job.name) builds the image from \(plan.summary)"))
            if !reply.sizeWarning.isEmpty { submission.builds.report(.note(reply.sizeWarning)) }
        } catch let failure as any AgentFailure where failure.rpcFailure.reason.code == .nameTaken {
            guard let other = failure.rpcFailure.reason.job else { throw failure }
            job.job = other.rawValue
            submission.builds.report(.note("job \(job.name) is already building the image"))
        }
        submission.builds.report(.awaited(job))
        return job
    }

    // MARK: Plans

    private func plan(_ build: ImageBuild) async throws -> Plan {
        let user = try await submission.user()
        func plan(_ project: Project, _ key: String, _ recipe: Recipe?, origin: String) throws -> Plan {
            var options = recipe?.options ?? build.options
            // The key makes the build wait for format 12. An earlier node would make another environment of the files.
            if recipe == nil || recipe?.files != nil { options.usesCUDA = options.usesCUDA ?? false }
            return Plan(
                project: project,
                output: try output ?? project.dataset(.image, of: user),
                key: key,
                options: options,
                summary: recipe?.summary ?? origin
            ) { origin }
        }
        switch build.source {
        case .git(let url):
            var source = try GitSource(text: url)
            if source.commit == nil {
                let request = WireGitCommitRequest.with {
                    $0.source = url
                    $0.login = build.login ?? ""
                }
                source.reference = try await submission.withConnection { try await $0.call(.gitCommit, request).commit }
            }
            let name = source.repository.split(separator: "/").last ?? ""
            let project = Project(named: String(name.dropLast(name.hasSuffix(".git") ? 4 : 0)))
            let key = try RunningDigest.of(text: "git \(source) \(build.optionsText)")
            return try plan(project, key, nil, origin: source.description)
        case .dataset(let version):
            let recipe = try await recipe(of: build, in: version)
            return try plan(Project(of: version.name), recipe.key, recipe, origin: version.description)
        case .folder(let path):
            let project = Project(named: String(path.split(separator: "/").last ?? ""))
            let snapshot = try snapshot(of: path, for: build.options)
            let recipe = try await recipe(of: build, in: snapshot, named: path)
            var result = try plan(project, recipe.key, recipe, origin: "")
            result.origin = { [submission] in
                let needed = Set(recipe.entries.map(\.path))
                // A version cannot be empty.
                let files = try recipe.entries.contains(where: \.isFile) ? snapshot.keeping(needed.contains) : snapshot
                let reply = try await submission.transfer(project.dataset(.context, of: user).rawValue).upload(files)
                return "\(reply.name)@\(reply.version)"
            }
            return result
        }
    }

    private func snapshot(of path: String, for options: BuildOptions) throws -> FolderSnapshot {
        guard submission.submitter.files is LocalFiles else {
            throw RPCFailure.local(
                "an image cannot be built from attachments; upload the folder as a dataset, and write "
                    + "`build: NAME@VERSION`"
            )
        }
        guard submission.submitter.files.isFolder(path) else {
            throw RPCFailure.local(
                "there is no folder \(path) to build from; for a Dockerfile, name the folder above it"
            )
        }
        // An environment has the key that a run of the project looks for.
        let rules: UploadRules =
            options.isEnvironmentOnly ? .project(except: []) : .buildContext(file: options.file ?? "Dockerfile")
        defer { submission.builds.report(.transfer(.ended)) }
        return try FolderSnapshot(path, rules: rules, cacheFolder: submission.builds.cacheFolder) {
            submission.builds.report(.transfer($0))
        }
    }

    private func recipe(of build: ImageBuild, in snapshot: FolderSnapshot, named name: String) async throws -> Recipe {
        try await recipe(of: build, named: name, snapshot.manifest, FolderOrigin(of: snapshot)) {
            try snapshot.read($0, limit: Recipe.fileLimit)
        }
    }

    private func recipe(of build: ImageBuild, in version: DatasetVersionID) async throws -> Recipe {
        if let uploaded = submission.builds.uploaded, uploaded.version == version {
            return try await recipe(of: build, in: uploaded.snapshot, named: "the project")
        }
        let transfer = submission.transfer(version.description)
        var found: Recipe?
        _ = try await transfer.retrying(.download) { agent, opened in
            let (manifest, read) = try await transfer.manifest(of: opened, through: agent)
            let origin = submission.builds.origins[version] ?? FolderOrigin()
            found = try await recipe(of: build, named: version.description, manifest, origin) { path in
                guard let index = manifest.entries.firstIndex(where: { $0.path == path && $0.size > 0 }) else {
                    return []
                }
                var request = read
                request.files.bitmap = Data(Selection(indices: [index]).bitmap)
                var bytes: [UInt8] = []
                try await agent.follow(.datasetDownload, request) {
                    bytes += $0.data
                    return bytes.count <= Recipe.fileLimit
                }
                return bytes
            }
            return opened.version
        }
        guard let found else { throw RPCFailure(.unavailable, "cannot read \(version)") }
        return found
    }

    private func recipe(
        of build: ImageBuild,
        named name: String,
        _ manifest: Manifest,
        _ origin: FolderOrigin,
        read: @escaping (String) async throws -> [UInt8]
    ) async throws -> Recipe {
        if build.options.file == nil, build.options.isEnvironmentOnly { try origin.requireOwnEnvironment(manifest) }
        var job = Recipe.Job()
        job.command = build.command
        job.hasGPUs = build.hasGPUs
        job.gitVersion = { origin.gitVersion().flatMap { BuildOptions.isGitVersion($0) ? $0 : nil } }
        do {
            let recipe = try await Recipe(build.options, manifest: manifest, for: job, read: read)
            for warning in recipe.warnings { submission.builds.report(.note(withoutFinalPeriod(warning))) }
            return recipe
        } catch let error as RecipeError {
            throw RPCFailure.local("cannot build an image from \(name): \(error)")
        }
    }
}

extension WireDatasetVersion {
    /// Whether a name without a number can mean this version.
    fileprivate var isDefaultCandidate: Bool { state == "valid" || state == "lost" }
}

extension ImageBuild {
    /// A text that is equal for builds of the same source with the same options, for the same kind of job.
    fileprivate var identity: String {
        switch source {
        case .folder(let text), .git(let text): "\(text) \(optionsText) \(hasGPUs) \(command)"
        case .dataset(let version): "\(version) \(optionsText) \(hasGPUs) \(command)"
        }
    }
}

extension Reason.Code {
    /// The request can be repeated once the named job has built its image.
    static let imageBuilding = Self(rawValue: "imageBuilding")
}
