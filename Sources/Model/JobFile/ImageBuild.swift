package import JobModel

/// What `image: {build: ...}` asks for: an image that a client has built before the job runs.
package struct ImageBuild: Sendable {
    /// Where the files come from.
    package enum Source: Sendable, Equatable {
        /// An absolute path on the submitter's machine.
        case folder(String)
        case dataset(DatasetVersionID)
        /// A repository's URL, as `build.from` takes it.
        case git(String)
    }

    package let source: Source
    package var options: BuildOptions
    /// Whether the cluster builds each new commit by itself.
    package let isFollowed: Bool
    /// The job's document.
    let job: DocumentNode

    /// The keys of `image` that are keys of the build job.
    static let jobKeys = ["env", "secrets", "resources", "timeLimit"]
    /// The keys of the job that concern only the base images.
    static let registryKeys = ["registryLogin", "pull"]

    /// Reads the `image` of a job's document; nil if it has no `build`.
    package init?(ofJob job: DocumentNode, folder: String) throws(DocumentProblems) {
        guard job.value(at: "image")?.value(at: "build") != nil else { return nil }
        var parser = JobSpecificationParser(folder: folder, now: .epoch)
        let build = parser.imageBuild(of: job)
        guard let build, parser.reader.problems.isEmpty else { throw DocumentProblems(parser.reader.problems) }
        self = build
    }

    init(source: Source, options: BuildOptions, isFollowed: Bool, job: DocumentNode) {
        self.source = source
        self.options = options
        self.isFollowed = isFollowed
        self.job = job
    }

    /// The options as one text, which is equal for equal options.
    package var optionsText: String { DocumentNode.mapping(options.pairs).jsonText }

    /// The words of the job's command and arguments.
    package var command: [String] {
        ["command", "arguments"].flatMap { job.value(at: $0)?.oneOrSeveral ?? [] }.compactMap {
            if case .scalar(let text, _) = $0.content { text } else { nil }
        }
    }

    /// Whether the job asks for GPUs.
    package var hasGPUs: Bool {
        guard let gpus = job.value(at: "resources")?.value(at: "gpus") else { return false }
        if case .scalar(let count, _) = gpus.content { return !gpus.isNull && count != "0" }
        return true
    }

    /// The name of the secret for the git server.
    package var login: String? {
        if case .scalar(let name, _) = image("login")?.content { name } else { nil }
    }

    /// The file of the build job, which reads `origin` and writes a version of `output`.
    package func jobText(named name: String, from origin: String, key: String, output: DatasetID) -> String {
        jobDocument(named: name, from: origin, key: key, output: output).rewrittenText
    }

    func jobDocument(named name: String, from origin: String, key: String?, output: DatasetID) -> DocumentNode {
        var pairs: [(String, DocumentNode?)] = [
            ("name", .text(name)), ("build", settings(from: origin, key: key)),
            ("output", .mapping([("dataset", .text(output.rawValue))])),
        ]
        pairs += Self.jobKeys.map { ($0, image($0)) }
        // With the job's constraints, the image is built for the architecture of the nodes that will run it.
        pairs += (Self.registryKeys + ["account", "queue", "constraints"]).map { ($0, job.value(at: $0)) }
        return .mapping(pairs)
    }

    /// The `delivery` of a service or function that follows a branch.
    var delivery: DocumentNode? {
        guard isFollowed, case .git(let url) = source, let follow = image("follow") else { return nil }
        let pairs = [("build", settings(from: url, key: nil)), ("interval", follow.isTrue ? nil : follow)]
        return .mapping(pairs + Self.jobKeys.map { ($0, image($0)) })
    }

    private func image(_ key: String) -> DocumentNode? { job.value(at: "image")?.value(at: key) }

    private func settings(from origin: String, key: String?) -> DocumentNode {
        let start: [(String, DocumentNode?)] = [("from", .text(origin)), ("login", image("login"))]
        return .mapping(start + options.pairs + [("key", key.map(DocumentNode.text))])
    }
}

