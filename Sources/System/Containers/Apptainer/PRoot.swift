package import JobModel
internal import Glibc
internal import LinuxSystem

/// Runs containers with PRoot, which needs no privilege, because it rewrites the paths of system calls with ptrace(2).
///
/// PRoot has no read-only mounts and no PID namespace, and lets newer system calls through unchanged. godwit-init makes
/// up for that with Landlock and seccomp; see its `traced.c`.
package struct PRoot: ForegroundEngine {
    let name = "PRoot"
    /// The absolute path of the `proot` executable.
    let program: String

    /// The entry of `godwitd doctor` that says what a node with PRoot cannot do.
    package static func warning(chosenBecause reason: String) -> PrerequisiteReport {
        .absent(
            "namespaces",
            reason,
            cost: "PRoot is no security boundary: a job can act as the agent's user, read other jobs' files, "
                + "and change the mode and times of read-only files. "
                + "System calls are much slower, and there are no checkpoints, `ulimits` or 32-bit programs.",
            remedy: "Run only jobs that you trust here, or ask for user namespaces or Apptainer."
        )
    }

    /// Starts a container with nothing but godwit-init in it; returns why that failed, or nil.
    package static func problem(of program: String, _ configuration: ContainersConfiguration) async -> String? {
        guard WriteSandbox.isSupported else {
            return "the kernel lacks the Landlock of Linux 5.19, which keeps images and datasets read-only"
        }
        let root = "\(configuration.stateFolder)/proot-trial-\(ProcessControl.id)"
        defer { bestEffort("remove PRoot's trial root") { try FileSystem.removeAll(root) } }
        do {
            for name in ["proc", "sys", "dev", "shm"] { try FileSystem.createFolder("\(root)/\(name)", mode: 0o700) }
            let shim = try ContainerRuntime.findShim(configuration)
            try InitProcess.install(FileSystem.parent(of: shim) + "/godwit-init", in: root)
            var words = PRoot(program: program).commandPrefix(root: root, scratch: root)
            words += [InitProcess.path] + initOptions(directory: "/", writable: []) + ["--search", InitProcess.path]
            let result = try await Tool(words[0]).run(Array(words.dropFirst()), timeout: .seconds(45))
            if result.errorMessage.contains("Usage: godwit-init") { return nil }
            // PRoot names the cause first, and then gives general advice.
            return lastErrorLine(of: String(result.errorMessage.prefix { !$0.isNewline }))
        } catch { return "\(error)" }
    }

    private func commandPrefix(root: String, scratch: String) -> [String] {
        // With its seccomp acceleration, PRoot 5.4.0 rewrites no path at all on some kernels.
        let script = #"export PROOT_NO_SECCOMP=1 PROOT_TMP_DIR="$0"; exec "$@""#
        return [BundledPrograms.shell, "-c", script, scratch, program, "-v", "-1", "-r", root, "-w", "/"]
            + ["/proc", "/sys", "/dev", "\(scratch)/shm:/dev/shm!"].flatMap { ["-b", $0] }
    }

    private static func initOptions(directory: String, writable: [String]) -> [String] {
        ["--traced", directory, "/", "/proc", "/dev", "/dev/shm"] + writable + ["--"]
    }

    func invocation(
        _ specification: RuntimeSpecification,
        on layout: ApptainerRoot.Layout,
        in folder: ContainerFolder,
        hasOwnProcesses: Bool
    ) -> (command: [String], initOptions: [String]) {
        // With `!`, PRoot does not resolve the target again.
        let binds = layout.mounts.enumerated().flatMap { ["-b", "\(folder.prootFiles)/\($0):\($1.target)!"] }
        let writable = layout.mounts.filter { !$0.isReadOnly }.map(\.target)
        return (
            commandPrefix(root: folder.upper, scratch: folder.prootFiles) + binds,
            Self.initOptions(directory: specification.process.cwd, writable: writable)
        )
    }

    func prepare(_ layout: ApptainerRoot.Layout, in folder: ContainerFolder) throws {
        // PRoot would skip a source that is missing.
        let sources = try layout.mounts.map { try PathDescriptor($0.source).realPath ?? $0.source }
        let writable = zip(layout.mounts, sources).filter { !$0.0.isReadOnly }.map(\.1)
        try FileSystem.createFolder(folder.prootFiles + "/shm", mode: 0o700)
        for (index, source) in sources.enumerated() {
            if layout.mounts[index].isReadOnly, let outer = writable.first(where: { "\(source)/".hasPrefix("\($0)/") })
            {
                throw ContainerError(
                    .settingInvalid,
                    "This node runs containers with PRoot, which cannot keep \(source) read-only while \(outer) is writable.",
                    remedy: "Mount folders that do not contain each other, or name other nodes in `constraints`."
                )
            }
            // PRoot gets a link, because it would split the source's own path at a colon.
            try FileSystem.link("\(folder.prootFiles)/\(index)", to: source)
        }
        try addUser(to: folder.upper + "/etc")
    }

    /// Gives the agent's user ID a name in the container, which programs such as ssh and PyTorch need.
    private func addUser(to etc: String) throws {
        let path = etc + "/passwd"
        let own = Privileges.current
        guard FileSystem.status(etc)?.kind == .folder, FileSystem.status(path)?.kind == .file,
            let text = try? FileSystem.readText(path), !text.contains(":x:\(own.user):")
        else { return }
        let user = unsafe getpwuid(own.user).map { unsafe String(cString: $0.pointee.pw_name) }
        let entry = "\(user ?? "user"):x:\(own.user):\(own.group)::/:/bin/sh\n"
        try FileSystem.replace(path, with: entry + text, mode: 0o644)
    }

    /// The node's path of a file in a container.
    static func nodePath(of path: String, in folder: ContainerFolder) -> String? {
        let memory = ApptainerRoot.Bind(source: folder.prootFiles + "/shm", target: "/dev/shm", isReadOnly: false)
        let mounts = ([memory] + (ApptainerRoot.layout(of: folder)?.mounts ?? [])).map {
            RuntimeSpecification.Mount(destination: $0.target, type: "bind", source: $0.source, options: [])
        }
        return ContainerFiles(root: folder.upper, mounts: mounts, user: .init(uid: 0, gid: 0)).hostPath(of: path)
    }
}

extension ContainerFolder {
    /// The folder with PRoot's temporary files, the links to the mounts' sources, and the container's `/dev/shm`.
    var prootFiles: String { "\(path)/proot" }

    var usesPRoot: Bool { FileSystem.exists(prootFiles) }
}
