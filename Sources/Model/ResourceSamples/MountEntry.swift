/// One line of /proc/PID/mountinfo (proc_pid_mountinfo(5)).
package struct MountEntry: Sendable, Equatable {
    package var id: UInt64
    /// The `id` of the parent mount.
    ///
    /// The parent of the topmost mount is not in the list.
    package var parent: UInt64
    /// `MAJOR:MINOR`; the same for all mounts of one file system.
    package var device: String
    /// The folder of the mounted file system that shows at `mountPoint`.
    package var root: String
    /// The mount point relative to the process's root, with escapes decoded.
    package var mountPoint: String
    /// Options of this mount.
    package var options: [String]
    /// `cgroup`, `cgroup2`, `overlay`, `tmpfs`, ...
    package var fileSystem: String
    /// The mount source, whose meaning depends on the file system: a device, or any word, often `none`.
    package var source: String
    /// Options of the file system itself; for cgroup v1 the controllers are among them.
    package var superOptions: [String]

    /// Reads a whole mountinfo.
    package static func parse(_ text: Span<UInt8>) throws(SampleError) -> [MountEntry] {
        var cursor = LineCursor()
        var entries: [MountEntry] = []
        while let line = cursor.next(in: text), !line.isEmpty {
            guard let entry = MountEntry(text, line) else {
                throw text.failure(
                    "mountinfo",
                    cursor,
                    line,
                    "id, parent, device, root, mount point, options, \"-\", type, source, options"
                )
            }
            entries.append(entry)
        }
        return entries
    }

    private init?(_ text: Span<UInt8>, _ line: Range<Int>) {
        var words = WordCursor(line)
        guard let id = words.unsigned(in: text), let parent = words.unsigned(in: text),
            let device = words.string(in: text),
            let root = words.string(in: text), let point = words.string(in: text), let options = words.string(in: text)
        else { return nil }
        // Zero or more optional fields, then a single hyphen.
        while true {
            guard let word = words.next(in: text) else { return nil }
            if text.equals(word, "-") { break }
        }
        guard let type = words.string(in: text), let source = words.string(in: text) else { return nil }
        self.id = id
        self.parent = parent
        self.device = device
        self.root = Self.unescape(root)
        mountPoint = Self.unescape(point)
        self.options = Self.list(options)
        fileSystem = type
        self.source = Self.unescape(source)
        superOptions = Self.list(words.string(in: text) ?? "")
    }

    /// Splits a comma-separated list as bytes, because splitting by `Character` would dominate the parsing time.
    private static func list(_ text: String) -> [String] {
        Array(text.utf8).split(separator: UInt8(ascii: ",")).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Decodes the octal escapes that the kernel writes for space, tab, newline and backslash.
    private static func unescape(_ text: String) -> String {
        guard text.utf8.contains(UInt8(ascii: "\\")) else { return text }
        let bytes = Array(text.utf8)
        var result: [UInt8] = []
        var index = 0
        while index < bytes.count {
            if bytes[index] == UInt8(ascii: "\\"), index + 3 < bytes.count,
                let value = UInt8(String(decoding: bytes[index + 1...index + 3], as: UTF8.self), radix: 8)
            {
                result.append(value)
                index += 4
            } else {
                result.append(bytes[index])
                index += 1
            }
        }
        return String(decoding: result, as: UTF8.self)
    }
}

/// One line of /proc/PID/cgroup: where a process is in one hierarchy (cgroups(7)).
package struct CgroupMembership: Sendable, Equatable {
    /// 0 is the unified hierarchy.
    package var hierarchy: UInt64
    /// Empty for the unified hierarchy; `name=systemd` for a named one without controllers.
    package var controllers: [String]
    /// The cgroup's path, which begins with `/` and is relative to the root of this process's cgroup namespace.
    package var path: String

    /// Whether this is cgroup v2.
    package var isUnified: Bool { hierarchy == 0 && controllers.isEmpty }

    /// Reads a whole /proc/PID/cgroup.
    package static func parse(_ text: Span<UInt8>) throws(SampleError) -> [CgroupMembership] {
        var cursor = LineCursor()
        var entries: [CgroupMembership] = []
        while let line = cursor.next(in: text), !line.isEmpty {
            guard let first = line.first(where: { text[$0] == UInt8(ascii: ":") }),
                let second = (first + 1..<line.upperBound).first(where: { text[$0] == UInt8(ascii: ":") }),
                let hierarchy = text.unsigned(line.lowerBound..<first), second + 1 < line.upperBound,
                text[second + 1] == UInt8(ascii: "/")
            else { throw text.failure("/proc/PID/cgroup", cursor, line, "hierarchy:controllers:/path") }
            entries.append(
                CgroupMembership(
                    hierarchy: hierarchy,
                    controllers: text.string(first + 1..<second).split(separator: ",").map(String.init),
                    path: text.string(second + 1..<line.upperBound)
                )
            )
        }
        return entries
    }
}
