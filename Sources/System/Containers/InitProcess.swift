internal import LinuxSystem

/// Builds the command line of `godwit-init`, the PID 1 that forwards signals to the job's program and reaps orphans.
///
/// The executable is in the writable layer, so every checkpoint carries the version that it was taken with.
enum InitProcess {
    /// The executable's path in the container.
    static let path = "/.godwit-init"
    /// The arguments for an interactive job: the init starts nothing, and waits for signals about the job's program.
    static let attending = [path, "--attended"]
    /// The real-time signals that report the program's start and exit; the second carries the exit code.
    static let (attachedSignal, endedSignal): (Int32, Int32) = (40, 41)
    /// An option that names a stop signal, and the real-time signal that makes the init send it to every process.
    private static let stopAll: (option: String, signal: Int32) = ("--stop-all=", 42)
    /// Programs that are init systems themselves; some refuse to run except as PID 1.
    private static let ownInits: Set = [
        "catatonit", "docker-init", "dumb-init", "init", "my_init", "openrc-init", "runit", "runit-init", "runsvdir",
        "s6-svscan", "systemd", "tini", "tini-static",
    ]

    /// Wraps a command in the init, unless it is an init itself or might not be executable.
    ///
    /// runc gives the best error for a bad program, before the container runs. It does not check a script's
    /// interpreter, so this function does.
    static func arguments(
        for arguments: [String],
        searchPath: String,
        directory: String,
        in files: ContainerFiles
    ) throws(ContainerError) -> [String] {
        guard let program = arguments.first, !ownInits.contains(FileSystem.name(of: program)) else { return arguments }
        func place(_ path: String) -> String { path.hasPrefix("/") ? path : "\(directory)/\(path)" }
        let candidates =
            program.contains("/")
            ? [program] : searchPath.split(separator: ":").map { "\($0)/\(program)" }
        // Like runc, take the first match that the user may execute, even if it is not a valid program.
        guard let found = candidates.first(where: { files.isExecutable(place($0)) }) else { return arguments }
        if let interpreter = files.missingInterpreter(of: place(found)) { throw isMissing(interpreter, of: found) }
        return files.isProgram(place(found)) ? [path, found] + arguments : arguments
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

    /// Adds the option for a gang member; an idle member does not run the program.
    static func member(_ arguments: [String], isIdle: Bool) -> [String] {
        [path, isIdle ? "--idle-member" : "--member"] + arguments.dropFirst()
    }

    /// Adds the option for a ``PortableContainer``, which always has an init.
    static func portable(_ arguments: [String], isRestored: Bool) -> [String] {
        [path, isRestored ? "--adopt" : "--portable"] + arguments.dropFirst()
    }

    /// Adds the option for a reused container, which waits for tasks; see ``TaskChannel``.
    static func servingTasks(_ arguments: [String]) -> [String] { [path, "--tasks"] + arguments.dropFirst() }

    /// Wraps a command in the init, unless it is wrapped already.
    static func forced(_ arguments: [String]) -> [String] {
        arguments.first == path ? arguments : [path, "--search"] + arguments
    }

    /// The prefix of CRIU's command line in a ``PortableContainer``.
    static let runningCRIU = [path, "--criu"]

    /// The signal that stops a first process with these arguments; nil when it is the job's own stop signal.
    static func stopSignal(of arguments: [String]) -> Int32? {
        let first = arguments.dropFirst().first {
            !["--portable", "--adopt", "--tasks", "--member", "--idle-member"].contains($0)
        }
        return arguments.first == path && first?.hasPrefix(stopAll.option) == true ? stopAll.signal : nil
    }

    private static func isMissing(_ interpreter: String, of script: String) -> ContainerError {
        guard interpreter.hasSuffix("\r") else {
            return ContainerError(
                .programInvalid,
                "\"\(script)\" is to be run by \(interpreter), which is not in the image.",
                remedy: "Correct the first line of the script, or take an image that has it."
            )
        }
        return ContainerError(
            .programInvalid,
            "\"\(script)\" has Windows line endings, so its first line names no program that is there.",
            remedy: "Convert it to Unix line endings: `sed -i 's/\\r$//' FILE`."
        )
    }

    /// Copies the executable into a writable layer.
    static func install(_ program: String, in layer: String) throws(SystemError) {
        let copy = layer + path
        try FileSystem.writePlain(try FileSystem.read(program), to: copy)
        try FileSystem.setMode(copy, 0o755)
    }
}

/// Resolves paths as a container will see them, through its image and bind mounts, before it starts.
struct ContainerFiles {
    /// The image's root file system.
    let root: String
    /// The bind mounts, outermost first.
    let mounts: [(target: [Substring], source: String)]
    /// The mount points that are not bind mounts, such as `/proc`.
    private let others: [[Substring]]
    /// The user that the container runs as.
    let user: RuntimeSpecification.Process.User

