internal import LinuxSystem

/// Builds the command line of `godwit-init`, the PID 1 that forwards signals to the job's program and reaps orphans.
///
/// The executable is in the writable layer, so every checkpoint carries the version that it was taken with.
enum InitProcess {
    /// The executable's path in the container.
    static let path = "/.godwit-init"
    /// The arguments for an interactive job: the init starts nothing, and waits for signals about the job's program.
    static let interactiveArguments = [path, "--attended"]
    /// The real-time signal that reports the start of an interactive job's program.
    static let attachedSignal: Int32 = 40
    /// The real-time signal that reports the program's exit, with the exit code as its value.
    static let endedSignal: Int32 = 41
    /// An option that names a stop signal, and the real-time signal that makes the init send it to every process.
    private static let stopAll: (option: String, signal: Int32) = ("--stop-all=", 42)
    /// Programs that are init systems themselves; some refuse to run except as PID 1.
    private static let knownInits: Set = [
        "catatonit", "docker-init", "dumb-init", "init", "my_init", "openrc-init", "runit", "runit-init", "runsvdir",
        "s6-svscan", "systemd", "tini", "tini-static",
    ]

    /// Wraps a command in godwit-init, unless the command is an init system itself or might not be executable.
    ///
    /// A bad program is left unwrapped because runc then reports a clear error before the container runs. runc does not
    /// check a script's interpreter, so this function does.
    static func arguments(
        for arguments: [String],
        searchPath: String,
        directory: String,
        in files: ContainerFiles,
        adding supplied: [ContainerFile] = []
    ) throws(ContainerError) -> [String] {
        guard let program = arguments.first, !knownInits.contains(FileSystem.name(of: program)) else {
            return arguments
        }
        func absolute(_ path: String) -> String { path.hasPrefix("/") ? path : "\(directory)/\(path)" }
        let candidates =
            program.contains("/")
            ? [program] : searchPath.split(separator: ":").map { "\($0)/\(program)" }
        // Like runc, take the first match that the user may execute, even if it is not a valid program.
        let found = candidates.first { files.isExecutable(absolute($0)) }
        let lineEndings = ScriptLineEndings(files: files, supplied: supplied, directory: directory)
        try lineEndings.check(arguments, program: program.contains("/") ? program : found)
        guard let found else { return arguments }
        if let interpreter = files.missingInterpreter(of: absolute(found)) {
            throw ContainerError(
                .programInvalid,
                "\"\(found)\" needs the interpreter \(interpreter), which is not in the image.",
                remedy: "Correct the first line of the script, or use an image that has it."
            )
        }
        return files.isProgram(absolute(found)) ? [path, found] + arguments : arguments
    }

    /// Adds the option that sends the stop signal to all processes; does nothing without an init.
    static func stoppingAll(_ arguments: [String], with signal: Int32) -> [String] {
        arguments.first == path ? [path, stopAll.option + "\(signal)"] + arguments.dropFirst() : arguments
    }

    /// Adds the option that redirects `stdin`, `stdout` or `stderr` to a file in the container.
    ///
    /// For a command without an init, godwit-init only opens the file and then executes the program.
    static func redirecting(_ arguments: [String], _ stream: String, to file: String) -> [String] {
        let option = "--\(stream)=\(file)"
        guard arguments.first == path else { return [path, option, "--exec"] + arguments }
        let position = stopSignal(of: arguments) == nil ? 1 : 2
        return arguments[..<position] + [option] + arguments[position...]
    }

    /// Makes godwit-init enter the working directory instead of runc, which cannot if root may not reach it.
    ///
    /// Only runc gets the result. The stored specification stays as it is, since other code reads its options.
    static func enteringDirectory(_ specification: RuntimeSpecification) -> RuntimeSpecification {
        let arguments = specification.process.args
        let rest = arguments.first == path ? Array(arguments.dropFirst()) : ["--exec"] + arguments
        var changed = specification
        changed.process.args = [path, "--chdir=" + specification.process.cwd] + rest
        changed.process.cwd = "/"
        return changed
    }

    /// Adds the option for a gang member; an idle member does not run the program.
    static func forGangMember(_ arguments: [String], isIdle: Bool) -> [String] {
        [path, isIdle ? "--idle-member" : "--member"] + arguments.dropFirst()
    }

    /// Adds the option for a ``PortableContainer``, which always has an init.
    static func forPortableContainer(_ arguments: [String], isRestored: Bool) -> [String] {
        [path, isRestored ? "--adopt" : "--portable"] + arguments.dropFirst()
    }

    /// Adds the option for a reused container, which waits for tasks; see ``TaskChannel``.
    static func servingTasks(_ arguments: [String]) -> [String] { [path, "--tasks"] + arguments.dropFirst() }

    /// Wraps a command in the init, unless it is wrapped already.
    static func wrappedInInit(_ arguments: [String]) -> [String] {
        arguments.first == path ? arguments : [path, "--search"] + arguments
    }

    /// Wraps a command whose program may not exist yet, unless it is an init system itself.
    static func searchingLater(_ arguments: [String]) -> [String] {
        knownInits.contains(FileSystem.name(of: arguments.first ?? "")) ? arguments : wrappedInInit(arguments)
    }

    /// The prefix of CRIU's command line in a ``PortableContainer``.
    static let criuCommandPrefix = [path, "--criu"]

    /// The signal that stops a PID 1 with these arguments, or nil to use the job's own stop signal.
    static func stopSignal(of arguments: [String]) -> Int32? {
        let first = arguments.dropFirst().first {
            !["--portable", "--adopt", "--tasks", "--member", "--idle-member"].contains($0)
        }
        return arguments.first == path && first?.hasPrefix(stopAll.option) == true ? stopAll.signal : nil
    }

    /// Copies the executable into a writable layer.
    static func install(_ program: String, in layer: String) throws(SystemError) {
        let copy = layer + path
        try FileSystem.writePlain(try FileSystem.read(program), to: copy)
        try FileSystem.setMode(copy, 0o755)
    }
}
