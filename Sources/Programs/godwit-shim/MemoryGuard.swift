internal import CLinux
internal import CPOSIX

/// Freezes a container while it uses more memory than is reserved for it, so that the agent has time to reserve more.
///
/// The kernel's own mechanisms are unsuitable: with the OOM killer disabled, cgroup v1 makes system calls fail, and
/// `memory.high` of v2 only slows a program down. The shim and the agent communicate through the file `memory`, which
/// `MemoryReservation` in the module Containers describes.
final class MemoryGuard: Sendable {
    /// The nanoseconds after which a freeze that may expire ends, unless the agent extends it.
    private static let freezeTimeout: Int64 = 30_000_000_000
    /// The assumed maximum allocation rate in bytes per microsecond, from which the sampling interval is computed.
    private static let assumedRate: Int64 = 16_000
    /// The `memory.stat` keys for memory that the kernel cannot reclaim; the first two include shared memory.
    private static let countedKeys: [[UInt8]] = [
        "active_anon", "inactive_anon", "unevictable", "sock", "pagetables", "slab_unreclaimable",
    ].map { (key: String) in Array(key.utf8) }

    private let file: Int32

    /// Fails if the container's memory limit cannot grow.
    init?() {
        let file = unsafe godwit_open("memory", O_RDWR | O_CLOEXEC, 0)
        guard file >= 0 else { return nil }
        self.file = file
    }

    private subscript(slot: godwit_control_slot) -> Int64 {
        get { godwit_control_read(file, slot) }
        set { _ = godwit_control_write(file, slot, newValue) }
    }

    /// The reserved bytes.
    var reservation: Int64 { self[GODWIT_MEMORY_LIMIT] }

    /// Reports memory usage above the reservation to the agent, and returns whether the container must be frozen.
    func mustFreeze(using used: Int64) -> Bool {
        let reservation = reservation
        guard used > reservation, !isCRIUAttached else { return false }
        let now = nanoseconds(CLOCK_MONOTONIC)
        let reported = self[GODWIT_MEMORY]
        if reported <= reservation { self[GODWIT_FREEZE] = now }
        if used > reported { self[GODWIT_MEMORY] = used }
        return now - self[GODWIT_FREEZE] < Self.freezeTimeout || !Self.exists("memory-hold-expires")
    }

    /// Whether CRIU is dumping or restoring the container, according to the agent's marker files.
    ///
    /// The guard must not act then: CRIU runs code in the container's processes, and its memory may be charged to them.
    private var isCRIUAttached: Bool { Self.exists("frozen") || Self.exists("restoring") }

    private static func exists(_ path: String) -> Bool { unsafe access(path, F_OK) == 0 }

    // MARK: With a cgroup

    /// Starts a thread that samples the cgroup, more often as its use nears the reservation.
    func start(_ specification: ShimSpecification) {
        guard let statistics = specification.memoryStatFile, let freezer = specification.freezerFile else { return }
        let leaseMark = specification.leaseMarkerFile
        startThread { [self] in
            while true {
                let used = Self.unreclaimableBytes(in: statistics)
                if used > reservation || self[GODWIT_FROZEN] != 0 {
                    update(CgroupFreezer(file: freezer), used: used, leaseMark: leaseMark)
                }
                usleep(UInt32(min(250_000, max(10_000, (reservation - used) / Self.assumedRate))))
            }
        }
    }

    /// Freezes or thaws the cgroup, but never thaws a container that was frozen by the agent or by an expired lease.
    private func update(_ freezer: CgroupFreezer, used: Int64, leaseMark: String?) {
        guard flock(file, LOCK_EX) == 0 else { return }
        defer { flock(file, LOCK_UN) }
        // Read the freezer before the marker files. If CRIU has thawed the cgroup for a dump, the dump's marker already
        // exists, so the check below sees it and does not freeze the cgroup again.
        let wasFrozen = freezer.isSet
        if mustFreeze(using: used) {
            if !wasFrozen, freezer.set(true) { self[GODWIT_FROZEN] = 1 }
        } else if self[GODWIT_FROZEN] != 0, !isCRIUAttached, leaseMark.map({ Self.exists($0) }) != true {
            if freezer.set(false) { self[GODWIT_FROZEN] = 0 }
        }
    }

    private static func unreclaimableBytes(in path: String) -> Int64 {
        var total: Int64 = 0
        for line in (readFile(path, limit: 16 << 10) ?? []).split(separator: UInt8(ascii: "\n")) {
            guard let blank = line.lastIndex(of: UInt8(ascii: " ")),
                countedKeys.contains(where: { $0.elementsEqual(line[..<blank]) })
            else { continue }
            total += Int64(String(decoding: line[(blank + 1)...], as: UTF8.self)) ?? 0
        }
        return total
    }
}
