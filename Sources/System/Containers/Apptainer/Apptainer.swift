internal import JobModel
internal import Glibc
internal import LinuxSystem

/// Runs containers with the site's Apptainer, which is installed setuid where user namespaces are not allowed.
///
/// Apptainer stays in the foreground, forwards signals to godwit-init (the container's PID 1), and exits with it.
package struct Apptainer: ForegroundEngine {
    let name = "Apptainer"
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

    func invocation(
        _ specification: RuntimeSpecification,
        on layout: ApptainerRoot.Layout,
        in folder: ContainerFolder,
        hasOwnProcesses: Bool
    ) -> (command: [String], initOptions: [String]) {
        var options = Self.options(
            root: folder.upper,
            mounts: layout.mounts,
            directory: specification.process.cwd,
            hostname: specification.hostname
        )
        if !hasOwnProcesses { options.removeAll { $0 == "--pid" || $0 == "--no-init" } }
        return ([program] + options, [])
    }

    func prepare(_ layout: ApptainerRoot.Layout, in folder: ContainerFolder) {}
}
