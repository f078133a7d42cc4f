internal import CLinux
internal import CPOSIX
internal import Synchronization

/// Tells when the node may not run this container any more, because its agent has not extended the lease.
///
/// The agent may be stopped, killed or stuck at that moment, so everything is known from a file that it wrote before. A
/// thread of its own looks at that file: the other one writes the log, and may be held up by a disk that hangs. What
/// the lease is measured with goes on while the machine is suspended, and so does the timer: a machine that slept too
/// long wakes up here.
final class Fence: Sendable {
    /// How long the shim has to end the container in good order, in seconds; then this does it.
    ///
    /// Both are within the 5 s that a leader counts on (`FencingConfiguration.stopTime`).
    private static let grace: UInt32 = 2

    private let path: String
    /// The file that lists the container's processes.
    private let processes: String?
    private let hasEnded = Atomic(false)
    private let killed = Atomic(false)
    /// Becomes readable when ``isClosed`` has become true, and stays so.
    let event: Int32
    /// The other end of that pipe.
    private let bell: Int32

    /// nil when the container has no lease; one that has ended already is closed from the beginning.
    init?(lease path: String?, processes: String?) {
        guard let path else { return nil }
        (self.path, self.processes) = (path, processes)
        var ends: (Int32, Int32) = (-1, -1)
        guard unsafe godwit_pipe(&ends.0, &ends.1) == 0 else { fail("cannot make a pipe: error \(errno)") }
        (event, bell) = ends
        var lease = Lease(boot: bootID())
        if lease.isOver(at: bootNanoseconds(), file: read) { close() } else { start(lease) }
    }

    /// Whether the lease has ended; once it has, it stays so, and whoever asked must see to the end of the container.
    var isClosed: Bool { hasEnded.load(ordering: .acquiring) }
    /// Whether this had to end the container, since the shim had not.
    var hasKilled: Bool { killed.load(ordering: .acquiring) }

    private func read() -> [UInt8]? { readFile(path, limit: 256) }

    private func close() {
        hasEnded.store(true, ordering: .releasing)
        writeAll([1], to: bell)
    }

    // MARK: The thread

    private func start(_ lease: Lease) {
        final class Watch {
            let (fence, lease): (Fence, Lease)
            init(_ fence: Fence, _ lease: Lease) { (self.fence, self.lease) = (fence, lease) }
        }
        let watch = unsafe Unmanaged.passRetained(Watch(self, lease))
        var thread = pthread_t()
        // It inherits the mask: signals are for the other thread, which may wait for one (`PageFetcher`).
        var (all, before) = (sigset_t(), sigset_t())
        unsafe sigfillset(&all)
        unsafe pthread_sigmask(SIG_SETMASK, &all, &before)
        defer { unsafe pthread_sigmask(SIG_SETMASK, &before, nil) }
        let failure = unsafe pthread_create(
            &thread,
            nil,
            { argument in
                guard let argument = unsafe argument else { return nil }
                let watch = unsafe Unmanaged<Watch>.fromOpaque(argument).takeRetainedValue()
                watch.fence.run(watch.lease)
                return nil
            },
            watch.toOpaque()
        )
        if failure != 0 { fail("cannot start a thread: error \(failure)") }
    }

    /// Waits for the end of the lease, and then for that of the container; the end of the shim ends it.
    private func run(_ first: Lease) {
        var lease = first
        let timer = godwit_boot_timer()
        repeat {
            var wait = pollfd(fd: timer, events: Int16(POLLIN), revents: 0)
            if timer >= 0 { godwit_set_boot_timer(timer, lease.nextLook) }
            // Without a timer (all descriptors are in use) it looks now and then.
            _ = unsafe poll(&wait, 1, timer >= 0 ? -1 : 500)
        } while !lease.isOver(at: bootNanoseconds(), file: read)
        close()
        sleep(Self.grace)
        while let processes {
            if !killProcesses(listedIn: processes) { killed.store(true, ordering: .releasing) }
            usleep(200_000)
        }
    }
}

/// Kills what a cgroup has of processes now; true when there was none.
@discardableResult
func killProcesses(listedIn file: String) -> Bool {
    let text = readFile(file, limit: 1 << 20) ?? []
    let found = text.split(separator: UInt8(ascii: "\n")).compactMap { pid_t(String(decoding: $0, as: UTF8.self)) }
    for process in found where process > 1 { kill(process, SIGKILL) }
    return found.isEmpty
}
