import JobModel

extension JobKey {
    static let build: [JobKey] =
        [
            JobKey("build", "the keys below", default: "none")
                .help("instead of `image` and `command`: builds an image, and stores it in `output.dataset`")
                .custom(read: { $0.build($1) }, write: { $0.build?.document }),
            JobKey("build.from", "`NAME[@VERSION]` or `URL[#REF[:FOLDER]]`")
                .help("the files to build from: a dataset, or a branch, tag or commit of a git repository"),
            JobKey("build.login", "the name of a secret", default: "none").help("the credentials for the git server"),
        ] + buildOptions(under: "build") + [
            JobKey("build.key", "64 hexadecimal digits", default: "none")
                .help("recorded with the image, so that `godwit` can skip an equal build; `godwit` fills it in")
        ]

    /// Declares the keys of ``BuildOptions`` in a mapping.
    static func buildOptions(under parent: String) -> [JobKey] {
        [
            JobKey("\(parent).folder", "a relative path", default: "all files").help("the build context"),
            JobKey("\(parent).file", "a path in the context", default: "found by its name")
                .help("a Dockerfile, or a list of dependencies such as `requirements-gpu.txt`"),
            JobKey("\(parent).target", "the name of a stage", default: "the last one")
                .help("the stage of the Dockerfile to build"),
            JobKey("\(parent).args", "same format as `env`", default: "none").private()
                .help("values for the Dockerfile's `ARG`; the image's history shows them"),
            JobKey("\(parent).base", "the name of an image in a registry", default: "that of the language")
                .help("the base image if there is no Dockerfile"),
            JobKey("\(parent).test", "a list of texts", default: "none")
                .help("a command that runs in the new image; the image is stored only if it succeeds"),
            JobKey("\(parent).environmentOnly", "`true` or `false`", default: "`false`")
                .help("without a Dockerfile: installs the dependencies, and leaves the code out of the image"),
            JobKey("\(parent).cuda", "`true` or `false`", default: "whether the job has GPUs")
                .help("has conda choose the CUDA builds of packages"),
            JobKey("\(parent).gitVersion", "the output of `git describe --long`", default: "that of a local folder")
                .help("for a Python package that takes its version from git"),
        ]
    }
}

extension JobSpecificationParser {
    /// The keys that choose a program or change its container, which for a build is the node's business.
    static let keysRefusedWithBuild = [
        "image", "command", "arguments", "steps", "array", "nodes", "launch", "service", "function", "batchScript",
        "attended", "mounts", "volumes", "datasets", "files", "stageOut", "user", "workingDirectory", "capabilities",
        "devices", "nestedContainers", "checkpoint", "stdin", "stdout", "stderr", "logFile", "expandCommand",
        "progress",
    ]

    fileprivate mutating func build(_ root: DocumentMapping) {
        guard let node = root["build"], let mapping = reader.mapping(node, path: "build") else { return }
        for key in Self.keysRefusedWithBuild {
            guard let value = root[key] else { continue }
            let remedy =
                key == "image" || key == "command"
                ? "to run a program in a built image, write `image: {build: FOLDER}`" : "remove it"
            reader.report(value.position, key, "a job with `build` only makes an image; \(remedy)")
        }
        if job.kind == .iterative || job.resources.gpus > 0 {
            reader.report(node.position, "build", "a build has neither iterations nor GPUs; remove them")
        }
        checkSecretsOfBuild(at: root["secrets"]?.position ?? node.position)
        let options = buildOptions(mapping, "build")
        guard let source = buildSource(mapping) else { return }
        var build = BuildSettings(source: source)
        build.options = options
        build.login = mapping["login"].flatMap { secretName($0, "build.login") }
        if let login = mapping["login"], case .dataset = source {
            reader.report(login.position, "build.login", "a dataset needs no login; remove it")
        }
        if let key = mapping["key"], let text = reader.text(key, path: "build.key") {
            if !JobFiles.isDigest(text) { reader.report(key.position, "build.key", "write 64 of 0-9 and a-f") }
            build.key = text
        }
        let given = job.files.output
        if let name = job.outputDataset { job.setBuild(build, output: name) }
        // The stored document names the paths that `setBuild` has added.
        let isPlain = job.outputDataset.map { given == JobOutput(.dataset($0)) || given == job.files.output }
        if isPlain != true, !invalidKeys.contains("output") {
            let place = root["output"]?.position ?? node.position
            reader.report(place, "output", "a build needs only the name for its image; write output: {dataset: NAME}")
        }
    }

