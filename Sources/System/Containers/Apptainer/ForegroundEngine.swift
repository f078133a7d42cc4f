internal import JobModel
internal import Glibc
internal import LinuxSystem

/// A runtime that needs no user namespace, and stays in the foreground as the parent of godwit-init.
///
/// Arguments and environment reach godwit-init in a file, because the runtime would evaluate and extend them, and show
/// secrets in the process list.
protocol ForegroundEngine: Sendable {
    /// The runtime's name in messages.
    var name: String { get }

    /// Completes the files of a new container, or refuses a layout that the runtime cannot provide.
    func prepare(_ layout: ApptainerRoot.Layout, in folder: ContainerFolder) throws

    /// The command up to the container's program, and the options that godwit-init needs first.
    func invocation(
        _ specification: RuntimeSpecification,
        on layout: ApptainerRoot.Layout,
        in folder: ContainerFolder,
        hasOwnProcesses: Bool
    ) -> (command: [String], initOptions: [String])
}

extension ForegroundEngine {
    /// Returns the command for a container, and a file that godwit-init deletes once it has started.
    func start(
        _ specification: RuntimeSpecification,
        on layout: ApptainerRoot.Layout,
        in folder: ContainerFolder,
        hasOwnProcesses: Bool = true
    ) throws(SystemError) -> (arguments: [String], file: String) {
        let process = specification.process
        let name = "/.godwit-start-\(UInt64.random(in: 0 ... .max))"
        let (command, initOptions) = invocation(specification, on: layout, in: folder, hasOwnProcesses: hasOwnProcesses)
        var words = process.env + ["", InitProcess.path] + initOptions
        words += InitProcess.wrappedInInit(process.args).dropFirst()
        try FileSystem.create(folder.upper + name, mode: 0o600).write(
            words.flatMap { Array($0.utf8) + [0] },
            path: name
        )
        return (command + [InitProcess.path, "--from=" + name], folder.upper + name)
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
        var command = ProgramCommand.tool(BundledPrograms.shell, ["-c", script, pidFile] + arguments)
        command.startsSession = true
        return command
    }
}

extension ContainerFolder {
    /// The path of the ``ApptainerRoot`` layout file, which exists only under a ``ForegroundEngine``.
    var apptainerLayout: String { "\(path)/apptainer.json" }

    /// Whether the container runs under Apptainer or PRoot; the shim then reports the PID of the init's parent.
    var hasForegroundEngine: Bool { FileSystem.exists(apptainerLayout) }

    /// Throws for the commands of `scancel --signal` that would not reach the right processes.
    ///
    /// A command runs in the node's PID namespace here, where `kill -1` reaches the agent and all other jobs.
    func refuseUnsupportedSignal(in command: [String]) throws {
        let script = command.starts(with: ["/bin/sh", "-c"]) ? (command.last ?? "").split(separator: " ") : []
        let needsNamespace = script.count == 3 && script[0] == "kill" && ["1", "-1"].contains(script[2])
        let signalsSteps = command.starts(with: [InitProcess.path, "--signal-steps"])
        guard needsNamespace && hasForegroundEngine || signalsSteps && usesPRoot else { return }
        throw ContainerError(
            .settingInvalid,
            "This signal cannot be sent on a node that runs containers with \(usesPRoot ? "PRoot" : "Apptainer").",
            remedy: "Run `kill` with `godwit job exec`, and name the processes by their IDs."
        )
    }
}

extension ContainerRuntime {
    /// Apptainer or PRoot; nil if the node uses neither.
    var foregroundEngine: (any ForegroundEngine)? {
        switch configuration.engine {
        case .apptainer(let program): Apptainer(program: program)
        case .proot(let program): PRoot(program: program)
        case .runc, .none: nil
        }
    }

    /// Completes ``start(_:)`` under Apptainer or PRoot, after the container's folder has been created.
    func start(
        _ request: StartRequest,
        _ specification: RuntimeSpecification,
        with engine: any ForegroundEngine,
        record: ContainerFolder.Record,
        in folder: ContainerFolder
    ) async throws -> RunningContainer {
        guard let initProgram, specification.process.rlimits == nil, request.network == nil else {
            throw ContainerError(
                .settingInvalid,
                "This node runs containers with \(engine.name), which needs godwit-init and does not support `ulimits` or `network`.",
                remedy: "Leave these keys out, or name other nodes in `constraints`."
            )
        }
        // Apptainer would skip such a mount, and run the job without its device.
        if case .apptainer = configuration.engine,
            let renamed = specification.mounts.first(where: { $0.isDevice && $0.source != $0.destination })
        {
            throw ContainerError(
                .deviceMissing,
                "This node runs containers with Apptainer, which cannot show \(renamed.source) as \(renamed.destination).",
                remedy: "Give the device the same `path` and `hostPath` in the node's CDI specification."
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
        try engine.prepare(layout, in: folder)
        let tree = ProcessTree(folder: folder)
        try tree.create()
        try folder.write(record, specification, criuOptions: "")
        let start = try engine.start(specification, on: layout, in: folder)
        let running = try await launch(
            request.id,
            folder,
            nil,
            start.arguments,
            operation: .start(request),
            isFenced: request.isFenced,
            keepsMoreLogs: request.keepsMoreLogs
        )
        try await waitUntilConsumed(start.file, in: folder, by: engine.name)
        // Limits are set after the start, because Apptainer itself needs more resources than a small job is allowed.
        try tree.setLimits(weight: request.cpuAllocation, cpu: request.cpuLimit, memory: request.memoryLimit)
        return running
    }

    private func waitUntilConsumed(_ file: String, in folder: ContainerFolder, by engine: String) async throws {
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
                        ? "\(engine) did not start the container within \(configuration.startTimeout.text)."
                        : "\(engine) could not start the container: \(message)",
                    remedy: "Check the job's mounts, and `godwitd doctor` on this node."
                )
            }
            try await Task.sleep(for: .milliseconds(5))
        }
    }
}