    init(root: String, mounts: [RuntimeSpecification.Mount], user: RuntimeSpecification.Process.User) {
        self.root = root
        self.user = user
        self.mounts = mounts.filter { $0.type == "bind" }.map { ($0.destination.split(separator: "/"), $0.source) }
        others = mounts.filter { $0.type != "bind" }.map { $0.destination.split(separator: "/") }
    }

    /// Translates a container path to a host path, following links as the container would; nil for a loop of links.
    func place(of path: String) -> String? {
        var left = Array(path.split(separator: "/").reversed())
        var place: [Substring] = []
        var links = 0
        while let name = left.popLast() {
            if name == "." { continue }
            if name == ".." {
                _ = place.popLast()
                continue
            }
            // The source of a mount may be a link, which only the node follows.
            let isMount = mounts.contains { $0.target == place + [name] }
            guard !isMount, let target = FileSystem.linkTarget(nodePath(place + [name])) else {
                place.append(name)
                continue
            }
            links += 1
            if links > 40 { return nil }
            if target.hasPrefix("/") { place = [] }
            left += target.split(separator: "/").reversed()
        }
        return nodePath(place)
    }

    private func nodePath(_ place: [Substring]) -> String {
        let mount = mounts.last { place.starts(with: $0.target) }
        return ([mount?.source ?? root] + place.dropFirst(mount?.target.count ?? 0).map(String.init)).joined(
            separator: "/"
        )
    }

    /// Whether a path is a program for this processor, or a script whose interpreter is one.
    func isProgram(_ path: String) -> Bool {
        guard let head = head(of: path) else { return false }
        guard head.starts(with: "#!".utf8) else { return Self.isForThisProcessor(head) }
        return Self.interpreter(head).flatMap { self.head(of: $0) }.map(Self.isForThisProcessor) ?? false
    }

    /// The interpreter of an executable script, if it is missing from the container; otherwise nil.
    func missingInterpreter(of path: String) -> String? {
        guard let head = head(of: path), head.starts(with: "#!".utf8), let interpreter = Self.interpreter(head),
            interpreter.hasPrefix("/"), !isElsewhere(interpreter), let place = place(of: interpreter)
        else { return nil }
        // Only a missing file counts: on a network file system, the job's user may read what root cannot.
        do throws(SystemError) { _ = try FileSystem.readHead(place, count: 1) } catch {
            return error.isAbsent ? interpreter : nil
        }
        return nil
    }

    /// Whether a path is on a file system that is mounted only when the container starts.
    private func isElsewhere(_ path: String) -> Bool {
        let parts = path.split(separator: "/")
        return others.contains { parts.starts(with: $0) }
    }

    private static func interpreter(_ head: [UInt8]) -> String? {
        let line = head.dropFirst(2).prefix { $0 != 10 }
        return line.split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }.first.map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    /// Whether a path is a file that the user may execute.
    func isExecutable(_ path: String) -> Bool { executable(path) != nil }

    /// The host path of a file that the user may execute; otherwise nil.
    private func executable(_ path: String) -> String? {
        guard let place = place(of: path), let status = FileSystem.status(place, followingLinks: true),
            status.kind == .file
        else { return nil }
        // One class of permissions counts, and for root any of them (path_resolution(7)).
        let groups = [user.gid] + (user.additionalGids ?? [])
        let permission: UInt32 =
            user.uid == 0
            ? 0o111 : status.user == user.uid ? 0o100 : groups.contains(status.group) ? 0o010 : 0o001
        return status.mode & permission == 0 ? nil : place
    }

    /// The first bytes of an executable file.
    private func head(of path: String) -> [UInt8]? {
        executable(path).flatMap { try? FileSystem.readHead($0, count: 256) }
    }

    /// Whether an ELF header has the same class and machine as the agent's (`e_ident` and `e_machine` in elf(5)).
    private static func isForThisProcessor(_ head: [UInt8]) -> Bool {
        head.count >= 20 && head[..<5] == own[..<5] && head[18..<20] == own[18..<20]
    }

    /// The start of the agent's own ELF header.
    static let own: [UInt8] = {
        let head = (try? FileSystem.readHead("/proc/self/exe", count: 20)) ?? []
        return head.count == 20 ? head : [UInt8](repeating: 0, count: 20)
    }()
}
