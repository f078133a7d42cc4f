import DatasetFiles
import JobModel

/// The Dockerfile for a folder that only lists its dependencies.
///
/// Its steps read the context and the generated ``files`` through mounts, so that wheels and credentials do not become
/// part of the image. buildah's cache ignores the content of mounts, so each step names a digest of what it reads.
struct GeneratedRecipe {
    private let context: BuildContext
    /// The options with which the build's node finds the same recipe.
    private(set) var options: BuildOptions
    private(set) var text = ""
    private(set) var files: [String: String] = [:]
    /// The paths whose content decides the dependencies.
    private(set) var paths: Set<String> = []
    /// The paths that the build needs.
    private(set) var neededPaths: Set<String> = []
    /// The files that it is made from, for messages.
    private(set) var origins: [String] = []
    private(set) var warnings: [String] = []
    /// Whether a step writes ``Recipe/activationPath``.
    private(set) var hasActivation = false
    private(set) var lacksGitVersion = false
    private(set) var increment: Recipe.Increment?

    init(_ options: BuildOptions, for job: Recipe.Job, reader: inout ContextReader) async throws {
        context = reader.context
        self.options = options
        let file = try await dependencyFile(for: job, in: &reader)
        var inputs: DefiningFiles?
        if let file { inputs = try await DefiningFiles(for: file, in: &reader) }
        var systemPackages = try await readSystemPackages(&reader)
        if let base = options.base {
            text = "FROM \(base)\n"
        } else {
            text = "FROM \(try await BaseImage.name(for: file, in: &reader))\n"
            let platform = file?.manager.tool.platform
            // The entry point of conda's image is only an init, which every job has.
            if platform == .conda { text += "ENTRYPOINT []\n" }
            if platform == .python, inputs?.needsGit == true { systemPackages.append("git") }
            if platform == .python, inputs?.isNative == true {
                let hasFortran = inputs?.paths.contains { [".f", ".f90"].contains(where: $0.lowercased().hasSuffix) }
                systemPackages += ["build-essential"] + (hasFortran == true ? ["gfortran"] : [])
            }
        }
        try addAptStep(systemPackages)
        if let file, let inputs {
            let settings = try await settings(for: file, job, &reader)
            try addSteps(installing: file, inputs, settings: settings, job)
        }
        text += "WORKDIR \(Recipe.projectFolder)\n" + (options.isEnvironmentOnly ? "" : "COPY . .\n")
        neededPaths =
            inputs?.readsProject == true
            ? context.paths : paths.union(context.closure(of: Array(reader.neededPaths) + [file?.path ?? "apt.txt"]))
    }

    // MARK: Reading

    private mutating func dependencyFile(
        for job: Recipe.Job,
        in reader: inout ContextReader
    ) async throws -> DependencyFile? {
        if let given = options.file { return given == "apt.txt" ? nil : try await .named(given, in: &reader) }
        guard let file = try await DependencyFile.find(in: &reader, command: job.command) else {
            // A base of the user's choice may have what the other files list.
            if options.base == nil { try DependencyFile.requireNoOtherList(in: context) }
            return nil
        }
        if file.followsCommand { options.file = file.path }
        return file
    }

    private mutating func readSystemPackages(_ reader: inout ContextReader) async throws -> [String] {
        guard let file = context.file(named: "apt.txt") else { return [] }
        origins.append(file)
        return try await reader.text(of: file).listedWords.map { word, line in
            guard word.wholeMatch(of: /[a-z0-9][A-Za-z0-9+.:=~*\/-]*/) != nil else {
                let message = "'\(word.prefix(80))' is no name of a package; write one name in each line"
                throw RecipeError(message, in: file, line: line)
            }
            return word
        }
    }

