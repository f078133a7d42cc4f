internal import Glibc

/// Asks the kernel for the peer of each connected Unix socket (sock_diag(7)).
enum UnixSocketPeers {
    // Constants of linux/netlink.h, linux/sock_diag.h and linux/unix_diag.h.
    private static let diagnosticsProtocol: Int32 = 4  // NETLINK_SOCK_DIAG
    private static let queryByFamily: UInt16 = 20  // SOCK_DIAG_BY_FAMILY
    private static let dumpRequestFlags: UInt16 = 0x301  // NLM_F_REQUEST | NLM_F_DUMP
    private static let showPeer: UInt32 = 4  // UDIAG_SHOW_PEER
    private static let errorMessage: UInt32 = 2  // NLMSG_ERROR
    private static let doneMessage: UInt32 = 3  // NLMSG_DONE
    private static let peerAttribute: UInt32 = 2  // UNIX_DIAG_PEER
    private static let headerBytes = 16  // struct nlmsghdr
    private static let requestBytes = 24  // struct unix_diag_req
    private static let replyBytes = 16  // struct unix_diag_msg

    /// Maps the inode of each Unix socket in this network namespace to its peer's; nil if the query fails.
    static func all() -> [UInt32: UInt32]? {
        let netlink = socket(
            AF_NETLINK,
            Int32(SOCK_RAW.rawValue) | Int32(SOCK_CLOEXEC.rawValue),
            diagnosticsProtocol
        )
        guard netlink >= 0 else { return nil }
        defer { close(netlink) }
        // struct nlmsghdr, then struct unix_diag_req, in the machine's byte order.
        var request: [UInt8] = []
        func append(_ value: some FixedWidthInteger) {
            var rest = UInt64(truncatingIfNeeded: value)
            for _ in 0..<(value.bitWidth / 8) {
                request.append(UInt8(truncatingIfNeeded: rest))
                rest >>= 8
            }
        }
        append(UInt32(headerBytes + requestBytes))
        append(queryByFamily)
        append(dumpRequestFlags)
        append(UInt64(1))  // sequence number 1, port 0
        append(UInt16(AF_UNIX))  // family, protocol 0
        append(UInt16(0))  // padding
        append(UInt32.max)  // all states
        append(UInt32(0))  // any inode
        append(showPeer)
        append(UInt64.max)  // no cookie
        guard unsafe send(netlink, request, request.count, 0) == request.count else { return nil }

        var peers: [UInt32: UInt32] = [:]
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = unsafe recv(netlink, &buffer, buffer.count, 0)
            guard count > 0 else { return nil }
            switch collect(buffer[..<count], into: &peers) {
            case true?: return peers
            case false?: return nil
            case nil: continue
            }
        }
    }

    /// Reads the messages of one datagram: true at the end of the answer, false on an error, nil when more is to come.
    private static func collect(_ bytes: ArraySlice<UInt8>, into peers: inout [UInt32: UInt32]) -> Bool? {
        func number(_ at: Int, _ width: Int) -> UInt32 {
            (0..<width).reduce(0) { $0 | UInt32(bytes[at + $1]) << UInt32(8 * $1) }
        }
        var at = bytes.startIndex
        while at + headerBytes <= bytes.endIndex {
            let length = Int(number(at, 4))
            let type = number(at + 4, 2)
            guard length >= headerBytes, at + length <= bytes.endIndex else { return false }
            if type == doneMessage { return true }
            if type == errorMessage { return false }
            if length >= headerBytes + replyBytes {
                let inode = number(at + headerBytes + 4, 4)
                var attribute = at + headerBytes + replyBytes
                while attribute + 4 <= at + length {
                    let size = Int(number(attribute, 2))
                    if size < 4 { break }
                    if number(attribute + 2, 2) == peerAttribute, size >= 8 { peers[inode] = number(attribute + 4, 4) }
                    attribute += (size + 3) & ~3
                }
            }
            at += (length + 3) & ~3
        }
        return nil
    }
}
