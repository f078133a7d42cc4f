internal import AccessRules
internal import JobModel
internal import Glibc
internal import LinuxSystem

// Holds a container that runs as an account before its first instruction, for an `AccountInspection`.
extension ContainerRuntime {
    /// Lets a container run that runc has only created, if it passes.
    func startInspected(
        _ created: RunningContainer,
        as account: Account,
        _ user: RuntimeSpecification.Process.User
    ) async throws {
        let inspection = try AccountInspection(of: created.process.pid, as: account)
        try inspection.requireIdentity(user)
        try inspection.requireDirectory()
        let result = try await runc.run(
            ["--root", configuration.runcRoot, "start", created.id.rawValue],
            timeout: configuration.startTimeout
        )
        guard result.isSuccess else {
            throw ContainerError(
                .runtimeFailed,
                "The container could not be started: \(lastSentence(of: result.complaint))",
                remedy: "Start the job again."
            )
        }
    }

    /// Whether runc has created a container and nobody has started it.
    func awaitsInspection(_ id: ContainerID) -> Bool { FileSystem.exists("\(configuration.runcRoot)/\(id)/exec.fifo") }

    /// Restores a container; CRIU asks through a script when all files are open, and gives up unless it hears yes.
    func restoreInspected(
        _ request: RestoreRequest,
        as account: Account?,
        _ folder: ContainerFolder,
        _ cgroup: Cgroup
    ) async throws -> RunningContainer {
        guard let account else { return try await launchRestore(request, folder, cgroup) }
        let script = folder.inspection
        try FileSystem.writePlain(Array(Self.question.utf8), to: script)
        try FileSystem.setMode(script, 0o700)
        let options = try FileSystem.read(folder.criuOptions) + Array("action-script \"\(script)\"\n".utf8)
        try FileSystem.writePlain(options, to: folder.criuOptions)
        let inspecting = Task(name: "inspect \(request.id)") {
            while !FileSystem.exists("\(script).asked") { try await Task.sleep(for: .milliseconds(2)) }
            let verdict = await onThread { Result { try Self.inspect(cgroup, folder, as: account) } }
            try FileSystem.writePlain([], to: script + ((try? verdict.get()) == nil ? ".no" : ".yes"))
            try verdict.get()
        }
        let running: RunningContainer
        do { running = try await launchRestore(request, folder, cgroup) } catch {
            inspecting.cancel()
            if FileSystem.exists("\(script).no") { try await inspecting.value }
            throw error
        }
        inspecting.cancel()
        guard FileSystem.exists("\(script).yes") else {
            throw ContainerError(
                .toolMissing,
                "This node's CRIU did not wait for the inspection of the job's files.",
                remedy: "\(BundledPrograms.remedy()), and restart the agent."
            )
        }
        return running
    }

    /// It gives up after half a minute or more: the agent may have been killed.
    private static let question = """
        #!/bin/sh
        [ "$CRTOOLS_SCRIPT_ACTION" = post-restore ] || exit 0
        : >"$0.asked"
        tries=6000
        until [ -e "$0.yes" ]; do
            [ ! -e "$0.no" ] && [ $((tries -= 1)) -gt 0 ] || exit 1
            sleep 0.005
        done

        """

    private static func inspect(_ cgroup: Cgroup, _ folder: ContainerFolder, as account: Account) throws {
        let own = FileSystem.linkTarget("/proc/self/ns/mnt")
        // CRIU and its script are in the cgroup too, and what has ended has no namespace.
        let restored = try cgroup.processes().filter { FileSystem.linkTarget("/proc/\($0)/ns/mnt") ?? own != own }
        guard !restored.isEmpty else { throw SystemError("find the restored processes in", cgroup.path, code: ESRCH) }
        for pid in restored {
            let inspection = try AccountInspection(of: pid, as: account)
            try inspection.requireDirectory()
            try inspection.requireFiles(besides: "\(folder.criuWork)/restore.log")
        }
    }
}