    /// The commands that prepare a tool for this project.
    private mutating func settings(
        for file: DependencyFile,
        _ job: Recipe.Job,
        _ reader: inout ContextReader
    ) async throws -> [String] {
        if file.manager.tool.name == "uv" { return [StepScripts.uvSettings] }
        guard file.manager.tool.name == "conda" else { return [] }
        var commands: [String] = []
        // conda chooses CUDA builds only if it finds a driver, and a build has none.
        if options.usesCUDA ?? job.hasGPUs {
            options.usesCUDA = true
            commands.append(#"export CONDA_OVERRIDE_CUDA="${CONDA_OVERRIDE_CUDA-\#(PackageManager.cudaVersion)}""#)
        }
        let namesPython = file.text.lines.contains { $0.prefix(200).contains(/[\s:\[,"']python\s*[=<>~!\d]/) }
        if !namesPython, let version = try await BaseImage.pinnedPython(beside: file.folder, in: &reader) {
            commands.append("export CONDA_PINNED_PACKAGES=python=\(version)")
        }
        return commands
    }

    // MARK: Steps

    /// Adds a RUN step whose script is a generated file.
    private mutating func addStep(_ name: String, _ commands: [String], reading inputs: Set<String> = []) throws {
        files[name] = (["set -e"] + commands).joined(separator: "\n") + "\n"
        // The earlier steps' files count too, which is harmless because a change there repeats this step anyway.
        let digest = try context.digest(of: inputs, with: files.sorted { $0.key < $1.key }.map(\.value))
        text += "RUN --mount=type=cache,target=\(StepScripts.cacheFolder),mode=0777 "
        text += "sh \(Recipe.filesFolder)/\(name) \(digest.prefix(24))\n"
    }

    private mutating func addAptStep(_ packages: [String]) throws {
        guard !packages.isEmpty else { return }
        let names = packages.map(\.quotedForShell).joined(separator: " ")
        text += "USER root\n"
        try addStep(
            "apt-install",
            [
                ". \(Recipe.filesFolder)/env", "apt-get update",
                "DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \(names)",
                "rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb",
            ]
        )
    }

    private mutating func addSteps(
        installing file: DependencyFile,
        _ inputs: DefiningFiles,
        settings: [String],
        _ job: Recipe.Job
    ) throws {
        let tool = file.manager.tool
        paths = inputs.paths
        origins.insert("\(file.path) with \(tool.name)", at: 0)
        if case let unused = file.rivals.filter({ !paths.contains($0) }), !unused.isEmpty {
            warnings.append("\(file.path) decides the environment, and not \(shortList(unused)).")
        }
        if let setup = tool.setup { try addStep("\(tool.name)-setup", [StepScripts.settings, setup]) }
        if let variables = tool.variables { text += "ENV \(variables)\n" }

        let project = Recipe.projectFolder
        var commands = ["export file=\((project + "/" + file.path).quotedForShell)", "mkdir -p \(project)"]
        commands += [
            "cd \(Recipe.contextFolder)", inputs.readsProject ? "cp -RPp . \(project)" : StepScripts.copyInputs,
        ]
        commands += ["chmod -R u+w \(project)", #"mkdir -p "${file%/*}""#, #"cd "${file%/*}""#]
        if !inputs.readsProject {
            files["inputs"] = paths.filter { !context.isRealFolder($0) }.sorted().map { "./\($0)\0" }.joined()
        }
        if file.isScript {
            // Only the metadata is part of the key, so that an edit of the code builds nothing.
            files["script"] = file.text
            commands.append(#"cp \#(Recipe.filesFolder)/script "$file""#)
        }
        var settings = settings
        var archival: [String: String] = [:]
        if inputs.usesGitVersion { options.gitVersion = options.gitVersion ?? job.gitVersion() }
        lacksGitVersion = inputs.usesGitVersion && options.gitVersion == nil
        if inputs.usesGitVersion, !(lacksGitVersion && inputs.isVersionedArchive) {
            let description = options.gitVersion ?? "0.0-0-g0000000"
            let tag = description.split(separator: "-").dropLast(2).joined(separator: "-")
            archival = StepScripts.gitArchival(describedAs: description)
            // As in an editable install, the version is that of the last build; only a new tag causes another.
            files["version"] = options.isEnvironmentOnly ? tag : description
            settings.append("export PDM_BUILD_SCM_VERSION=\(String(tag.drop { !$0.isNumber }).quotedForShell)")
            commands.append("for folder in . \(project); do cp -f \(Recipe.filesFolder)/.git_archival.* $folder; done")
        }
        // The subshell keeps the job's variables away from the activation.
        commands += ["(", StepScripts.settings] + settings + [file.manager.install, ")"]
        if let activation = tool.activation {
            files["activate"] = activation + "\n"
            commands.append(StepScripts.recordActivation)
            hasActivation = true
        }
        if inputs.readsProject, tool.platform == .python { commands.append(StepScripts.addEditablePaths) }
        let earlierSteps = text
        try addStep("\(tool.name)-install", commands + [StepScripts.removeSources], reading: paths)
        if file.manager.isIncremental, options.isEnvironmentOnly { try addIncrement(of: file, after: earlierSteps) }
        files.merge(archival) { $1 }
    }

    private mutating func addIncrement(of file: DependencyFile, after earlierSteps: String) throws {
        let lines =
            file.manager.isLock ? [] : file.text.lines.map(\.trimmed).filter { !$0.hasPrefix("#") && !$0.isEmpty }
        guard lines.count <= 2000 else { return }
        // pip would not apply a new option, such as another index, to what is installed.
        let options = lines.filter { $0.hasPrefix("-") && !$0.hasPrefix("--hash") }
        let lists = file.manager.isLock ? [file.path, file.folder + "pyproject.toml"] : [file.path]
        let scripts = files.sorted { $0.key < $1.key }.map(\.value)
        increment = Recipe.Increment(
            lineage: try context.digest(of: paths.subtracting(lists), with: [earlierSteps] + scripts + options),
            marks: lines.map { String(stableHash($0), radix: 36) },
            steps: String(text.dropFirst(earlierSteps.count))
        )
    }
}
