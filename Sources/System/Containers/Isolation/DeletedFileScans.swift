internal import JobModel
internal import LinuxSystem
internal import Synchronization

/// Searches jobs with ``NestedContainers`` for deleted files, without waiting long for any of them.
///
/// A job's FUSE server can keep a memory map locked, which blocks whoever reads it. Each scan therefore has its own
/// thread, and no second one starts for the same mount while it is blocked.
final class DeletedFileScans: Sendable {
    private struct Scan {
        let start = ContinuousClock.now
        let freeAtStart: ByteCount
        var result: DeletedFiles?
    }

    private let scans = Mutex<[ContainerID: [String: Scan]]>([:])
    /// How long a caller waits for a new scan; a later result goes to the next caller.
    private let timeout: Duration
    /// The time after which a scan counts as blocked.
    private let blockedAfter: Duration

    init(timeout: Duration = .seconds(1), blockedAfter: Duration = .seconds(60)) {
        self.timeout = timeout
        self.blockedAfter = blockedAfter
    }

    /// Runs `scan` for the mount at `target`; returns nil while it has not finished.
    ///
    /// `free` is the free space on the disk of the containers.
    func result(
        for id: ContainerID,
        target: String,
        free: ByteCount,
        scan: @escaping @Sendable () -> DeletedFiles
    ) throws -> DeletedFiles? {
        let finished = try ThreadEvent()
        let isNew: Bool = try scans.withLock { running in
            guard running[id]?[target] == nil else { return false }
            try SystemThread.start(name: "godwit-scan") { [self] in
                let result = scan()
                scans.withLock { $0[id]?[target]?.result = result }
                finished.signal()
            }
            running[id, default: [:]][target] = Scan(freeAtStart: free)
            return true
        }
        if isNew { _ = finished.wait(within: timeout) }
        return scans.withLock { running in
            let result = running[id]?[target]?.result
            if result != nil { running[id]?[target] = nil }
            return result
        }
    }

    /// The free space that the disk has lost during a blocked scan of a container's root.
    ///
    /// The container is charged with it, so that blocking the scan does not lift its limit.
    func unmeasuredBytes(of id: ContainerID, free: ByteCount) -> ByteCount {
        guard let scan = scans.withLock({ $0[id]?[""] }), scan.result == nil,
            ContinuousClock.now - scan.start >= blockedAfter
        else { return .zero }
        return max(.zero, scan.freeAtStart - free)
    }

    func remove(_ id: ContainerID) { scans.withLock { $0[id] = nil } }
}
