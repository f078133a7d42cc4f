internal import CLinux
internal import Glibc

/// A uniquely owned file descriptor, which is closed when the value is destroyed.
///
/// Every descriptor is opened close-on-exec, so that no container or helper program inherits one by accident.
package struct OwnedDescriptor: ~Copyable, Sendable {
    /// The descriptor number, for system calls.
    ///
    /// The caller must not close it.
    package let rawValue: Int32

    /// Takes over an open descriptor.
    package init(owning rawValue: Int32) { self.rawValue = rawValue }

    deinit { _ = Glibc.close(rawValue) }

    /// Opens a file; `flags` are those of open(2), to which O_CLOEXEC is added.
    package init(opening path: String, _ flags: Int32, mode: UInt32 = 0o644) throws(SystemError) {
        rawValue = try retrying(flags & O_CREAT == 0 ? "open" : "create", path) {
            unsafe godwit_open(path, flags | O_CLOEXEC, mode)
        }
    }

    /// Gives the descriptor away: the caller must close it.
    package consuming func release() -> Int32 {
        let rawDescriptor = rawValue
        discard self
        return rawDescriptor
    }

    /// A second descriptor for the same open file.
    package borrowing func duplicate() throws(SystemError) -> OwnedDescriptor {
        let rawDescriptor = rawValue
        return OwnedDescriptor(owning: try retrying("duplicate descriptor", "") { godwit_duplicate(rawDescriptor, 3) })
    }

    /// An eventfd(2): readable once eight bytes have been written into it.
    package static func event() throws(SystemError) -> OwnedDescriptor {
        OwnedDescriptor(owning: try retrying("make an event", "") { godwit_eventfd() })
    }

    /// A pipe, both ends close-on-exec and blocking.
    package static func pipe() throws(SystemError) -> PipeEnds {
        var reading: Int32 = -1
        var writing: Int32 = -1
        _ = try retrying("make a pipe", "") { unsafe godwit_pipe(&reading, &writing) }
        return PipeEnds(reading: OwnedDescriptor(owning: reading), writing: OwnedDescriptor(owning: writing))
    }

    /// A connected pair of stream sockets, close-on-exec and blocking.
    package static func streamPair() throws(SystemError) -> PipeEnds {
        var first: Int32 = -1
        var second: Int32 = -1
        _ = try retrying("make a pair of sockets", "") { unsafe godwit_socket_pair(&first, &second) }
        return PipeEnds(reading: OwnedDescriptor(owning: first), writing: OwnedDescriptor(owning: second))
    }

    /// Switches between blocking and non-blocking I/O.
    package borrowing func setBlocking(_ isBlocking: Bool) throws(SystemError) {
        let rawDescriptor = rawValue
        _ = try retrying("change descriptor flags", "") { godwit_set_blocking(rawDescriptor, isBlocking ? 1 : 0) }
    }

    /// Reads up to `capacity` bytes at the current position; an empty array is the end of the file.
    package borrowing func read(upTo capacity: Int) throws(SystemError) -> [UInt8] {
        let rawDescriptor = rawValue
        // Zeroing a large buffer would take longer than reading a small file into it.
        return try unsafe [UInt8](unsafeUninitializedCapacity: capacity) { buffer, count throws(SystemError) in
            count = try retrying("read", "") { unsafe Glibc.read(rawDescriptor, buffer.baseAddress, capacity) }
        }
    }

    /// Writes all bytes at the current position, in as many calls as it takes.
    package borrowing func write(_ bytes: [UInt8], path: String = "") throws(SystemError) {
        let rawDescriptor = rawValue
        var writtenBytes = 0
        while writtenBytes < bytes.count {
            writtenBytes += try retrying("write", path) {
                unsafe bytes.withUnsafeBytes {
                    unsafe Glibc.write(
                        rawDescriptor,
                        $0.baseAddress.map { unsafe $0 + writtenBytes },
                        $0.count - writtenBytes
                    )
                }
            }
        }
    }

    /// Waits until what was written is on stable storage.
    package borrowing func synchronize(path: String = "") throws(SystemError) {
        let rawDescriptor = rawValue
        _ = try retrying("fsync", path) { fsync(rawDescriptor) }
    }
}

/// The two ends of a pipe or a socket pair; in a socket pair, both ends can read and write.
package struct PipeEnds: ~Copyable, Sendable {
    package let reading: OwnedDescriptor
    package let writing: OwnedDescriptor

    /// Passes ownership of both ends to `body`.
    package consuming func take<Result: ~Copyable, Failure: Error>(
        _ body: (consuming OwnedDescriptor, consuming OwnedDescriptor) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try body(reading, writing)
    }
}
