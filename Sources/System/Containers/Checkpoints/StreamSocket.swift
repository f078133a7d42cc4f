internal import JobModel
internal import Glibc
internal import LinuxSystem

/// Blocking reads and writes with an idle timeout, for use on a dedicated thread.
enum StreamSocket {
    /// The flags that keep send(2) from raising SIGPIPE and from blocking.
    private static let sendFlags =
        Int32(truncatingIfNeeded: Int(MSG_NOSIGNAL)) | Int32(truncatingIfNeeded: Int(MSG_DONTWAIT))

    /// Reads exactly `count` bytes; returns nil if the peer has closed, and throws on a timeout.
    static func read(_ count: Int, from descriptor: Int32, within limit: Duration) throws -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: count)
        var offset = 0
        while offset < count {
            guard try wait(for: descriptor, POLLIN, within: limit) else { return nil }
            let bytesRead = unsafe bytes.withUnsafeMutableBytes { buffer in
                unsafe Glibc.read(descriptor, buffer.baseAddress.map { unsafe $0 + offset }, count - offset)
            }
            if bytesRead < 0, errno == EINTR || errno == EAGAIN { continue }
            if bytesRead <= 0 { return nil }
            offset += bytesRead
        }
        return bytes
    }

    /// Writes all bytes; returns false if the peer has closed, and throws on a timeout.
    static func write(_ bytes: [UInt8], to socket: Int32, within limit: Duration) throws -> Bool {
        var offset = 0
        while offset < bytes.count {
            let count = unsafe bytes.withUnsafeBytes { buffer in
                unsafe send(socket, buffer.baseAddress.map { unsafe $0 + offset }, buffer.count - offset, sendFlags)
            }
            if count >= 0 {
                offset += count
            } else if errno == EAGAIN {
                guard try wait(for: socket, POLLOUT, within: limit) else { return false }
            } else if errno != EINTR {
                return false
            }
        }
        return true
    }

    private static func wait(for descriptor: Int32, _ events: Int32, within limit: Duration) throws -> Bool {
        let deadline = MonotonicClock.nanoseconds() + limit.nanoseconds
        while true {
            let millisecondsLeft = (deadline - MonotonicClock.nanoseconds()) / 1_000_000
            guard millisecondsLeft > 0 else {
                throw ContainerError(
                    .timedOut,
                    "No more of the container's memory arrived within \(limit.text).",
                    remedy: "The job is restored again; look at the load of this node."
                )
            }
            var query = pollfd(fd: descriptor, events: Int16(events), revents: 0)
            let ready = unsafe poll(&query, 1, Int32(clamping: millisecondsLeft))
            if ready > 0 { return true }
            if ready < 0, errno != EINTR { return false }
        }
    }
}
