internal import JobModel
internal import FoundationEssentials
internal import Glibc
package import LinuxSystem
internal import Waiting

/// An extra process in a running container, as started by `job exec` or an interactive job.
package struct ContainerCommand: Sendable {
    /// Ends the name of an ssh server's folder.
    fileprivate static let sshSuffix = "-ssh"

    /// The `runc exec` process, which forwards input, output and the exit code.
    package let program: AttachedProgram
    fileprivate let group: any ProcessGroup
    fileprivate let folder: String
    /// The interactive container whose main program this is; nil for `job exec`.
    fileprivate var interactiveContainer: ContainerFolder?

    /// Waits for the exit code; an interactive container exits with its main program's code.
    package func status() async -> Int32 {
        let status = await program.status()
        interactiveContainer?.signalInit(InitProcess.endedSignal, status)
        return status
    }

    /// Waits for an interactive job's main program, then kills the processes that would keep its output open.
    ///
    /// Returns immediately for `job exec`.
    package func killLeftoverProcesses() async throws {
        guard let first = interactiveContainer?.readProcess()?.identity.pid else { return }
        try await waitUntil(every: .milliseconds(100)) { Self.session(folder).map { Glibc.kill($0, 0) != 0 } ?? false }
        if interactiveContainer?.hasForegroundEngine == true {
            // The program ran outside the container, so its orphans are found by process group.
            if let session = Self.session(folder) { _ = Glibc.kill(-session, SIGKILL) }
            return
        }
        for pid in (try? group.processes()) ?? [] where pid != first { try? ProcessControl.signal(SIGKILL, to: pid) }
    }

    /// Ends the command's processes, and removes its files.
    package func terminate() {
        Self.terminate(folder, in: group)
        program.kill()
        interactiveContainer?.hangUp()
    }

    /// An ssh server gets time to leave its detached processes to the job, also if the container is frozen at present.
    fileprivate static func terminate(_ folder: String, in group: any ProcessGroup) {
        guard let server = sshServer(folder, in: group) else { return kill(folder, in: group) }
        try? ProcessControl.signal(SIGHUP, to: server)
        Task(name: "ssh.end") {
            _ = try? await waitUntil(within: .seconds(600), every: .milliseconds(100)) {
                sshServer(folder, in: group) == nil
            }
            kill(folder, in: group)
        }
    }

    private static func kill(_ folder: String, in group: any ProcessGroup) {
        for pid in processes(of: folder, among: (try? group.processes()) ?? []) {
            try? ProcessControl.signal(SIGKILL, to: pid)
        }
        bestEffort("remove a command's folder") { try FileSystem.removeAll(folder) }
    }

    /// The processes of a command's session and, for an ssh server, which starts further sessions, its descendants.
    fileprivate static func processes(of folder: String, among all: [Int32]) -> Set<Int32> {
        guard let session = session(folder) else { return [] }
        var found = Set(all.filter { getsid($0) == session })
        var unvisited = folder.hasSuffix(sshSuffix) ? Array(found) : []
        while let pid = unvisited.popLast() {
            unvisited += ProcessTree.children(of: pid).filter { found.insert($0).inserted }
        }
        return found
    }

    /// The first process of a running ssh server; nil for another command.
    fileprivate static func sshServer(_ folder: String, in group: any ProcessGroup) -> Int32? {
        guard folder.hasSuffix(sshSuffix), let pid = session(folder) else { return nil }
        return (try? group.processes())?.contains(pid) == true ? pid : nil
    }

    /// Reads the command's session ID, which is its PID because runc makes it a session leader.
    static func session(_ folder: String) -> Int32? {
        (try? FileSystem.readLine(folder + "/pid")).flatMap { Int32($0) }
    }
}

extension RuntimeSpecification {
    /// The program that an interactive container starts when a user attaches; nil for other containers.
    var interactiveProgram: [String]? {
        process.args.starts(with: InitProcess.interactiveArguments) ? Array(process.args.dropFirst(2)) : nil
    }
}

extension ContainerFolder {
    func signalInit(_ signal: Int32, _ value: Int32 = 0) {
        guard let process = readProcess()?.identity, process.isAlive else { return }
        // Signal godwit-init directly, because Apptainer would drop the value, and PRoot the signal.
        guard let first = hasForegroundEngine ? ProcessTree.children(of: process.pid).first : process.pid else {
            return
        }
        _ = unsafe sigqueue(first, signal, sigval(sival_int: value))
    }

    /// Makes an interactive container exit as if by SIGHUP, unless it already has an exit code.
    fileprivate func hangUp() { signalInit(InitProcess.endedSignal, 128 + SIGHUP) }

    /// Waits, for at most `limit`, until no command that started within the last `limit` satisfies `isAwaited`.
    fileprivate func waitForCommands(within limit: Duration, where isAwaited: (String) -> Bool) async throws {
        func isRecent(_ command: String) -> Bool {
            FileSystem.status(command).map { WallClock.now() - $0.modified < limit } ?? false
        }
        try await waitUntil(within: limit, every: .milliseconds(20)) {
            !commands.contains { isRecent($0) && isAwaited($0) }
        }
    }

    var commands: [String] {
        ((try? FileSystem.list(path)) ?? []).filter { $0.hasPrefix("command-") }.map { "\(path)/\($0)" }
    }
}

