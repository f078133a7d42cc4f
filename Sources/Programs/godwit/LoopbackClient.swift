import Glibc
import LinuxSystem
import NIO

/// The client of a TCP connection on the loopback interface, which any user of the machine can open.
struct LoopbackClient {
    /// The forms in which each end's address can appear in `/proc/net/tcp` and `tcp6`.
    let client: [String]
    let server: [String]
}

extension LoopbackClient {
    init(from client: SocketAddress?, to server: SocketAddress?) {
        self.client = Self.procAddresses(of: client)
        self.server = Self.procAddresses(of: server)
    }

    /// Whether the client's socket belongs to this process's user or to root.
    var isSameUserOrRoot: Bool {
        // Read each socket table up to twice, because reading is not atomic and can miss a row.
        for file in ["tcp", "tcp6", "tcp", "tcp6"] {
            guard let table = try? FileSystem.readText("/proc/net/\(file)", limit: 64 << 20), let user = user(in: table)
            else { continue }
            return user == geteuid() || user == 0
        }
        return false
    }

    /// Finds the user ID of the client's socket in a `/proc/net/tcp` or `tcp6` table; nil if it is absent or closed.
    func user(in table: String) -> UInt32? {
        for row in table.split(separator: "\n") {
            // Columns 1 and 2 are the local and remote address, 7 is the user ID, and 9 the inode.
            let columns = row.split(separator: " ").map(String.init)
            guard columns.count > 9, client.contains(columns[1]), server.contains(columns[2]) else { continue }
            // A closed socket has no inode, and is listed as root's.
            if columns[9] != "0" { return UInt32(columns[7]) }
        }
        return nil
    }

    /// Formats an address as `/proc/net/tcp` and `tcp6` do on a little-endian machine, including the IPv4-mapped form.
    private static func procAddresses(of address: SocketAddress?) -> [String] {
        func hex(_ number: UInt32, digits: Int) -> String {
            String(("0000000" + String(number, radix: 16, uppercase: true)).suffix(digits))
        }
        let port = hex(UInt32(address?.port ?? 0), digits: 4)
        let bytes = address?.ipAddress?.split(separator: ".").compactMap { UInt32($0) } ?? []
        guard bytes.count == 4 else {
            return address?.ipAddress == "::1" ? ["00000000000000000000000001000000:\(port)"] : []
        }
        let text = bytes.reversed().map { hex($0, digits: 2) }.joined() + ":\(port)"
        return [text, "0000000000000000FFFF0000" + text]
    }
}

extension SocketAddress {
    var isLoopback: Bool { ipAddress.map { $0.hasPrefix("127.") || $0 == "::1" } ?? false }
}
