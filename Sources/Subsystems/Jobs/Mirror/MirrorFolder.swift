package import ClusterState
package import Containers
import FoundationEssentials
import Glibc
import JobModel
import LinuxSystem

/// The files of one run of a job outside this node, in a folder that the system which runs it also uses.
///
/// Any method may block for a long time, so call it on a dedicated thread.
package struct MirrorFolder: Sendable {
    /// The folder's absolute path.
    package let path: String

    package init(path: String) { self.path = path }

    /// The script's working directory.
    var workingDirectory: String { "\(path)/work" }
    /// The script that is submitted; see ``MirrorScript``.
    var wrapper: String { "\(path)/wrapper" }
    /// The file for the batch system's own messages about the job.
    var systemLog: String { "\(path)/system" }
    var standardOutput: String { "\(path)/stdout" }
    var standardError: String { "\(path)/stderr" }
    private var journalFile: String { "\(path)/journal.json" }

    /// Reads the journal; nil until `prepare` has completed the folder.
    func journal() throws -> MirrorCore.Journal? {
        try text(of: journalFile).map { try JSONDecoder().decode(MirrorCore.Journal.self, from: Data($0.utf8)) }
    }

    func store(_ journal: MirrorCore.Journal) throws {
        try FileSystem.writeAtomically([UInt8](JSONEncoder().encode(journal)), to: journalFile, mode: 0o600)
    }

    func markers() throws -> MirrorCore.MarkerFiles {
        // A line without a newline is still being written.
        func read(_ name: String) throws -> (fields: [Substring], time: Timestamp)? {
            guard let line = try text(of: "\(path)/\(name)"), line.hasSuffix("\n"),
                let time = FileSystem.status("\(path)/\(name)")?.modified
            else { return nil }
            return (line.prefix(200).split(whereSeparator: \.isWhitespace), time)
        }
        var markers = MirrorCore.MarkerFiles()
        if let (fields, time) = try read("exit"), let code = fields.first.flatMap({ UInt8($0) }) {
            markers.exit = (Int32(code), time)
        }
        if let (fields, time) = try read("claim"), fields.count == 2 {
            markers.claim = (escapingControls(String(fields[0])), Int(UInt16(fields[1]) ?? 1), time)
        }
        return markers
    }

    /// Reads a file; nil if it does not exist.
    ///
    /// Other errors are thrown, because they do not prove that the file is absent.
    private func text(of file: String) throws -> String? {
        do { return try FileSystem.readText(file) } catch  where error.code == ENOENT { return nil }
    }

    // MARK: Input

    /// Recreates the folder, with a job's input files.
    package func stage(_ files: [ContainerFile]) throws {
        try FileSystem.removeAll(path)
        try FileSystem.createFolder(workingDirectory, mode: 0o700)
        for file in files {
            do { try put(file) } catch let error as SystemError {
                // The input file of a function call may have a sensitive name (a patient's, say), so the message omits
                // it.
                let name =
                    file.target.hasPrefix(FunctionCall.inputFolder) ? "an input" : String(file.target.dropFirst())
                throw MirrorScript.Problem(
                    description: "\(name) cannot be put into \(workingDirectory): \(error.reason)"
                )
            }
        }
    }

    /// Recreates the folder, with the job's input files and script.
    func prepare(_ plan: ContainerPlan) throws {
        try stage(plan.files)
        let job = plan.specification
        let script = "\(path)/script"
        try FileSystem.move(workingDirectory + JobSpecification.batchScriptPath, to: script)
        guard let status = FileSystem.status(script), status.kind == .file,
            status.size.rawValue <= MirrorScript.byteLimit
        else { throw MirrorScript.Problem(description: "its `batchScript` must be a file of at most 4 MiB") }
        try FileSystem.setMode(script, 0o700)
        let variables = job.environment.map { variable in
            let isPath = job.function != nil && ["INPUT_FILE_PATH", "TMP_OUTPUT_DIR"].contains(variable.name)
            return isPath ? .init(name: variable.name, value: workingDirectory + variable.value) : variable
        }
        let environment = try MirrorScript.environment(variables, arguments: job.arguments)
        try FileSystem.writeAtomically(environment, to: "\(path)/environment", mode: 0o600)
        let content = try FileSystem.read(script, limit: MirrorScript.byteLimit + 1)
        try FileSystem.writeAtomically(
            MirrorScript.wrapping(content, name: job.name, folder: path),
            to: wrapper,
            mode: 0o700
        )
        try store(MirrorCore.Journal())
    }

    private func put(_ file: ContainerFile) throws {
        let target = workingDirectory + file.target
        // Remove links in the path, with which an unpacked archive could redirect a later file.
        var ancestor = FileSystem.parent(of: target)
        while ancestor.utf8.count > workingDirectory.utf8.count {
            if FileSystem.linkTarget(ancestor) != nil { try FileSystem.removeAll(ancestor) }
            ancestor = FileSystem.parent(of: ancestor)
        }
        try FileSystem.createFolder(FileSystem.parent(of: target))
        switch file.content {
        case .folder: try FileSystem.createFolder(target)
        case .copy(let source), .shared(let source), .mounted(let source), .merged(let source):
            try Self.copy(source, to: target)
        // Only a node's GPU driver adds links; a mirrored job uses the driver of the batch system's node.
        case .link: break
        case .bytes(let bytes, let mode):
            try FileSystem.removeAll(target)
            try FileSystem.create(target, mode: mode).write(bytes, path: target)
        }
    }

    // MARK: Output

    /// Collects the job's files at `paths` into `target`, leaving out its secrets.
    package func extractFiles(_ paths: [String], of job: JobRecord, to target: String) async throws -> OutputPlan {
        try await tryOnThread {
            var plan = try copyOut(paths, withholding: job.secretPaths, to: target)
            plan.makeStorable(target)
            return plan
        }
    }

    /// Copies the job's files that match `paths` into the local folder `target`; safe to repeat.
    ///
    /// If the copy fails, the working folder is renamed to `<path>.unstored`, since it holds the only copy of the
    /// files.
    func copyOut(_ paths: [String], withholding secrets: [String], to target: String) throws -> OutputPlan {
        let unstoredFolder = "\(path).unstored"
        if FileSystem.exists(unstoredFolder) { try FileSystem.move(unstoredFolder, to: workingDirectory) }
        do {
            for secret in secrets { try FileSystem.removeAll(workingDirectory + secret) }
            let plan = try OutputPlan(paths: paths, layer: workingDirectory) {
                FileSystem.exists(workingDirectory + $0) ? $0 : nil
            }
            for item in plan.items {
                try FileSystem.createFolder(FileSystem.parent(of: "\(target)/\(item.name)"))
                // Resolve symbolic links, because jobs often link to results on a scratch file system.
                let resolvedPath =
                    (try? PathDescriptor(workingDirectory + item.source))?.realPath ?? workingDirectory + item.source
                try Self.copy(resolvedPath, to: "\(target)/\(item.name)")
            }
            return plan
        } catch let error as SystemError {
            bestEffort("set a mirrored job's files aside") { try FileSystem.move(workingDirectory, to: unstoredFolder) }
            let reason = "It cannot be copied from the job's folder: \(error.reason)."
            throw ContainerError(.settingInvalid, reason, remedy: "Its files stay in \(unstoredFolder).")
        }
    }

    /// Copies the working folder without its secrets, and returns `target`; nil if the folder is empty.
    ///
    /// A folder that would take more than half of the free space is set aside instead.
    func copyFiles(withholding secrets: [String], to target: String) throws -> String? {
        guard FileSystem.exists(workingDirectory) else { return nil }
        for secret in secrets { try FileSystem.removeAll(workingDirectory + secret) }
        guard try !FileSystem.list(workingDirectory, limit: 1).isEmpty else { return nil }
        do {
            _ = StorableTree(changing: workingDirectory)
            try FileSystem.createFolder(target, mode: 0o700)
            let size = try FileSystem.tree(at: workingDirectory).reduce(ByteCount.zero) { $0 + $1.status.size }
            guard try size + size < FileSystem.space(at: target).available else {
                throw ContainerError(.diskFull, "The working folder is too large to keep.", remedy: "")
            }
            try Self.copy(workingDirectory, to: target)
            return target
        } catch {
            try FileSystem.move(workingDirectory, to: "\(path).unstored")
            throw error
        }
    }

    /// Copies the job's stdout and stderr, appending the batch system's messages to stderr.
    func copyStreams(to target: String) throws {
        let names = JobOutput.streamNames
        for (name, sources) in [(names.output, [standardOutput]), (names.errors, [standardError, systemLog])] {
            try FileSystem.removeAll("\(target)/\(name)")
            let copy = try FileSystem.create("\(target)/\(name)", mode: 0o644)
            for source in sources where FileSystem.exists(source) {
                try OwnedDescriptor(opening: source, O_RDONLY).copy(to: copy, path: "\(target)/\(name)")
            }
        }
    }

    /// Copies a file, or merges a folder into another; links stay links.
    private static func copy(_ source: String, to target: String) throws {
        for entry in try FileSystem.tree(at: source) {
            let from = source + entry.path
            let to = target + entry.path
            if entry.status.kind == .folder, FileSystem.status(to)?.kind == .folder { continue }
            try FileSystem.removeAll(to)
            switch entry.status.kind {
            case .folder: try FileSystem.createFolder(to)
            case .symbolicLink: try FileSystem.link(to, to: FileSystem.linkTarget(from) ?? "")
            case .file:
                let copy = try FileSystem.create(to, mode: entry.status.mode & 0o755 | 0o600)
                try OwnedDescriptor(opening: from, O_RDONLY).copy(to: copy, path: to)
            case .other: break
            }
        }
    }
}
