internal import JobModel
internal import LinuxSystem

// Containers that are frozen because the node's lease has expired. Each has a marker file, which is empty so that it
// can be created even on a full disk. The marker is created after the freeze and removed before the thaw.
extension ContainerRuntime {
    /// Freezes a container in the same way as its shim does when the lease expires; idempotent.
    package func freezeForLease(_ id: ContainerID) throws {
        try group(of: id).beginFreeze()
        try FileSystem.writePlain([], to: leaseMark(of: id))
    }

    /// The containers that were frozen because the lease expired.
    package func frozenForLease() -> [ContainerID] {
        ((try? FileSystem.list(configuration.leaseMarkersFolder)) ?? []).map(ContainerID.init(rawValue:))
    }

    /// Undoes the freeze for an expired lease; a container that its user has paused stays frozen.
    package func thawAfterLease(_ id: ContainerID) throws {
        try FileSystem.removeAll(leaseMark(of: id))
        if !isPaused(id) { try group(of: id).thaw() }
    }

    /// Thaws a container, unless it was frozen for an expired lease, in which case its job may now run elsewhere.
    package func unfreeze(_ id: ContainerID) throws {
        if !FileSystem.exists(leaseMark(of: id)) { try group(of: id).thaw() }
    }

    func leaseMark(of id: ContainerID) -> String { "\(configuration.leaseMarkersFolder)/\(id)" }

    /// The lines of the shim's specification that describe the lease.
    func leaseLines(of id: ContainerID, _ cgroup: Cgroup?) -> [String] {
        ["lease \(configuration.leaseFile)", "lease-mark \(leaseMark(of: id))"]
            + (cgroup?.freezerFile.map { ["freezer \($0)"] } ?? [])
    }
}
