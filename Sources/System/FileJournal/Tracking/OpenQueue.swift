internal import CFanotify
internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// Reads the job's opens on a thread of its own, and lets one proceed unrecorded if the tracker may be waiting for it.
///
/// NFS and FUSE report an open while the kernel has its folder locked. A tracker that lists that folder, or looks up a
/// name in it, would wait for the job while the job waits for the tracker. Such an open is recorded afterwards, from
/// the state that was noted here.
final class OpenQueue: Sendable {
    struct Item: Sendable {
        /// Nil if events were lost.
        var file: OpenFile?
        var isOpen: Bool
        var flags: Int32?
        var entry: FileEntry?
        var path: [UInt8]?

        /// Whether the open lets the job destroy content that is not saved yet.
        var isDestructive: Bool { entry?.size != 0 && flags.flatMap { WriteAccess(flags: $0) } ?? .appends > .appends }
    }

    private struct State {
        var items: [Item] = []
        /// The opens that wait, by descriptor.
        var waiting: [Int32: (since: Int64, isDestructive: Bool)] = [:]
        /// When the tracker last finished a copy; in the future during one.
        var lastSave: Int64 = 0
    }

    /// How long an open waits for the tracker, in nanoseconds; for a destructive one, copying does not count.
    private static let timeout = (harmless: Int64(20_000_000), destructive: Int64(30_000_000_000))
    private static let itemLimit = 1024

    /// Readable while there are items.
    let wakeUps: OpenFile
    private let waker: OpenFile
    private let group: OpenFile
    private let user: FileCredentials?
    private let state = Mutex(State())
    private let buffer = Mutex([godwit_file_event](repeating: godwit_file_event(), count: Int(GODWIT_EVENT_BATCH)))

    init(group: OpenFile, user: FileCredentials?) throws {
        var ends: [Int32] = [0, 0]
        let type = Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        try checked("make a socket pair", unsafe socketpair(AF_UNIX, type, 0, &ends))
        wakeUps = OpenFile(owning: ends[0])
        waker = OpenFile(owning: ends[1])
        self.group = group
        self.user = user
        try SystemThread.start(name: "godwit-opens") { [self] in run() }
    }

    /// Returns the next events; the caller must ``allow(_:)`` each.
    func take() -> [Item] {
        if state.withLock({ $0.items.isEmpty }) { readEvents() }
        var bytes = [UInt8](repeating: 0, count: Self.itemLimit)
        _ = unsafe read(wakeUps.descriptor, &bytes, Self.itemLimit)
        return state.withLock { exchange(&$0.items, with: []) }
    }

    func allow(_ item: Item) {
        guard let descriptor = item.file?.descriptor else { return }
        state.withLock {
            if $0.waiting.removeValue(forKey: descriptor) != nil { godwit_fanotify_allow(group.descriptor, descriptor) }
        }
    }

    /// Runs `save` while no destructive open proceeds, or not at all if this one has already.
    func saving(for item: Item?, _ save: () -> Void) {
        let descriptor = item?.file?.descriptor ?? -1
        let isIntact = state.withLock { state in
            guard item?.isDestructive != true || state.waiting[descriptor] != nil else { return false }
            state.lastSave = .max
            return true
        }
        guard isIntact else { return }
        save()
        state.withLock {
            $0.lastSave = MonotonicClock.nanoseconds()
            if $0.waiting[descriptor] != nil { $0.waiting[descriptor] = ($0.lastSave, false) }
        }
    }

    private func run() {
        while true {
            let (isFull, isIdle) = state.withLock { ($0.items.count >= Self.itemLimit, $0.waiting.isEmpty) }
            var wait = pollfd(fd: isFull ? -1 : group.descriptor, events: Int16(POLLIN), revents: 0)
            if unsafe poll(&wait, 1, isIdle && !isFull ? 1000 : 10) > 0 { readEvents() }
            let now = MonotonicClock.nanoseconds()
            state.withLock { state in
                for (descriptor, open) in state.waiting {
                    let waited = now - (open.isDestructive ? max(open.since, state.lastSave) : open.since)
                    guard waited > (open.isDestructive ? Self.timeout.destructive : Self.timeout.harmless) else {
                        continue
                    }
                    state.waiting[descriptor] = nil
                    godwit_fanotify_allow(group.descriptor, descriptor)
                }
            }
        }
    }

    private func readEvents() {
        buffer.withLock { buffer in
            let count = (try? user.withCredentials { unsafe godwit_fanotify_read(group.descriptor, &buffer) }) ?? 0
            for raw in buffer.prefix(Int(max(0, count))) {
                let file = raw.descriptor < 0 ? nil : OpenFile(owning: raw.descriptor)
                let flags = raw.is_waiting ? godwit_pending_open_flags(raw.thread) : -1
                let entry = try? user.withCredentials { try file?.entry() }
                let item = Item(
                    file: file,
                    isOpen: raw.is_waiting,
                    flags: flags < 0 ? nil : flags,
                    entry: entry,
                    path: file?.path
                )
                state.withLock {
                    $0.items.append(item)
                    if item.isOpen { $0.waiting[raw.descriptor] = (MonotonicClock.nanoseconds(), item.isDestructive) }
                }
            }
            // A full socket wakes the tracker anyway.
            if count > 0 { try? waker.append("\n") }
        }
    }
}
