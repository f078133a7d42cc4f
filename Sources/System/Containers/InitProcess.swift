internal import LinuxSystem

/// Has a container's program run below `godwit-init`, which hands it signals as any process gets them, and reaps
/// orphans.
///
/// The init lies in the writable layer, so a checkpoint takes it along, and every agent that can restore the one has
/// the other.
enum InitProcess {
    /// Where a container has it.
    static let path = "/.godwit-init"
    /// With these it starts nothing, and waits to hear that the program which follows them was started, and has ended.
    static let attending = [path, "--attended"]
    /// The signals that say so; the second has the exit code as its value.
    static let (attachedSignal, endedSignal): (Int32, Int32) = (40, 41)
    /// Makes an init that was started with this option and a signal's number send that signal to every process.
    private static let stopAll: (option: String, signal: Int32) = ("--stop-all=", 42)
    /// Programs that are made to be the first process themselves; some refuse to be another one.
    private static let ownInits: Set = [
        "catatonit", "docker-init", "dumb-init", "init", "my_init", "openrc-init", "runit", "runit-init", "runsvdir",
        "s6-svscan", "systemd", "tini", "tini-static",
    ]

    /// The arguments of the first process; those of the program itself when it is an init, or when it is not certain
    /// that it can be run.
    ///
    /// What is wrong with a program is said best by runc, which knows before the container runs. It does not look at
    /// what a script needs.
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
        // runc takes the first that the user may execute, whatever it is: the init must not run another one.
        guard let found = candidates.first(where: { files.isExecutable(place($0)) }) else { return arguments }
        if let interpreter = files.missingInterpreter(of: place(found)) { throw isMissing(interpreter, of: found) }
        return files.isProgram(place(found)) ? [path, found] + arguments : arguments
    }

    /// The same arguments for a job whose stop reaches all its processes; unchanged when no init runs.
    static func stoppingAll(_ arguments: [String], with signal: Int32) -> [String] {
        arguments.first == path ? [path, stopAll.option + "\(signal)"] + arguments.dropFirst() : arguments
    }

    /// The same arguments for a program that has a file of the container as its `stdin`, `stdout` or `stderr`.
    ///
    /// Where no init would run, it opens the file and then executes the program.
    static func redirecting(_ arguments: [String], _ stream: String, to file: String) -> [String] {
        let option = "--\(stream)=\(file)"
        guard arguments.first == path else { return [path, option, "--exec"] + arguments }
        let position = stopSignal(of: arguments) == nil ? 1 : 2
        return arguments[..<position] + [option] + arguments[position...]
    }

    /// The same arguments for a member of a gang; an idle one does not run the program.
    static func member(_ arguments: [String], isIdle: Bool) -> [String] {
        [path, isIdle ? "--idle-member" : "--member"] + arguments.dropFirst()
    }

    /// The same arguments for a ``PortableContainer``, which always has an init.
    static func portable(_ arguments: [String], isRestored: Bool) -> [String] {
        [path, isRestored ? "--adopt" : "--portable"] + arguments.dropFirst()
    }

    /// The same arguments for a container that waits for tasks; see ``TaskChannel``.
    static func servingTasks(_ arguments: [String]) -> [String] { [path, "--tasks"] + arguments.dropFirst() }

    /// The same arguments with an init also for a program that would do without.
    static func forced(_ arguments: [String]) -> [String] {
        arguments.first == path ? arguments : [path, "--search"] + arguments
    }

    /// What comes before CRIU's arguments in a ``PortableContainer``.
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

    /// Puts it into a writable layer.
    static func install(_ program: String, in layer: String) throws(SystemError) {
        let copy = layer + path
        try FileSystem.writePlain(try FileSystem.read(program), to: copy)
        try FileSystem.setMode(copy, 0o755)
    }
}

/// The files of a container before it runs: its image with folders and files of the node mounted over it.
struct ContainerFiles {
    /// The image's root file system.
    let root: String
    /// Outer ones first.
    let mounts: [(target: [Substring], source: String)]
    /// Where other file systems are mounted than those of the node.
    private let others: [[Substring]]
    /// As whom programs run.
    let user: RuntimeSpecification.Process.User

    init(root: String, mounts: [RuntimeSpecification.Mount], user: RuntimeSpecification.Process.User) {
        self.root = root
        self.user = user
        self.mounts = mounts.filter { $0.type == "bind" }.map { ($0.destination.split(separator: "/"), $0.source) }
        others = mounts.filter { $0.type != "bind" }.map { $0.destination.split(separator: "/") }
    }

    /// Where a path of the container is on the node, all links followed as the container follows them; nil when they
    /// lead round in circles.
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
            // As many as the kernel follows, path_resolution(7).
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

    /// What the first line of an executable script names when it is not there; nil for everything else.
    func missingInterpreter(of path: String) -> String? {
        guard let head = head(of: path), head.starts(with: "#!".utf8), let interpreter = Self.interpreter(head),
            interpreter.hasPrefix("/"), !isElsewhere(interpreter), let place = place(of: interpreter)
        else { return nil }
        // Others than root may see more, on a network's file system.
        do throws(SystemError) { _ = try FileSystem.readHead(place, count: 1) } catch {
            return error.isAbsent ? interpreter : nil
        }
        return nil
    }

    /// Whether a path lies in a file system that the container gets when it starts.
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

    /// Where an executable file is on the node.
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

    /// Compares what an ELF file says of its class and machine (elf(5), `e_ident` and `e_machine`) with this program.
    private static func isForThisProcessor(_ head: [UInt8]) -> Bool {
        head.count >= 20 && head[..<5] == own[..<5] && head[18..<20] == own[18..<20]
    }

    /// The first bytes of this program.
    static let own: [UInt8] = {
        let head = (try? FileSystem.readHead("/proc/self/exe", count: 20)) ?? []
        return head.count == 20 ? head : [UInt8](repeating: 0, count: 20)
    }()
}
