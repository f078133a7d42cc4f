internal import Glibc

/// A small kernel file that stays open, so that each reading is one pread(2).
///
/// Concurrent reads are safe, because none changes the file position.
package final class KernelFile: Sendable {
    private let descriptor: OwnedDescriptor
    /// The path at which the file was opened.
    package let path: String

    /// Opens the file for reading.
    package init(_ path: String) throws(SystemError) {
        descriptor = try OwnedDescriptor(opening: path, O_RDONLY)
        self.path = path
    }

    /// Opens the file; nil if this kernel lacks it or has disabled it.
    package static func ifPresent(_ path: String?) throws(SystemError) -> KernelFile? {
        guard let path else { return nil }
        do throws(SystemError) { return try KernelFile(path) } catch  where error.isAbsent || error.code == EOPNOTSUPP {
            return nil
        }
    }

    /// Reads the file from its start into `buffer`.
    ///
    /// - Parameter buffer: must be large enough for the whole file; longer content is truncated.
    /// - Returns: the number of bytes read.
    /// - Throws: ``SystemError`` with ENODEV if the file's cgroup has been removed.
    package func read(into buffer: inout [UInt8]) throws(SystemError) -> Int {
        let rawDescriptor = descriptor.rawValue
        return try retrying("read", path) {
            unsafe buffer.withUnsafeMutableBytes { unsafe pread(rawDescriptor, $0.baseAddress, $0.count, 0) }
        }
    }

    /// Reads from the beginning, or returns nil if the file is disabled (EOPNOTSUPP; `cgroup.pressure`).
    package func readIfEnabled(into buffer: inout [UInt8]) throws(SystemError) -> Int? {
        do throws(SystemError) { return try read(into: &buffer) } catch  where error.code == EOPNOTSUPP { return nil }
    }
}
