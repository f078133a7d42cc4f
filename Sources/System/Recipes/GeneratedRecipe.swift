import DatasetFiles
import JobModel

/// The Dockerfile for a folder that only lists its dependencies.
///
/// Its steps read the context and the generated ``files`` through mounts, so that wheels and credentials do not become
/// part of the image. buildah's cache ignores the content of mounts, so each step names a digest of what it reads.
struct GeneratedRecipe {
    private static let condaBase = "condaforge/miniforge3:latest"
    private static let condaPrefix = "/opt/env"
    private static let pip = "python3 -m pip install"

    private let context: BuildContext
    private(set) var text = ""
    private(set) var files: [String: String] = [:]
    /// The paths whose content decides the dependencies.
    private(set) var paths: Set<String> = []
    /// The names of the files that it is made from.
    private(set) var origins: [String] = []
    private(set) var warnings: [String] = []
    private var requirements: Requirements
    private var conda: CondaEnvironment?
    /// The text of the `pyproject.toml` of a project that is no package.
    private var dependencyTable: String?
    /// Whether `pyproject.toml` names a dependency in a git repository.
    private var projectNeedsGit = false
    private var pythonVersion: String?

    /// Whether a step reads the code, although only ``paths`` decide its result.
    var readsAllFiles: Bool { requirements.buildsInPlace }

    init(_ options: BuildOptions, in context: BuildContext, _ read: (String) async throws -> [UInt8]) async throws {
        self.context = context
        requirements = Requirements(in: context)
        try await readDependencies(options.file, read)
        if options.base == nil || conda != nil { try await readPythonVersion(read) }
        var systemPackages = try await readSystemPackages(read)
        if requirements.needsGit || projectNeedsGit, options.base == nil, conda == nil { systemPackages.append("git") }
        paths.formUnion(requirements.paths)
        warnings += requirements.warnings
        let python = "python:\(pythonVersion ?? "3.\(PythonProject.minorVersions[0])")-slim"
        text = "FROM \(options.base ?? (conda == nil ? python : Self.condaBase))\n"
        try addAptStep(systemPackages)
        try addCondaStep()
        try addPipStep()
        guard !options.isEnvironmentOnly else {
            text += "WORKDIR \(Recipe.projectFolder)\n"
            try await warnOfExtensions(read)
            return
        }
        text += "WORKDIR \(Recipe.projectFolder)\nCOPY . .\n"
        guard !requirements.editables.isEmpty else { return }
        // This restores what the build of a package writes into its folder, such as compiled extensions.
        let indexOptions = requirements.lines.filter { $0.hasPrefix("-") && !$0.hasPrefix("-e") }
        files["editables.txt"] = (indexOptions + requirements.editables.map { "-e " + $0.argument.quotedForShell })
            .joined(separator: "\n")
        try addStep("pip-project", ["\(Self.pip) --no-deps -r \(Recipe.filesFolder)/editables.txt"])
    }

    // MARK: Reading

    private mutating func readDependencies(_ given: String?, _ read: (String) async throws -> [UInt8]) async throws {
        let present = ["environment.yml", "environment.yaml", "requirements.txt", "pyproject.toml"]
            .compactMap(context.file)
        if let file = context.file(named: "pyproject.toml") {
            pythonVersion = PythonProject(try await context.text(of: file, read)).pythonVersion
            if pythonVersion != nil { paths.formUnion(context.closure(of: file)) }
        }
        guard let file = given ?? present.first, file != "apt.txt" else { return }
        let content = try await context.text(of: file, read)
        let name = file.lowercased()
        if name.hasSuffix(".toml") {
            let project = PythonProject(content)
            guard project.describesProject || given != nil else { return }
            projectNeedsGit = content.contains(/@\s*git\+/)
            if project.isPackage {
                let folder = Manifest.split(file).folder ?? ""
                try await requirements.add(line: "-e \"./\(folder)\"", at: (file, 1), read)
            } else {
                dependencyTable = content
            }
        } else if name.hasSuffix(".yml") || name.hasSuffix(".yaml") {
            let environment = try CondaEnvironment(content, named: file)
            for (line, number) in environment.pipLines {
                try await requirements.add(line: line, at: (file, number), read)
            }
            if environment.isForeignExport {
                warnings.append(
                    "\(file) lists packages of Windows or macOS. Make it with `conda env export --from-history`."
                )
            }
            if let list = context.file(named: "requirements.txt"), !requirements.paths.contains(list) {
                warnings.append("\(list) is not used. Add `-r \(list)` under `pip:` in \(file).")
            }
            conda = environment
        } else {
            try await requirements.add(file: file, read)
        }
        use(file)
    }

    private mutating func readPythonVersion(_ read: (String) async throws -> [UInt8]) async throws {
        let file = ".python-version"
        guard context.isFile(file), let (word, line) = try await words(in: file, read).first else { return }
        guard let version = word.wholeMatch(of: /(?:c?python-?)?(\d\.\d{1,3}(?:\.\d{1,3})?)/)?.1 else {
            let message = "'\(word.prefix(80))' is no version of Python; write one such as 3.12, or set `base`"
            throw RecipeError(message, in: file, line: line)
        }
        pythonVersion = String(version)
        use(file)
    }

