import Glibc
import JobModel
import LinuxSystem
import ResourceSamples

/// One TCP or HTTP health check; it blocks its thread for at most `timeout`.
struct PortProbe: Sendable {
    /// The most response bytes to read.
    ///
    /// The body is read although it is unused, because servers log an error if a client disconnects early.
    private static let responseByteLimit = 1 << 20

    var address: IPv4Address
    var port: Int
    /// The path of an HTTP check; nil for a TCP check.
    var path: String?
    var timeout: Duration
    var headers: [Label] = []
    /// Whether to read the kernel's socket tables to explain a refused connection, which takes milliseconds.
    var explainsRefusal = true

    /// The request for a path, in which the given headers replace the standard ones.
    func request(_ path: String) -> String {
        let customHeaders = headers.map { ($0.key, $0.value) }
        let standardHeaders = [
            ("Host", "\(address):\(port)"), ("User-Agent", "godwit-health"), ("Connection", "close"),
        ]
        let remainingHeaders = standardHeaders.filter { name, _ in
            !customHeaders.contains { $0.0.lowercased() == name.lowercased() }
        }
        return "GET \(path) HTTP/1.1\r\n" + (customHeaders + remainingHeaders).map { "\($0): \($1)\r\n" }.joined()
            + "\r\n"
    }

    /// Why the connection was refused, judging by the container's listening sockets.
    func refusal(among listeners: [(port: Int, isLoopback: Bool)]) -> String {
        let onPort = listeners.filter { $0.port == port }
        guard onPort.isEmpty else {
            if address.bytes[0] == 127 { return "nothing listens on \(address):\(port)" }
            let place = onPort.allSatisfy(\.isLoopback) ? "only on localhost" : "but not on \(address)"
            return "the program listens on port \(port) \(place); it must listen on 0.0.0.0"
        }
        let otherPorts = Set(listeners.map { "\($0.isLoopback ? "localhost:" : "")\($0.port)" }).sorted().prefix(8)
        if otherPorts.isEmpty { return "nothing listens on port \(port), or on any other port" }
        return "nothing listens on port \(port); the program listens on \(otherPorts.joined(separator: ", ")), "
            + "so change `port` or the program's setting"
    }

    /// The listening sockets in this thread's network namespace; a kernel without IPv6 has no `tcp6` table.
    private static var listeners: [(port: Int, isLoopback: Bool)] {
        ["tcp", "tcp6"].compactMap { try? FileSystem.readText("/proc/thread-self/net/\($0)", limit: 16 << 20) }
            .flatMap(TCPTable.listeners)
    }

    /// Why the check failed; nil if it passed.
    func run() -> String? {
        let deadline = ContinuousClock.now + timeout
        let descriptor = socket(
            AF_INET,
            Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue),
            0
        )
        guard descriptor >= 0 else { return "\(SystemError.last("open", "a socket"))" }
        defer { close(descriptor) }
        if let code = connect(descriptor, until: deadline) {
            if code == ECONNREFUSED {
                return explainsRefusal ? refusal(among: Self.listeners) : "nothing listens on port \(port)"
            }
            return "port \(port) accepts no connection: \(unsafe String(cString: strerror(code)))"
        }
        guard let path else { return nil }
        let bytes = Array(request(path).utf8)
        guard unsafe send(descriptor, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count else {
            return "GET \(path): the connection was closed"
        }
        guard let status = Self.status(of: response(descriptor, until: deadline)) else {
            return "GET \(path) got no HTTP response" + (.now >= deadline ? " within \(timeout.text)" : "")
        }
        return (200..<400).contains(status) ? nil : "GET \(path) returned status \(status)"
    }

    /// The status code in the first bytes of a response.
    static func status(of head: [UInt8]) -> Int? {
        let fields = String(decoding: head, as: UTF8.self).split(whereSeparator: \.isWhitespace)
        return fields.count > 1 && fields[0].hasPrefix("HTTP/1.") && fields[1].count == 3 ? Int(fields[1]) : nil
    }

    /// Connects the socket; returns the errno of a failure.
    private func connect(_ descriptor: Int32, until deadline: ContinuousClock.Instant) -> Int32? {
        var target = sockaddr_in()
        target.sin_family = sa_family_t(AF_INET)
        target.sin_port = UInt16(clamping: port).bigEndian
        target.sin_addr.s_addr = address.rawValue.bigEndian
        let result = unsafe withUnsafePointer(to: &target) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe Glibc.connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        if result == 0 { return nil }
        guard errno == EINPROGRESS else { return errno }
        guard Self.wait(descriptor, for: POLLOUT, until: deadline) else { return ETIMEDOUT }
        var code = Int32(0)
        var length = socklen_t(MemoryLayout<Int32>.size)
        guard unsafe getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &length) == 0 else { return errno }
        return code == 0 ? nil : code
    }

    /// The first bytes of the response.
    private func response(_ descriptor: Int32, until timeout: ContinuousClock.Instant) -> [UInt8] {
        var head = [UInt8]()
        var total = 0
        var deadline = timeout
        var buffer = [UInt8](repeating: 0, count: 16 << 10)
        while total < Self.responseByteLimit, Self.wait(descriptor, for: POLLIN, until: deadline) {
            let count = unsafe recv(descriptor, &buffer, buffer.count, 0)
            guard count > 0 else { break }
            head += buffer.prefix(min(count, 32 - head.count))
            total += count
            // A server that keeps the connection open must not delay the verdict.
            if Self.status(of: head) != nil { deadline = min(deadline, .now + .milliseconds(50)) }
        }
        return head
    }

    private static func wait(_ descriptor: Int32, for event: Int32, until deadline: ContinuousClock.Instant) -> Bool {
        var watched = pollfd(fd: descriptor, events: Int16(event), revents: 0)
        while case let timeLeft = ContinuousClock.now.duration(to: deadline), timeLeft > .zero {
            if unsafe poll(&watched, 1, Int32(clamping: timeLeft.nanoseconds / 1_000_000 + 1)) > 0 { return true }
        }
        return false
    }
}