    private mutating func buildSource(_ mapping: DocumentMapping) -> BuildSettings.Source? {
        let remedy = "write a dataset as NAME or NAME@VERSION, or a git repository as https://HOST/PATH#BRANCH"
        guard let node = mapping["from"] else {
            reader.report(mapping.position, "build.from", "the build has no files; \(remedy)")
            return nil
        }
        guard let text = reader.text(node, path: "build.from") else { return nil }
        if let reference = DatasetReference(text: text) { return .dataset(reference) }
        do { return .git(try GitSource(text: text)) } catch {
            let message = GitSource.isURL(text) ? "\(error)" : "\(remedy); `godwit image build FOLDER` takes a folder"
            reader.report(node.position, "build.from", message)
            return nil
        }
    }

    private mutating func checkSecretsOfBuild(at place: SourcePosition) {
        var targets: Set<String> = []
        for target in job.files.secrets.compactMap(\.target) where targets.insert(target).inserted {
            let id = target.trimmingPrefix("/run/secrets/")
            if SecretUse.isValidName(String(id)) { continue }
            reader.report(
                place,
                "secrets",
                "a build takes files only as /run/secrets/ID, for `RUN --mount=type=secret,id=ID`; change `to`"
            )
        }
    }

    /// Reads the keys of ``JobKey/buildOptions(under:)``.
    mutating func buildOptions(_ mapping: DocumentMapping, _ path: String) -> BuildOptions {
        var options = BuildOptions()
        options.folder = mapping["folder"].flatMap { relativePath($0, "\(path).folder") }
        options.file = mapping["file"].flatMap { relativePath($0, "\(path).file") }
        if let node = mapping["target"], let text = reader.text(node, path: "\(path).target") {
            if !SecretUse.isValidName(text) {
                reader.report(node.position, "\(path).target", "write the name that follows AS in the Dockerfile")
            }
            options.target = text
        }
        if let node = mapping["base"], let text = reader.text(node, path: "\(path).base") {
            options.base = String(text.trimmingPrefix("docker://"))
            if options.base.flatMap(JobSpecification.ImageSource.registryReference) == nil {
                reader.report(node.position, "\(path).base", "write an image of a registry, such as python:3.12-slim")
            }
        }
        if let node = mapping["args"] {
            // The reader of `env` reports top-level paths, so a copy collects its problems.
            var inner = self
            options.arguments = inner.environment(node)
            for problem in inner.reader.problems.dropFirst(reader.problems.count) {
                reader.report(problem.position, "\(path).args\(problem.path.dropFirst(3))", problem.message)
            }
        }
        options.test = mapping["test"].flatMap { words($0, "\(path).test", expected: "[pytest, -q]") } ?? []
        options.isEnvironmentOnly =
            mapping["environmentOnly"].flatMap { reader.flag($0, path: "\(path).environmentOnly") } ?? false
        options.usesCUDA = mapping["cuda"].flatMap { reader.flag($0, path: "\(path).cuda") }
        if let node = mapping["gitVersion"], let text = reader.text(node, path: "\(path).gitVersion") {
            if !BuildOptions.isGitVersion(text) {
                reader.report(node.position, "\(path).gitVersion", "write a text such as v1.2-0-g1234567")
            }
            options.gitVersion = text
        }
        return options
    }

    /// Reads a path without empty and `.` components; nil if nothing is left.
    private mutating func relativePath(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path, expected: "a path") else { return nil }
        let parts = text.split(separator: "/").filter { $0 != "." }
        if text.hasPrefix("/") || parts.contains("..") || text.utf8.count > 3000
            || text.unicodeScalars.contains(where: \.isControl)
        {
            reader.report(node.position, path, "write a relative path without .., below the files of the build")
        }
        return parts.isEmpty ? nil : parts.joined(separator: "/")
    }
}

extension JobSpecification.ImageSource {
    /// The reference for skopeo of a name as `FROM` writes it; nil for anything else, such as a file on the node.
    package static func registryReference(_ name: String) -> String? {
        RegistryReference.skopeoReference(name).flatMap { $0 == "docker://\(name)" ? $0 : nil }
    }
}

extension BuildOptions {
    /// The keys as a job file writes them.
    var pairs: [(String, DocumentNode?)] {
        [
            ("folder", folder.map(DocumentNode.text)), ("file", file.map(DocumentNode.text)),
            ("target", target.map(DocumentNode.text)),
            ("args", arguments.isEmpty ? nil : .mapping(arguments.map { ($0.name, .text($0.value)) })),
            ("base", base.map(DocumentNode.text)), ("test", test.isEmpty ? nil : .texts(test)),
            ("environmentOnly", isEnvironmentOnly ? .flag(true) : nil), ("cuda", usesCUDA.map(DocumentNode.flag)),
            ("gitVersion", gitVersion.map(DocumentNode.text)),
        ]
    }
}

extension BuildSettings {
    fileprivate var document: DocumentNode {
        let origin: [(String, DocumentNode?)] = [("from", .text(source.text)), ("login", login.map(DocumentNode.text))]
        return .mapping(origin + options.pairs + [("key", key.map(DocumentNode.text))])
    }
}
