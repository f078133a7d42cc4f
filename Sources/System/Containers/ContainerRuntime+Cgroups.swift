internal import JobModel
internal import Glibc
internal import LinuxSystem

// Limits, accounting, freezing and killing all go through a container's cgroup, so its processes must be in it.
extension ContainerRuntime {
    /// Kills a container whose first process is not in its cgroup, and throws.
    func requirePlace(of running: RunningContainer, in cgroup: Cgroup) throws(ContainerError) {
        guard let other = cgroup.otherPlace(of: running.process) else { return }
        // Its PID namespace ends with it.
        if let process = try? Pidfd(of: running.process) { try? process.signal(SIGKILL) }
        throw ContainerError(
            .runtimeFailed,
            "The container was put into the cgroup \(other) instead of \(cgroup.path), where its limits are, and was killed.",
            remedy: "Use the CRIU of Godwit's package and the system's runc; `godwitd doctor` shows which are used."
        )
    }

    /// Moves a container into its own cgroup, if it runs in another one of the slice.
    ///
    /// On cgroup v2, releases before 0.5.0 restored a container into the cgroup that it was dumped from.
    func repairPlace(of id: ContainerID, _ process: ProcessIdentity) async throws {
        let own = try cgroup(of: id)
        guard let path = own.otherPlace(of: process), FileSystem.parent(of: path) == slice.path else { return }
        let other = try slice.cgroup(FileSystem.name(of: path))
        try own.takeProcesses(of: other)
        try await other.remove()
    }
}
