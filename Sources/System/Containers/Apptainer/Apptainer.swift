internal import JobModel
internal import Glibc
internal import LinuxSystem

/// Runs containers with the site's Apptainer, which is installed setuid where user namespaces are not allowed.
///
/// Apptainer stays in the foreground, forwards signals to godwit-init (the container's PID 1), and exits with it.
/// Arguments and environment reach godwit-init in a file, because Apptainer would evaluate and extend them, and show
/// secrets in the process list.
package struct Apptainer: Sendable {
    /// The absolute path of the `apptainer` executable.
    let program: String

    /// Starts a container with nothing but godwit-init in it; returns why that failed, or nil.
    package static func problem(of program: String, _ configuration: ContainersConfiguration) async -> String? {
        let root = "\(configuration.stateFolder)/apptainer-trial-\(ProcessControl.id)"
        defer { bestEffort("remove Apptainer's trial root") { try FileSystem.removeAll(root) } }
        do {
            for name in ["proc", "sys", "dev", "etc", "mnt"] {
                try FileSystem.createFolder("\(root)/\(name)", mode: 0o700)
            }
            try FileSystem.writePlain([], to: root + "/etc/resolv.conf")
            let shim = try ContainerRuntime.findShim(configuration)
            try InitProcess.install(FileSystem.parent(of: shim) + "/godwit-init", in: root)
            let mount = ApptainerRoot.Bind(source: root + "/etc", target: "/mnt", isReadOnly: true)
            let words = options(root: root, mounts: [mount], directory: "/", hostname: "trial") + [InitProcess.path]
            let result = try await Tool(program).run(words, timeout: .seconds(45))
            return result.errorMessage.contains("Usage: godwit-init") ? nil : lastErrorLine(of: result.errorMessage)
        } catch { return "\(error)" }
    }

    private static func options(
        root: String,
        mounts: [ApptainerRoot.Bind],
        directory: String,
        hostname: String
    ) -> [String] {
        // Apptainer parses a `--mount` value as CSV, so each field is quoted and its quotes are doubled.
        func field(_ name: String, _ path: String) -> String { "\"\(name)=\(path.replacing("\"", with: "\"\""))\"" }
        return [
            "--silent", "exec", "--writable", "--contain", "--pid", "--ipc", "--no-init", "--cleanenv", "--no-eval",
            "--no-mount", "tmp,home,cwd,hostfs,bind-paths", "--pwd", directory, "--hostname", hostname,
        ]
            + mounts.flatMap { mount in
                let fields = ["type=bind", field("source", mount.source), field("destination", mount.target)]
                return ["--mount", (fields + (mount.isReadOnly ? ["ro"] : [])).joined(separator: ",")]
            } + [root]
    }

    /// Returns Apptainer's arguments for a container, and a file that godwit-init deletes once it has started.
    func start(
        _ specification: RuntimeSpecification,
        on layout: ApptainerRoot.Layout,
        in folder: ContainerFolder,
        hasOwnProcesses: Bool = true
    ) throws(SystemError) -> (arguments: [String], file: String) {
        let process = specification.process
        let name = "/.godwit-start-\(UInt64.random(in: 0 ... .max))"
        let words = process.env + [""] + InitProcess.forced(process.args)
        try FileSystem.create(folder.upper + name, mode: 0o600).write(
            words.flatMap { Array($0.utf8) + [0] },
            path: name
        )
        var options = Self.options(
            root: folder.upper,
            mounts: layout.mounts,
            directory: process.cwd,
            hostname: specification.hostname
        )
        if !hasOwnProcesses { options.removeAll { $0 == "--pid" || $0 == "--no-init" } }
        return (options + [InitProcess.path, "--from=" + name], folder.upper + name)
    }

    /// Builds the command that runs an extra process (`job exec`) on a container's files.
    ///
    /// An ordinary user cannot enter the container's namespaces, so the process stays in the node's PID namespace,
    /// where it sees the job's processes.
    func command(
        _ process: RuntimeSpecification.Process,
        of container: RuntimeSpecification,
        on layout: ApptainerRoot.Layout,
        in folder: ContainerFolder,
        pidFile: String
    ) throws(SystemError) -> ProgramCommand {
        var specification = container
        specification.process.env = process.env
        specification.process.args = [InitProcess.path, "--exec"] + process.args
        let arguments = try start(specification, on: layout, in: folder, hasOwnProcesses: false).arguments
        // The script records its PID. If stdin is a terminal it reopens it, which makes it the session's controlling
        // terminal.
        let script = #"echo $$ >"$0" && umask 022; [ ! -t 0 ] || exec <>/proc/self/fd/0; exec "$@""#
        var command = ProgramCommand.tool(BundledPrograms.shell, ["-c", script, pidFile, program] + arguments)
        command.startsSession = true
        return command
    }
}

