internal import Glibc
import LinuxSystem

/// A socket whose addresses, options and control messages are bytes, laid out as on 64-bit Linux.
final class Socket: Sendable {
    let descriptor: OwnedDescriptor

    init(_ family: Int32, _ type: __socket_type, protocol kind: Int32 = 0) throws(SystemError) {
        let number = socket(family, Int32(type.rawValue | SOCK_CLOEXEC.rawValue), kind)
        guard number >= 0 else { throw .last("open", family == AF_INET6 ? "an IPv6 socket" : "a socket") }
        descriptor = OwnedDescriptor(owning: number)
    }

    func set(_ level: Int32, _ option: Int32, _ value: [UInt8]) {
        unsafe setsockopt(descriptor.rawValue, level, option, value, socklen_t(value.count))
    }

    func connect(to address: [UInt8]) -> Bool {
        unsafe address.withUnsafeBytes {
            unsafe Glibc.connect(
                descriptor.rawValue,
                $0.assumingMemoryBound(to: sockaddr.self).baseAddress,
                .init($0.count)
            ) == 0
        }
    }

    /// Binds the socket and returns the bound address; nil on failure.
    func bind(to address: [UInt8]) -> [UInt8]? {
        var address = address
        var length = socklen_t(address.count)
        let isBound = unsafe address.withUnsafeMutableBytes { bytes in
            let pointer = unsafe bytes.assumingMemoryBound(to: sockaddr.self).baseAddress
            return unsafe Glibc.bind(descriptor.rawValue, pointer, length) == 0
                && getsockname(descriptor.rawValue, pointer, &length) == 0
        }
        return isBound ? address : nil
    }

    @discardableResult
    func send(_ bytes: [UInt8], to address: [UInt8], control: [UInt8] = [], flags: Int = MSG_DONTWAIT) -> Bool {
        var buffer = control + address + bytes
        let count = unsafe withHeader(&buffer, control.count, address.count) {
            unsafe sendmsg(descriptor.rawValue, &$0, Int32(flags | MSG_NOSIGNAL))
        }
        return count == bytes.count
    }

    /// Receives a datagram without blocking, truncated to 4 KiB.
    func receive() -> (bytes: [UInt8], address: [UInt8], control: [UInt8])? {
        // 32 bytes each for the control message and the address, followed by the payload.
        var buffer = [UInt8](repeating: 0, count: 64 + 4096)
        let count = unsafe withHeader(&buffer, 32, 32) { unsafe recvmsg(descriptor.rawValue, &$0, Int32(MSG_DONTWAIT)) }
        return count < 0 ? nil : (Array(buffer[64..<64 + count]), Array(buffer[32..<64]), Array(buffer[..<32]))
    }

    /// Calls `call` with a `msghdr` over `buffer`, which holds the control messages, the address and the payload.
    private func withHeader(
        _ buffer: inout [UInt8],
        _ control: Int,
        _ address: Int,
        _ call: (inout msghdr) -> Int
    ) -> Int {
        unsafe buffer.withUnsafeMutableBytes { buffer in
            guard let base = buffer.baseAddress else { return -1 }
            var payload = unsafe iovec(iov_base: base + control + address, iov_len: buffer.count - control - address)
            return unsafe withUnsafeMutablePointer(to: &payload) { payload in
                var header = unsafe msghdr(
                    msg_name: base + control,
                    msg_namelen: socklen_t(address),
                    msg_iov: payload,
                    msg_iovlen: 1,
                    msg_control: base,
                    msg_controllen: control,
                    msg_flags: 0
                )
                return unsafe call(&header)
            }
        }
    }
}
