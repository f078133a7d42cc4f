import Glibc
import LinuxSystem

/// A TCP socket that listens on a port of the loopback.
struct LoopbackListener: Sendable {
    let descriptor: Int32
    let port: Int

    /// Takes the port that is named, or with 0 any that is free.
    init(port wanted: Int = 0) throws {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(clamping: wanted).bigEndian
        address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isBound = unsafe withUnsafeMutablePointer(to: &address) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { raw in
                unsafe bind(descriptor, raw, length) == 0 && listen(descriptor, 8) == 0
                    && getsockname(descriptor, raw, &length) == 0
            }
        }
        guard isBound else {
            let reason = errno
            Glibc.close(descriptor)
            throw BenchmarkFailure("port \(wanted) is not free on the loopback (errno \(reason))")
        }
        self.descriptor = descriptor
        port = Int(UInt16(bigEndian: address.sin_port))
    }

    /// Waits for a caller's first byte and hangs up; returns when the byte came, in nanoseconds of the monotonic clock.
    func firstByte() throws -> Int64 {
        var query = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        guard unsafe poll(&query, 1, 5000) == 1 else { throw BenchmarkFailure("nobody called within 5 s") }
        let call = accept(descriptor, nil, nil)
        defer { Glibc.close(call) }
        var byte: UInt8 = 0
        guard unsafe read(call, &byte, 1) == 1 else { throw BenchmarkFailure("the caller said nothing") }
        return MonotonicClock.nanoseconds()
    }

    func close() { Glibc.close(descriptor) }
}