    private mutating func readSystemPackages(_ read: (String) async throws -> [UInt8]) async throws -> [String] {
        guard let file = context.file(named: "apt.txt") else { return [] }
        use(file)
        return try await words(in: file, read).map { word, line in
            guard word.wholeMatch(of: /[a-z0-9][A-Za-z0-9+.:=~*\/-]*/) != nil else {
                let message = "'\(word.prefix(80))' is no name of a package; write one name in each line"
                throw RecipeError(message, in: file, line: line)
            }
            return word
        }
    }

    private func words(in file: String, _ read: (String) async throws -> [UInt8]) async throws -> [(String, Int)] {
        try await context.text(of: file, read).lines.enumerated().flatMap { index, line in
            line.prefix { $0 != "#" }.words.map { ($0, index + 1) }
        }
    }

    private mutating func use(_ file: String) {
        origins.append(file)
        paths.formUnion(context.closure(of: file))
    }

    private mutating func warnOfExtensions(_ read: (String) async throws -> [UInt8]) async throws {
        for (folder, argument) in requirements.editables {
            for file in ["setup.py", "pyproject.toml"].map({ "./\(folder)/\($0)" }) where context.isFile(file) {
                let content = try await context.text(of: file, read)
                guard content.contains(/ext[_-]modules|maturin|mesonpy|scikit_build/) else { continue }
                return warnings.append(
                    "The compiled parts of `-e \(argument)` are not in the image. List it without -e in "
                        + "requirements.txt."
                )
            }
        }
    }

    // MARK: Steps

    /// Adds a RUN step whose script is a generated file.
    private mutating func addStep(_ name: String, _ commands: [String], reading inputs: Set<String> = []) throws {
        let script = (["set -e", ". \(Recipe.filesFolder)/env"] + commands).joined(separator: "\n") + "\n"
        files[name] = script
        // The earlier steps' files count too, which is harmless because a change there repeats this step anyway.
        let digest = try context.digest(of: inputs, with: files.sorted { $0.key < $1.key }.map(\.value))
        text += "RUN sh \(Recipe.filesFolder)/\(name) \(digest.prefix(24))\n"
    }

    private mutating func addAptStep(_ packages: [String]) throws {
        guard !packages.isEmpty else { return }
        let names = packages.map(\.quotedForShell).joined(separator: " ")
        text += "USER root\n"
        try addStep(
            "apt-install",
            [
                "apt-get update", "DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \(names)",
                "rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb",
            ]
        )
    }

    private mutating func addCondaStep() throws {
        guard var conda else { return }
        if !conda.has("python"), let pythonVersion { conda.packages.append("python=\(pythonVersion)") }
        if !conda.has("pip"), !requirements.lines.isEmpty { conda.packages.append("pip") }
        let channels = (conda.channels.isEmpty ? ["conda-forge"] : conda.channels).map { "-c " + $0.quotedForShell }
        let arguments = (channels + ["--"] + conda.packages.map(\.quotedForShell)).joined(separator: " ")
        try addStep(
            "conda-create",
            [
                "conda=$(command -v conda || command -v micromamba) || { echo 'The base image has no conda.'; exit 1; }",
                "\"$conda\" create -y -p \(Self.condaPrefix) --override-channels \(arguments)",
                "\"$conda\" clean -y -q --all",
            ]
        )
        let variables = conda.variables.map { name, value in
            let escaped = value.replacing(/["$\\]/) { "\\" + $0.0 }
            return " \(name)=\"\(escaped)\""
        }
        text += "ENV CONDA_PREFIX=\(Self.condaPrefix) PATH=\(Self.condaPrefix)/bin:$PATH\(variables.joined())\n"
    }

    private mutating func addPipStep() throws {
        let folder = Recipe.filesFolder
        var commands = ["cd \(Recipe.contextFolder)"]
        if requirements.buildsInPlace {
            commands += ["mkdir -p \(Recipe.projectFolder)", "cp -R . \(Recipe.projectFolder)"]
            commands += ["cd \(Recipe.projectFolder)", "chmod -R u+w ."]
        }
        if let dependencyTable {
            files["dependencies.py"] = PythonProject.dependencyPrinter
            files["pyproject.toml"] = dependencyTable
            commands.append("python3 \(folder)/dependencies.py \(folder)/pyproject.toml >/tmp/list.txt")
            commands += ["\(Self.pip) -r /tmp/list.txt", "rm /tmp/list.txt"]
        } else if !requirements.lines.isEmpty {
            files["requirements.txt"] = requirements.lines.joined(separator: "\n") + "\n"
            files["constraints.txt"] = requirements.constraints.joined(separator: "\n") + "\n"
            commands.append("\(Self.pip) -r \(folder)/requirements.txt -c \(folder)/constraints.txt")
        } else {
            return
        }
        if !requirements.editables.isEmpty {
            // An editable install knows only the modules that existed at the build.
            let roots = requirements.editables.flatMap { [$0.folder, $0.folder + "/src"] }
            files["project.pth"] = roots.map { "\(Recipe.projectFolder)/\($0)\n" }.joined()
            let site = "python3 -c 'import sysconfig; print(sysconfig.get_path(\"purelib\"))'"
            commands.append("cp \(folder)/project.pth \"$(\(site))/godwit-project.pth\"")
        }
        if requirements.buildsInPlace { commands += ["cd /", "rm -rf \(Recipe.projectFolder)"] }
        try addStep("pip-install", commands, reading: requirements.paths)
    }
}
