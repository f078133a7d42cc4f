internal import JobModel
internal import Glibc
internal import LinuxSystem

// Limits, accounting, freezing and killing all go through a container's cgroup, so its processes must be in it.
extension ContainerRuntime {
    /// Kills a container whose first process is not in its cgroup, and throws.
    func requireCgroup(of running: RunningContainer, in cgroup: Cgroup) throws(ContainerError) {
        guard let other = cgroup.otherCgroupPath(of: running.process) else { return }
        // Killing the init process ends its whole PID namespace.
        if let process = try? Pidfd(of: running.process) { try? process.signal(SIGKILL) }
        throw ContainerError(
            .runtimeFailed,
            "The container was put into the cgroup \(other) instead of \(cgroup.path), where its limits are, and was killed.",
            remedy: "Use the CRIU of Godwit's package and the system's runc; `godwitd doctor` shows which are used."
        )
    }

    /// Moves a container into its own cgroup, if it is running in a sibling cgroup.
    ///
    /// On cgroup v2, releases before 0.5.0 restored a container into the cgroup that it was dumped from.
    func repairCgroup(of id: ContainerID, _ process: ProcessIdentity) async throws {
        guard let slice, let own = try group(of: id) as? Cgroup else { return }
        guard let path = own.otherCgroupPath(of: process), FileSystem.parent(of: path) == slice.path else { return }
        let other = try slice.cgroup(FileSystem.name(of: path))
        try own.takeProcesses(of: other)
        try await other.remove()
    }
}

extension ProcessGroup {
    /// Sets the limits that runc has not set.
    ///
    /// A limit that the kernel rejects does not fail the job: the agent writes it again later and reports the failure
    /// then.
    func setLimits(weight: VCPUCount, cpu: VCPUCount?, memory: ByteCount?) throws {
        do {
            try setCPUWeight(weight)
            if let cpu { do throws(SystemError) { try setCPULimit(cpu) } catch  where error.code == EINVAL {} }
            if let memory {
                do { try setMemoryLimit(memory) } catch let error as SystemError where error.code == EBUSY {}
            }
        } catch let error as SystemError {
            // A short program may have ended already, and its cgroup with it.
            if !error.isAbsent { throw ContainerError(error, while: "setting the limits of the container") }
        }
    }
}
