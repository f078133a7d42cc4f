internal import CFanotify
internal import Glibc
internal import LinuxSystem

/// A container's fanotify groups for its own opens, its own truncations, and other processes' writes to its files.
///
/// When this process ends, the kernel allows all pending and future open(2) calls.
final class FileEvents {
    enum Event {
        /// The job is opening a file.
        ///
        /// The flags are nil if the opening thread has exited.
        case opening(flags: Int32?)
        /// The job is reading, writing or truncating a file that was not exempted with ``passAccesses(to:)``.
        case accessing(truncates: Bool)
        case closed
        case foreignWrite
        case foreignClose
    }

    private static let groupLimit = (path: "/proc/sys/fs/fanotify/max_user_groups", wanted: 8192)

    private let jobGroup: OpenFile
    private let foreignGroup: OpenFile
    private let accessGroup: OpenFile
    private let queue: OpenQueue?
    /// The event that is being handled, if it comes from the queue and so may describe an earlier state of its file.
    private(set) var queuedEvent: OpenQueue.Item?
    private var holdsAccesses = false
    private let user: FileCredentials?
    private var buffer = [godwit_file_event](repeating: godwit_file_event(), count: Int(GODWIT_EVENT_BATCH))

    /// Creates the groups, which requires root.
    init(user: FileCredentials?, isOnNetwork: Bool) throws {
        self.user = user
        jobGroup = try Self.makeGroup(godwit_fanotify_create)
        foreignGroup = try Self.makeGroup(godwit_fanotify_create)
        // The kernel refuses to report accesses and the opens of folders in one group.
        accessGroup = try Self.makeGroup(godwit_fanotify_create)
        queue = isOnNetwork ? try OpenQueue(group: jobGroup, user: user) : nil
    }

    var descriptors: [Int32] {
        [(queue?.wakeUps ?? jobGroup).descriptor, foreignGroup.descriptor, accessGroup.descriptor]
    }

    /// Starts reporting file accesses through a container's mount.
    func watch(mount: OpenFile, reportsCloses: Bool) throws {
        try user.withCredentials {
            try checked("watch a mount", godwit_fanotify_ignore_mount(foreignGroup.descriptor, mount.descriptor))
            try checked(
                "watch a mount",
                godwit_fanotify_hold_opens(jobGroup.descriptor, mount.descriptor, reportsCloses)
            )
            // Where this is refused, a truncation is reported only afterwards.
            if godwit_fanotify_hold_accesses(accessGroup.descriptor, mount.descriptor) == 0 { holdsAccesses = true }
        }
    }

    /// Lets the job read, write and truncate a file without waiting, until ``holdAccessesAgain()``.
    func passAccesses(to file: OpenFile) {
        guard holdsAccesses else { return }
        // After a failure, the next access is reported and tries again.
        _ = try? user.withCredentials { godwit_fanotify_pass_accesses(accessGroup.descriptor, file.descriptor) }
    }

    /// Runs `save` for the current open, unless that has had to proceed and may have changed the file.
    func saving(_ save: () -> Void) { if let queue { queue.saving(for: queuedEvent, save) } else { save() } }

    func holdAccessesAgain() { if holdsAccesses { godwit_fanotify_forget_files(accessGroup.descriptor) } }

    /// Starts or stops reporting writes to a file through this machine's other mounts; returns false on failure.
    @discardableResult
    func setWatched(_ file: OpenFile, _ isWatched: Bool) -> Bool {
        (try? user.withCredentials { godwit_fanotify_watch_file(foreignGroup.descriptor, file.descriptor, isWatched) })
            == 0
    }

    /// Handles one batch of a group's events, and lets each open continue afterwards.
    ///
    /// `handle` receives a nil file if events were lost. Returns whether any event was read.
    @discardableResult
    func read(from group: Int32, _ handle: (Event, OpenFile?) -> Void) -> Bool {
        if let queue, group == queue.wakeUps.descriptor {
            let items = queue.take()
            for item in items {
                queuedEvent = item
                handle(item.isOpen ? .opening(flags: item.flags) : .closed, item.file)
                queue.allow(item)
            }
            queuedEvent = nil
            return !items.isEmpty
        }
        // The kernel opens each file with the reader's credentials, and NFS may deny root access.
        let count = (try? user.withCredentials { unsafe godwit_fanotify_read(group, &buffer) }) ?? 0
        guard count > 0 else { return false }
        for raw in buffer[..<Int(count)] {
            handle(event(raw, of: group), raw.descriptor < 0 ? nil : OpenFile(owning: raw.descriptor))
            if raw.is_waiting { godwit_fanotify_allow(group, raw.descriptor) }
        }
        return true
    }

    private func event(_ raw: godwit_file_event, of group: Int32) -> Event {
        if group == foreignGroup.descriptor { return raw.is_write ? .foreignWrite : .foreignClose }
        guard raw.is_waiting else { return .closed }
        let flags = godwit_pending_open_flags(raw.thread)
        if group == accessGroup.descriptor { return .accessing(truncates: flags == O_WRONLY | O_TRUNC) }
        return .opening(flags: flags < 0 ? nil : flags)
    }

    /// Creates a fanotify group, raising the kernel's limit if necessary; the default of 128 serves only 32 containers.
    static func makeGroup(_ create: () -> Int32) throws -> OpenFile {
        var group = create()
        if group < 0, errno == EMFILE, Int(try FileSystem.readLine(groupLimit.path)) ?? .max < groupLimit.wanted {
            try FileSystem.writeValue("\(groupLimit.wanted)", to: groupLimit.path)
            group = create()
        }
        return OpenFile(owning: try checked("start fanotify", group))
    }
}