extension ContainerFolder {
    /// The path of the ``ApptainerRoot`` layout file, which exists only for a container that runs under Apptainer.
    var apptainerLayout: String { "\(path)/apptainer.json" }

    /// Whether the container runs under Apptainer; the PID that the shim reports is then the parent of the init
    /// process.
    var usesApptainer: Bool { FileSystem.exists(apptainerLayout) }
}

extension ContainerRuntime {
    /// The Apptainer engine; nil unless the node is configured to use it.
    var apptainer: Apptainer? {
        if case .apptainer(let program) = configuration.engine { Apptainer(program: program) } else { nil }
    }

    /// Completes ``start(_:)`` under Apptainer, after the container's folder has been created.
    func start(
        _ request: StartRequest,
        _ specification: RuntimeSpecification,
        with apptainer: Apptainer,
        record: ContainerFolder.Record,
        in folder: ContainerFolder
    ) async throws -> RunningContainer {
        guard let initProgram, specification.process.rlimits == nil, request.network == nil else {
            throw ContainerError(
                .settingInvalid,
                "This node runs containers with Apptainer, which needs godwit-init and does not support `ulimits` or `network`.",
                remedy: "Leave these keys out, or name other nodes in `constraints`."
            )
        }
        try InitProcess.install(initProgram, in: folder.upper)
        // Copy shared files, because without an overlay the job's changes to them would affect other jobs.
        let files = request.files.map { file in
            if case .shared(let source) = file.content {
                ContainerFile(.copy(of: source), at: file.target)
            } else {
                file
            }
        }
        let image = request.image.rootFolder
        try await LayerWriter(folder: folder, image: image, specification: specification).put(files)
        let layout = try await tryOnThread {
            try ApptainerRoot.make(in: folder, image: image, specification: specification, outputs: request.outputPaths)
        }
        let tree = ProcessTree(folder: folder)
        try tree.create()
        try folder.write(record, specification, criuOptions: "")
        let start = try apptainer.start(specification, on: layout, in: folder)
        let running = try await launch(
            request.id,
            folder,
            nil,
            start.arguments,
            operation: .start(request),
            isFenced: request.isFenced,
            keepsMoreLogs: request.keepsMoreLogs
        )
        try await waitUntilConsumed(start.file, in: folder)
        // Limits are set after the start, because Apptainer itself needs more resources than a small job is allowed.
        try tree.setLimits(weight: request.cpuAllocation, cpu: request.cpuLimit, memory: request.memoryLimit)
        return running
    }

    private func waitUntilConsumed(_ file: String, in folder: ContainerFolder) async throws {
        let end = ContinuousClock.now + configuration.startTimeout
        while true {
            let exit = folder.readExit()
            if !FileSystem.exists(file) || exit?.isFenced == true { return }
            guard exit == nil, ContinuousClock.now < end else {
                let log = (try? FileSystem.readText(folder.logs + "/0000000001.log")) ?? ""
                // The message follows the timestamp, the stream name and the partial-line flag.
                let message = lastErrorLine(of: log).split(separator: " ", maxSplits: 3).last ?? ""
                throw ContainerError(
                    exit == nil ? .timedOut : .runtimeFailed,
                    exit == nil
                        ? "Apptainer did not start the container within \(configuration.startTimeout.text)."
                        : "Apptainer could not start the container: \(message)",
                    remedy: "Check the job's mounts, and `godwitd doctor` on this node."
                )
            }
            try await Task.sleep(for: .milliseconds(5))
        }
    }
}
