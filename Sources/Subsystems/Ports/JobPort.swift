import Glibc
import LinuxSystem
import NIO
import Transport

/// Connects to a TCP port, but only if all of its listening sockets belong to the job.
enum JobPort {
    /// `TCP_LISTEN`, as /proc/net/tcp prints it.
    private static let listenState = "0A"

    /// A listening socket.
    struct Listener: Sendable {
        /// The address to connect to; the loopback for a wildcard listener.
        let address: SocketAddress
        /// The socket's link target in `/proc/PID/fd`.
        let name: String
    }

    /// Returns a connected socket, which the caller must close; throws `RPCFailure` or `SystemError`.
    static func connect(to port: UInt16, of processes: [Int32]) async throws -> Int32 {
        // A free port and another program's port get the same error, so users cannot scan the node.
        let refusal = RPCFailure(
            .conflict,
            "the job does not listen on port \(port), or shares it with another process; wait, or give it another port"
        )
        guard let first = processes.first else { throw refusal }
        let socket = try await NetworkNamespace.run(at: "/proc/\(first)/ns/net") { () throws(SystemError) -> Int32? in
            let before = try listeners(on: port)
            let jobFiles = Set(processes.flatMap(openFiles))
            guard let listener = before.first, before.allSatisfy({ jobFiles.contains($0.name) }) else { return nil }
            let socket = try dial(listener.address)
            // Another process may have taken the port meanwhile.
            guard try listeners(on: port).allSatisfy({ jobFiles.contains($0.name) }) else { return nil }
            return socket.release()
        }
        guard let socket else { throw refusal }
        return socket
    }

    /// Reads a table of `/proc/net/tcp` or `tcp6` (proc_net_tcp.txt), in which listeners come first.
    static func listeners(on port: UInt16, in table: String) -> [Listener] {
        let rows = table.split(separator: "\n").dropFirst().lazy.map { $0.split(separator: " ") }
        return rows.prefix { $0.count > 9 && $0[3] == listenState }.compactMap { row in
            let localAddress = row[1].split(separator: ":")
            guard localAddress.count == 2, UInt16(localAddress[1], radix: 16) == port else { return nil }
            var bytes = ByteBuffer()
            for start in stride(from: 0, to: localAddress[0].count, by: 8) {
                bytes.writeInteger(
                    UInt32(localAddress[0].dropFirst(start).prefix(8), radix: 16) ?? 0,
                    endianness: .host
                )
            }
            let address =
                localAddress[0].allSatisfy { $0 == "0" }
                ? try? SocketAddress(ipAddress: bytes.readableBytes == 4 ? "127.0.0.1" : "::1", port: Int(port))
                : try? SocketAddress(packedIPAddress: bytes, port: Int(port))
            return address.map { Listener(address: $0, name: "socket:[\(row[9])]") }
        }
    }

    private static func listeners(on port: UInt16) throws(SystemError) -> [Listener] {
        var found: [Listener] = []
        for file in ["/proc/thread-self/net/tcp", "/proc/thread-self/net/tcp6"] where FileSystem.exists(file) {
            found += listeners(on: port, in: try FileSystem.readText(file, limit: 64 << 20))
        }
        return found
    }

    private static func openFiles(of process: Int32) -> [String] {
        let folder = "/proc/\(process)/fd"
        return ((try? FileSystem.list(folder)) ?? []).compactMap { FileSystem.linkTarget("\(folder)/\($0)") }
    }

    private static func dial(_ address: SocketAddress) throws(SystemError) -> OwnedDescriptor {
        let number = socket(address.protocol.rawValue, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard number >= 0 else { throw .last("connect to", "the job") }
        let socket = OwnedDescriptor(owning: number)
        var source = address
        var limit = timeval(tv_sec: 5, tv_usec: 0)
        source.port = 0
        // With IP_FREEBIND a job can listen on another machine's address. Binding to the address first proves that it
        // is local.
        guard unsafe setsockopt(number, SOL_SOCKET, SO_SNDTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size)) == 0,
            unsafe source.withSockAddr({ unsafe bind(number, $0, socklen_t($1)) }) == 0,
            unsafe address.withSockAddr({ unsafe Glibc.connect(number, $0, socklen_t($1)) }) == 0
        else { throw SystemError("connect to", "the job", code: errno == EINPROGRESS ? ETIMEDOUT : errno) }
        return socket
    }
}
