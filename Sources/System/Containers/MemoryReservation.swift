internal import CLinux
package import JobModel
internal import Glibc
package import LinuxSystem

/// The memory that is reserved for a container whose limit can grow.
///
/// The kernel enforces only the container's maximum memory. The shim (the container's supervisor process) freezes the
/// container while it uses more than the reservation. Agent and shim share the file `memory`, which has the layout of
/// `godwit_control_slot`:
///
/// | slot | content |
/// |---|---|
/// | `GODWIT_MEMORY_LIMIT` | the reservation |
/// | `GODWIT_MEMORY` | the peak memory use above the reservation |
/// | `GODWIT_FREEZE` | when the freeze began or was last renewed, on the monotonic clock |
/// | `GODWIT_FROZEN` | 1 while the shim has frozen the cgroup and may thaw it |
package struct MemoryReservation: Sendable {
    private let path: String
    private let expiryMarker: String

    init(in folder: ContainerFolder) {
        path = "\(folder.path)/memory"
        expiryMarker = "\(folder.path)/memory-hold-expires"
    }

    var exists: Bool { FileSystem.exists(path) }

    /// Creates the file, which the shim looks for when it starts.
    func create(_ amount: ByteCount) throws(SystemError) {
        try FileSystem.writePlain(.init(repeating: 0, count: 8 * Int(GODWIT_SLOT_COUNT.rawValue)), to: path)
        try set(amount)
    }

    /// Changes the reservation; a container that now fits runs again.
    package func set(_ amount: ByteCount) throws(SystemError) {
        try write(GODWIT_MEMORY_LIMIT, amount.rawValue)
        try write(GODWIT_MEMORY, 0)
    }

    /// The most that the container has used since it exceeded the reservation; nil if it has not.
    package func excessiveUse() throws(SystemError) -> ByteCount? {
        let file = try OwnedDescriptor(opening: path, O_RDONLY)
        let used = godwit_control_read(file.rawValue, GODWIT_MEMORY)
        let reserved = godwit_control_read(file.rawValue, GODWIT_MEMORY_LIMIT)
        _ = consume file
        return used > reserved ? .bytes(used) : nil
    }

    /// Sets whether the container continues above its reservation when its hold is not renewed; initially it does not.
    package func setHoldExpires(_ expires: Bool) throws(SystemError) {
        if expires { return try FileSystem.writePlain([], to: expiryMarker) }
        guard unsafe unlink(expiryMarker) == 0 || errno == ENOENT else { throw .last("remove", expiryMarker) }
    }

    /// Keeps a container that exceeds the reservation frozen for another 30 s.
    package func renewHold() throws(SystemError) { try write(GODWIT_FREEZE, MonotonicClock.nanoseconds()) }

    /// Takes control of the cgroup freezer from the shim, which neither freezes nor thaws the container while `body`
    /// runs.
    fileprivate func takeOverFreezer(_ body: () throws -> Void) async throws {
        let file = try OwnedDescriptor(opening: path, O_RDONLY).release()
        defer { close(file) }
        let deadline = ContinuousClock.now + .seconds(5)
        while flock(file, LOCK_EX | LOCK_NB) != 0 {
            guard ContinuousClock.now < deadline else { throw SystemError("lock", path, code: ETIMEDOUT) }
            try await Task.sleep(for: .milliseconds(1))
        }
        // Closing the file would not release the lock while a child that is being spawned has a copy of the descriptor.
        defer { flock(file, LOCK_UN) }
        try write(GODWIT_FROZEN, 0)
        try body()
    }

    private func write(_ slot: godwit_control_slot, _ value: Int64) throws(SystemError) {
        let file = try OwnedDescriptor(opening: path, O_WRONLY)
        guard godwit_control_write(file.rawValue, slot, value) == 0 else { throw .last("write", path) }
        _ = consume file
    }
}

extension ContainerRuntime {
    /// The container's reservation; nil if its memory limit cannot grow.
    package func memoryReservation(of id: ContainerID) -> MemoryReservation? {
        guard let folder = try? folder(of: id) else { return nil }
        let reservation = MemoryReservation(in: folder)
        return reservation.exists ? reservation : nil
    }

    /// Changes a container's memory limit or, if it has one, its reservation.
    package func setMemoryLimit(_ limit: ByteCount?, of id: ContainerID) throws {
        let group = try group(of: id)
        guard let limit, let reservation = memoryReservation(of: id) else {
            try group.setMemoryLimit(limit)
            return copyMemoryLimit(limit, toContainersOf: id)
        }
        // `job resize` may go beyond `maxMemory`.
        if let maximum = try group.memoryLimit(), limit > maximum { try group.setMemoryLimit(limit) }
        try reservation.set(limit)
    }

    /// Freezes a container until the agent thaws it, even if its shim has already frozen it for lack of memory.
    package func freeze(_ id: ContainerID) async throws {
        let group = try group(of: id)
        try await waitForCountedCopies(in: id)
        try await memoryReservation(of: id)?.takeOverFreezer { try group.beginFreeze() }
        try await group.freeze()
    }

    /// Stops the shim from freezing a container that is to be killed, since frozen processes do not die on cgroup v1.
    func endMemoryGuard(of id: ContainerID) async {
        guard let reservation = memoryReservation(of: id) else { return }
        await bestEffort("end the memory guard", of: id) {
            try await reservation.takeOverFreezer { try reservation.set(.bytes(.max)) }
        }
    }

    /// The lines of the shim's specification that make the shim enforce the reservation.
    func memoryGuardLines(of id: ContainerID, _ cgroup: Cgroup?) -> [String] {
        guard memoryReservation(of: id) != nil, let folder = cgroup?.folder("memory"), let freezer = cgroup?.freezerFile
        else { return [] }
        return ["memory-statistics \(folder)/memory.stat", "freezer \(freezer)"]
    }
}
