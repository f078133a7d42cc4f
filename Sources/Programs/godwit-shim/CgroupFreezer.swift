internal import CLinux
internal import CPOSIX

/// A cgroup's file `cgroup.freeze` (v2) or `freezer.state` (v1).
struct CgroupFreezer {
    let file: String

    /// Whether a freeze has been requested, complete or not.
    var isSet: Bool {
        let first = readFile(file, limit: 16)?.first
        return first == UInt8(ascii: "1") || first == UInt8(ascii: "F")
    }

    /// Requests a freeze or a thaw; false if the file cannot be written.
    func set(_ isFrozen: Bool) -> Bool {
        let descriptor = unsafe godwit_open(file, O_WRONLY | O_CLOEXEC, 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        let isUnified = file.utf8.reversed().starts(with: "cgroup.freeze".utf8.reversed())
        let word = isUnified ? (isFrozen ? "1" : "0") : (isFrozen ? "FROZEN" : "THAWED")
        return writeAll(Array(word.utf8), to: descriptor)
    }
}