extension JobKey {
    /// The keys of ``ImageBuild``; a client replaces them, so no specification holds their values.
    package static let imageBuild: [JobKey] =
        [
            JobKey("image.build", "a local folder, a git URL or `NAME@VERSION`")
                .help("builds the image in the cluster from these files, unless an equal one has been built before")
        ] + buildOptions(under: "image") + [
            JobKey("image.login", "a secret", default: "none").help("the credentials for the git server"),
            JobKey("image.follow", "`true`, or how often to look", default: "`false`")
                .help("builds each new commit of the branch, and updates the service or function"),
        ]
        + ImageBuild.jobKeys.map {
            JobKey("image.\($0)", "same format as `\($0)`", default: "that of a build job")
                .help("the `\($0)` of the build")
        }
}

extension JobSpecificationParser {
    /// Reads an `image` that has the key `build`.
    mutating func imageBuild(of job: DocumentNode) -> ImageBuild? {
        guard let node = job.value(at: "image"), let mapping = reader.mapping(node, path: "image"),
            var source = mapping["build"].flatMap({ buildSource($0) })
        else { return nil }
        let known = Set(JobKey.imageBuild.map(\.name))
        for key in JobKey.all where key.path == "image.\(key.name)" && !known.contains(key.name) {
            guard let other = mapping[key.name] else { continue }
            reader.report(other.position, key.path, "it cannot be combined with `build`; remove one of them")
        }
        var isFollowed = false
        if let follow = mapping["follow"], follow.content != .scalar(text: "false", isQuoted: false) {
            isFollowed = true
            if !follow.isTrue { _ = reader.duration(follow, path: "image.follow", in: .zero ... .seconds(365 * 86400)) }
            if job.value(at: "service") == nil, job.value(at: "function") == nil {
                reader.report(follow.position, "image.follow", "only a service or function can follow; remove it")
            }
        }
        if isFollowed, let variables = mapping["env"] {
            reader.report(
                variables.position,
                "image.env",
                "it cannot be combined with `follow`; use `secrets`, or `args` for values that are not private"
            )
        }
        let problemCount = reader.problems.count
        if case .git = source {
        } else {
            for key in ["login", "follow"] where key == "login" || isFollowed {
                guard let other = mapping[key] else { continue }
                reader.report(other.position, "image.\(key)", "it needs a git URL in `build`; remove it")
            }
        }
        var options = buildOptions(mapping, "image")
        // The files of a repository are not read before the build, so it is told whether or not it uses conda.
        if case .git = source, options.usesCUDA == nil,
            ImageBuild(source: source, options: options, isFollowed: false, job: job).hasGPUs
        {
            options.usesCUDA = true
        }
        // Only the context is uploaded, and its own .dockerignore applies.
        if case .folder(let path) = source, let context = options.folder.take() {
            source = .folder("\(path)/\(context)")
        }
        let build = ImageBuild(source: source, options: options, isFollowed: isFollowed, job: job)
        if reader.problems.count == problemCount { checkJob(of: build, at: node.position) }
        return build
    }

    /// Refuses the keys of a build in an `image` without `build`.
    mutating func refuseBuildKeys(in image: DocumentMapping) {
        for key in JobKey.imageBuild {
            guard let node = image[key.name] else { continue }
            reader.report(node.position, key.path, "it needs `build`, as in image: {build: ./folder}; remove it")
        }
    }

    private mutating func buildSource(_ node: DocumentNode) -> ImageBuild.Source? {
        guard let text = reader.text(node, path: "image.build", expected: "a folder or a git URL") else { return nil }
        if GitSource.isURL(text) { return .git(text) }
        if let reference = DatasetReference(text: text), let number = reference.number {
            return .dataset(DatasetVersionID(reference.name, number))
        }
        return nodePath(node, "image.build").map(ImageBuild.Source.folder)
    }

    /// Reports the problems of the build job at the keys of `image` that cause them.
    private mutating func checkJob(of build: ImageBuild, at place: SourcePosition) {
        let origin = if case .git(let url) = build.source { url } else { "files" }
        let document = build.jobDocument(named: "build", from: origin, key: nil, output: DatasetID(rawValue: "image"))
        do { _ = try Self.parse(document, folder: folder, now: now) } catch {
            for problem in error.problems {
                let key = String(problem.path.prefix { !".[".contains($0) })
                if ImageBuild.jobKeys.contains(key) {
                    reader.report(problem.position, "image.\(problem.path)", problem.message)
                } else if key == "build" {
                    reader.report(place, problem.path == "build.login" ? "image.login" : "image.build", problem.message)
                }
            }
        }
    }
}

extension DocumentNode {
    fileprivate var isTrue: Bool { content == .scalar(text: "true", isQuoted: false) }
}
