internal import CLinux
internal import CPOSIX
internal import Synchronization

/// Keeps the container from running while the node's lease has expired, since the leader may restart the job elsewhere.
///
/// The agent may be dead or stuck at that moment, so the expiry comes from a file that it wrote earlier. A separate
/// thread reads the file, because the main thread writes the log and can block on a hung disk. The clock and the timer
/// keep running while the machine is suspended.
///
/// A running container is frozen, and only the agent thaws it, because a renewed lease does not prove that the job is
/// still on this node. A container that is still starting, or cannot be frozen, is killed.
final class Fence: Sendable {
    /// The seconds that the main thread has to kill the container before the fence's thread does.
    ///
    /// Either kill happens within the 5 s that the leader allows for stopping a container
    /// (`FencingConfiguration.stopTime`).
    private static let graceSeconds: UInt32 = 2
    /// The interval at which the freeze is repeated.
    ///
    /// One freeze is not enough: CRIU thaws a container to dump it, and a cgroup v1 freeze can miss a forking process.
    private static let repeatMicroseconds: UInt32 = 100_000

    private enum Phase: UInt8, AtomicRepresentable {
        case starting, running, killing
    }

    private let path: String
    /// The file that lists the container's processes.
    private let processes: String?
    private let freezer: Freezer?
    private let phase = Atomic(Phase.starting)
    private let killed = Atomic(false)
    /// Becomes readable when ``mustKill`` has become true, and stays so.
    let eventDescriptor: Int32
    /// The write end of the pipe behind ``eventDescriptor``.
    private let wakePipe: Int32

    /// Starts enforcing the lease; nil if the container has none.
    ///
    /// An already expired lease sets ``mustKill`` immediately.
    init?(_ specification: ShimSpecification, emulator: CgroupEmulator?) {
        guard let lease = specification.leaseFile else { return nil }
        path = lease
        processes = specification.processListFile
        freezer = Freezer(specification, emulator: emulator)
        var ends: (Int32, Int32) = (-1, -1)
        guard unsafe godwit_pipe(&ends.0, &ends.1) == 0 else { fail("cannot make a pipe: error \(errno)") }
        eventDescriptor = ends.0
        wakePipe = ends.1
        var initialLease = Lease(boot: bootID())
        if initialLease.isExpired(at: bootNanoseconds(), file: read) {
            requestKill()
        } else {
            startThread { [self, initialLease] in run(initialLease) }
        }
    }

    /// Whether the caller must kill the container; once true, it stays true.
    var mustKill: Bool { phase.load(ordering: .acquiring) == .killing }
    /// Whether the fence's thread killed the container because the main thread had not.
    var hasKilled: Bool { killed.load(ordering: .acquiring) }

    /// Records that the container has started, so that an expiry freezes it instead of killing it.
    func markRunning() {
        _ = phase.compareExchange(expected: .starting, desired: .running, ordering: .acquiringAndReleasing)
    }

    private func read() -> [UInt8]? { readFile(path, limit: 256) }

    private func requestKill() {
        phase.store(.killing, ordering: .releasing)
        writeAll([1], to: wakePipe)
    }

    // MARK: The thread

    /// Enforces the lease until the shim ends.
    private func run(_ initialLease: Lease) {
        var lease = initialLease
        let timer = godwit_boot_timer()
        repeat {
            while !lease.isExpired(at: bootNanoseconds(), file: read) {
                var wait = pollfd(fd: timer, events: Int16(POLLIN), revents: 0)
                if timer >= 0 { godwit_set_boot_timer(timer, lease.nextCheck) }
                // Without a timer (out of descriptors), poll every 500 ms.
                _ = unsafe poll(&wait, 1, timer >= 0 ? -1 : 500)
            }
        } while freeze()
        requestKill()
        sleep(Self.graceSeconds)
        while let processes {
            if !killProcesses(listedIn: processes) { killed.store(true, ordering: .releasing) }
            usleep(200_000)
        }
    }

    /// Freezes the container and sleeps briefly; false if it must be killed instead.
    private func freeze() -> Bool {
        let found = phase.compareExchange(expected: .starting, desired: .killing, ordering: .acquiringAndReleasing)
        guard found.original == .running, let freezer else { return false }
        // Retry until the marker exists, because the agent thaws only marked containers.
        while true {
            guard freezer.freeze() else { return false }
            let isMarked = freezer.createMarker()
            usleep(Self.repeatMicroseconds)
            if isMarked { return true }
        }
    }
}

/// Freezes the container, and writes a marker file that tells the agent that an expired lease was the cause.
private struct Freezer {
    let file: String?
    /// Freezes a container that has no cgroup.
    let emulator: CgroupEmulator?
    let markerFile: String

    init?(_ specification: ShimSpecification, emulator: CgroupEmulator?) {
        guard let mark = specification.leaseMarkerFile else { return nil }
        file = specification.freezerFile
        self.emulator = emulator
        markerFile = mark
    }

    func freeze() -> Bool {
        emulator?.freeze()
        guard let file else { return emulator != nil }
        return CgroupFreezer(file: file).set(true)
    }

    /// Creates the marker file.
    ///
    /// It is created after the freeze and removed by the agent before the thaw, so no frozen container stays unmarked.
    func createMarker() -> Bool {
        let descriptor = unsafe godwit_open(markerFile, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        if descriptor >= 0 { close(descriptor) }
        return descriptor >= 0
    }
}

/// Sends SIGKILL to the processes in a `cgroup.procs` file; true if there were none.
@discardableResult
func killProcesses(listedIn file: String) -> Bool {
    let text = readFile(file, limit: 1 << 20) ?? []
    let found = text.split(separator: UInt8(ascii: "\n")).compactMap { pid_t(String(decoding: $0, as: UTF8.self)) }
    for process in found where process > 1 { kill(process, SIGKILL) }
    return found.isEmpty
}