extension ContainerRuntime {
    /// Starts a program in a container, with the user, environment and limits of its init process.
    ///
    /// Empty `arguments` start the main program of an interactive container. A program that cannot be started exits
    /// with 255 and runc's message. `SSHServer.command` starts the node's ssh server.
    package func run(_ arguments: [String], in id: ContainerID, terminal: TerminalSize?) throws -> ContainerCommand {
        let container = try existingFolder(of: id)
        let specification = try container.readSpecification()
        try container.refuseUnsupportedSignal(in: arguments)
        try specification.requireEnterable(else: .settingInvalid)
        try requireRunningProgram(in: id)
        var process = specification.process
        process.args = SIFLauncher.prefix(in: process.env) + arguments
        process.terminal = terminal != nil
        if arguments.isEmpty {
            guard let mainProgram = specification.interactiveProgram,
                (try? FileSystem.create(container.interactiveMarker, mode: 0o600)) != nil
            else {
                throw ContainerError(
                    .programInvalid,
                    "The job's program is already running.",
                    remedy: "Use `godwit job exec`."
                )
            }
            process.args = mainProgram
        }
        // Reuse the init's working directory instead of naming a path. runc runs as root, and would resolve paths and
        // groups through files that the job controls. At a container start the agent checks the result before the
        // program runs, but `runc exec` offers no such pause.
        process.cwd = "/proc/1/cwd"
        // A job without capabilities runs as a mapped Unix user, whose groups runc must not look up.
        if process.capabilities.bounding.isEmpty { process.user.additionalGids = nil }
        if terminal != nil, !process.env.contains(where: { $0.hasPrefix("TERM=") }) { process.env.append("TERM=xterm") }
        var folder = "\(container.path)/command-\(UInt64.random(in: 0 ... .max))"
        var inherited: [Int32] = []
        if arguments == SSHServer.command {
            guard !container.hasForegroundEngine, terminal == nil else {
                throw ContainerError(
                    .settingInvalid,
                    "The ssh server runs only under runc, not under Apptainer or PRoot, and only for `godwit ssh proxy`.",
                    remedy: "Use `godwit job exec` with a program of the image."
                )
            }
            let files = try SSHServerFiles.shared()
            files.configure(&process)
            inherited = files.descriptors
            folder += ContainerCommand.sshSuffix
        }
        if foregroundEngine == nil { process.addSharedLimits() }
        let document = try JSONEncoder().encode(process)
        let execArguments =
            ["exec", "--process", folder + "/process.json", "--pid-file", folder + "/pid"]
            + (inherited.isEmpty ? [] : ["--preserve-fds", "\(inherited.count)"]) + [id.rawValue]
        var command = ProgramCommand.tool(runc.path, ["--root", configuration.runcRoot] + execArguments)
            .withStandardUmask
        command.hasOwnKeyring = makesKeyrings
        let program = try withErrorContext("starting a program in the container") { () throws(SystemError) in
            try FileSystem.createFolder(folder, mode: 0o700)
            try FileSystem.writePlain(Array(document), to: folder + "/process.json")
            if let engine = foregroundEngine, let layout = ApptainerRoot.layout(of: container) {
                command = try engine.command(
                    process,
                    of: specification,
                    on: layout,
                    in: container,
                    pidFile: folder + "/pid"
                )
            }
            return try AttachedProgram(
                command,
                terminal: terminal,
                isRaw: !container.hasForegroundEngine,
                inherited: inherited
            )
        }
        let interactiveContainer = arguments.isEmpty ? container : nil
        interactiveContainer?.signalInit(InitProcess.attachedSignal)
        return ContainerCommand(
            program: program,
            group: try group(of: id),
            folder: folder,
            interactiveContainer: interactiveContainer
        )
    }

    /// Waits up to 5 s for `job exec` commands to finish, because a checkpoint does not include them.
    ///
    /// A command that has already run for longer, such as an open shell, is not waited for.
    package func waitForCommands(in id: ContainerID) async throws {
        let container = try folder(of: id)
        guard !FileSystem.exists(container.interactiveMarker) else { return }
        try await container.waitForCommands(within: .seconds(5)) { _ in true }
    }

    /// Ends the ssh connections, so that the last checkpoint of a container includes what was detached from them.
    package func endSSHConnections(in id: ContainerID) async throws {
        let container = try folder(of: id)
        let group = try group(of: id)
        try await waitUntil(within: .seconds(6), every: .milliseconds(20)) {
            let servers = container.commands.compactMap { ContainerCommand.sshServer($0, in: group) }
            for server in servers { try? ProcessControl.signal(SIGHUP, to: server) }
            return servers.isEmpty
        }
    }

    /// Waits for commands that runc is still starting.
    ///
    /// A checkpoint would mistake them for processes of the job that have a socket to the outside.
    func waitForStartingCommands(in id: ContainerID) async throws {
        try await folder(of: id).waitForCommands(within: .seconds(2)) { ContainerCommand.session($0) == nil }
    }

    /// Whether runc is still starting a command.
    func hasStartingCommand(in id: ContainerID) throws -> Bool {
        try folder(of: id).commands.contains { ContainerCommand.session($0) == nil }
    }

    /// The container's processes, excluding `job exec` commands, which checkpoints omit.
    package func ownProcesses(of id: ContainerID) throws -> [Int32] {
        let all = try group(of: id).processes()
        let commands = Set(try folder(of: id).commands.flatMap { ContainerCommand.processes(of: $0, among: all) })
        return all.filter { !commands.contains($0) }
    }

    /// The processes of the container's `job exec` commands and ssh connections.
    func commandProcesses(of id: ContainerID) throws -> [Int32] {
        try folder(of: id).commands.flatMap { ContainerCommand.processes(of: $0, among: try group(of: id).processes()) }
    }

    /// Kills the `job exec` commands and the interactive program to which an earlier agent was attached.
    func terminateCommands(in id: ContainerID) throws {
        let container = try folder(of: id)
        for command in container.commands { ContainerCommand.terminate(command, in: try group(of: id)) }
        if FileSystem.exists(container.interactiveMarker) { container.hangUp() }
    }
}
