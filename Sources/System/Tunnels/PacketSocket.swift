internal import Glibc
import LinuxSystem

/// A packet(7) socket; it looks interfaces up by name each time, so it keeps working when an interface is recreated.
final class PacketSocket: FramePort {
    /// The size of `struct sockaddr_ll`, and the offset of `sll_ifindex`.
    private static let address = (length: socklen_t(20), index: 4)
    private let socket: OwnedDescriptor

    init(_ type: UInt16) throws(SystemError) {
        let kind = SOCK_RAW.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue
        let number = Glibc.socket(AF_PACKET, Int32(kind), Int32(type.bigEndian))
        guard number >= 0 else { throw .last("open", "a packet socket") }
        socket = OwnedDescriptor(owning: number)
    }

    private static func address(of index: UInt32, type: ArraySlice<UInt8>) -> [sockaddr] {
        var address = [sockaddr(), sockaddr()]
        let fields = UInt16(AF_PACKET).nativeBytes + type + index.nativeBytes
        unsafe address.withUnsafeMutableBytes { unsafe $0.copyBytes(from: fields) }
        return address
    }

    func send(_ frame: [UInt8], through link: String) {
        // Bytes 12 and 13 of a frame are its EtherType.
        let address = Self.address(of: unsafe if_nametoindex(link), type: frame[12..<14])
        _ = unsafe sendto(socket.rawValue, frame, frame.count, 0, address, Self.address.length)
    }

    func receive(from link: String, within limit: Duration) -> [[UInt8]] {
        let index = unsafe if_nametoindex(link)
        // Binding keeps a flood on another interface from waking the caller. Protocol 0 keeps the socket's EtherType.
        if index != 0 { _ = unsafe bind(socket.rawValue, Self.address(of: index, type: [0, 0]), Self.address.length) }
        var pollDescriptor = pollfd(fd: socket.rawValue, events: Int16(POLLIN), revents: 0)
        guard unsafe poll(&pollDescriptor, 1, Int32(max(0, limit / .milliseconds(1)).rounded(.up))) > 0 else {
            return []
        }
        var frames = [[UInt8]]()
        var buffer = [UInt8](repeating: 0, count: 128)
        for _ in 0..<1024 {
            var address = [sockaddr(), sockaddr()]
            var length = Self.address.length
            let count = unsafe recvfrom(socket.rawValue, &buffer, 128, 0, &address, &length)
            guard count >= 0 else { break }
            let sourceIndex = unsafe address.withUnsafeBytes {
                unsafe $0.loadUnaligned(fromByteOffset: Self.address.index, as: UInt32.self)
            }
            if sourceIndex == index { frames.append(Array(buffer[..<count])) }
        }
        return frames
    }
}
