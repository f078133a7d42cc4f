internal import CLinux
package import ClusterModel
internal import Glibc

/// A folder that is read through its descriptor, so that replacing its path with a link cannot redirect the reads.
package final class OpenFolder {
    /// An entry of the folder.
    package struct Entry {
        /// The name; nil if it is not valid UTF-8.
        package let name: String?
        /// The name for messages, with invalid UTF-8 replaced.
        package let displayName: String
        /// The metadata, without following a link.
        package let status: FileSystem.Status
        /// The entry's ctime, which a rename updates too and a user cannot set.
        package let changeTime: Timestamp
    }

    private let descriptor: OwnedDescriptor

    /// Opens a folder with this thread's credentials.
    package init(_ folder: PathDescriptor) throws(SystemError) {
        descriptor = try OwnedDescriptor(opening: folder.path, O_RDONLY | O_DIRECTORY)
    }

    /// Opens a folder inside another.
    package init(_ name: String, in parent: OpenFolder) throws(SystemError) {
        descriptor = try OwnedDescriptor(opening: "\(parent.path)/\(name)", O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
    }

    var path: String { "/proc/self/fd/\(descriptor.rawValue)" }

    /// Whether the folder is on a network file system, where other machines write without causing local events.
    package var isOnNetwork: Bool {
        var raw = godwit_file_system()
        guard unsafe godwit_statfs(path, &raw) == 0 else { return true }
        return FileSystem.networkTypes[UInt32(truncatingIfNeeded: raw.type)] != nil
    }

    /// The device number of the folder's file system.
    package var device: UInt64? { FileSystem.status(path, followingLinks: true)?.device }

    /// Lists all entries, unordered.
    ///
    /// Errors never contain file names.
    package func entries(limit: Int) throws(SystemError) -> [Entry] {
        guard let stream = unsafe opendir(path) else { throw SystemError.last("list a folder", "") }
        defer { unsafe closedir(stream) }
        var entries: [Entry] = []
        while true {
            errno = 0
            guard let found = unsafe readdir(stream) else {
                guard errno == 0 else { throw SystemError.last("list a folder", "") }
                return entries
            }
            guard entries.count < limit else { throw SystemError("list a folder", "", code: E2BIG) }
            var raw = stat()
            let (name, shown, failure) = unsafe withUnsafePointer(to: &found.pointee.d_name) {
                unsafe $0.withMemoryRebound(to: CChar.self, capacity: 256) { name in
                    let isKnown = unsafe fstatat(descriptor.rawValue, name, &raw, AT_SYMLINK_NOFOLLOW) == 0
                    let failure = isKnown ? 0 : errno
                    let valid = unsafe String(validatingCString: name)
                    return (valid, unsafe valid ?? String(cString: name), failure)
                }
            }
            if failure == ENOENT || failure == ESTALE || name == "." || name == ".." { continue }
            guard failure == 0 else { throw SystemError("list a folder", "", code: failure) }
            let changed = Timestamp(fileSeconds: raw.st_ctim.tv_sec, nanoseconds: raw.st_ctim.tv_nsec)
            entries.append(Entry(name: name, displayName: shown, status: .converting(raw), changeTime: changed))
        }
    }

    /// When an entry was created; nil where the file system does not say.
    package func creationTime(of name: String) -> Timestamp? {
        var time = timespec()
        guard unsafe godwit_birth_time(descriptor.rawValue, name, &time) == 0 else { return nil }
        return Timestamp(fileSeconds: time.tv_sec, nanoseconds: time.tv_nsec)
    }

    /// The present metadata of an entry, without following a link; nil if it is gone.
    package func status(of name: String) -> FileSystem.Status? { FileSystem.status("\(path)/\(name)") }

    /// Whether a program has a file open for writing; false where the file system cannot tell.
    ///
    /// Opening the file also makes NFS refresh the file's cached size and times.
    package func isBeingWritten(_ name: String) -> Bool {
        do {
            let file = try OwnedDescriptor(opening: "\(path)/\(name)", O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY)
            // The test takes a file lease, which NFS refuses without a delegation even if there is no writer.
            return !isOnNetwork && godwit_has_writer(file.rawValue) == 1
        } catch {
            return error.code == EWOULDBLOCK
        }
    }
}

/// Reports files that were written in, or moved into, the watched folders (inotify(7)).
package final class FolderWatch: Sendable {
    /// A change in a watched folder.
    package struct Event: Sendable {
        /// The kind of change.
        package enum Kind: Sendable {
            /// A writer closed a file, or a file was moved in.
            case file
            /// A folder appeared, or events were lost.
            case other
            /// The watched folder is gone.
            case unwatched
        }

        /// The watch descriptor that ``add(_:)`` returned.
        package let folder: Int32
        /// The entry of that folder which has changed.
        package let name: String
        package let kind: Kind
    }

    private let events: OwnedDescriptor
    private let stopEvent: OwnedDescriptor

    /// Creates an inotify instance without watches.
    package init() throws(SystemError) {
        events = OwnedDescriptor(
            owning: try retrying("watch folders", "") { inotify_init1(Int32(IN_CLOEXEC | IN_NONBLOCK)) }
        )
        stopEvent = try OwnedDescriptor.event()
    }

    /// Watches a folder and returns the watch descriptor; nil at the kernel's limit.
    package func add(_ folder: OpenFolder) -> Int32? {
        let mask = UInt32(IN_CLOSE_WRITE | IN_MOVED_TO | IN_CREATE)
        let number = unsafe inotify_add_watch(events.rawValue, folder.path, mask)
        return number < 0 ? nil : number
    }

    /// Makes ``next()`` return nil.
    package func stop() { bestEffort("stop a folder watch") { try stopEvent.write([1, 0, 0, 0, 0, 0, 0, 0]) } }

    /// Blocks until there are events; returns nil after ``stop()``.
    package func next() -> [Event]? {
        var pollDescriptors = [events.rawValue, stopEvent.rawValue].map {
            pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
        }
        guard unsafe poll(&pollDescriptors, 2, -1) >= 0 || errno == EINTR, pollDescriptors[1].revents == 0 else {
            return nil
        }
        var rest = ((try? events.read(upTo: 64 << 10)) ?? [])[...]
        var found: [Event] = []
        // Each event is an `inotify_event`, followed by the padded name.
        let headerBytes = 16
        while rest.count >= headerBytes {
            let header = unsafe rest.withUnsafeBytes { unsafe $0.loadUnaligned(as: inotify_event.self) }
            let name = rest.dropFirst(headerBytes).prefix(Int(header.len)).prefix { $0 != 0 }
            rest = rest.dropFirst(headerBytes + Int(header.len))
            func has(_ flags: Int32) -> Bool { header.mask & UInt32(flags) != 0 }
            let kind: Event.Kind = has(IN_IGNORED) ? .unwatched : has(IN_ISDIR | IN_Q_OVERFLOW) ? .other : .file
            // Ignore the creation of a file, because its writer has not finished yet.
            if kind == .file, has(IN_CREATE) { continue }
            found.append(Event(folder: header.wd, name: String(decoding: name, as: UTF8.self), kind: kind))
        }
        return found
    }
}
