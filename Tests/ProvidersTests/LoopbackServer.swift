import Glibc
import LinuxSystem
import Synchronization
import Testing

/// An HTTP server on 127.0.0.1 for requests without a body.
final class LoopbackServer: Sendable {
    let url: String
    /// Tells of each request's head when it has come.
    let arrivals: AsyncStream<String>
    /// Tells of each connection that got no answer and that the client has closed.
    let departures: AsyncStream<Void>
    private let listener: Listener

    private final class Listener: Sendable {
        let socket = OwnedDescriptor(
            owning: Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        )
        let heads = Mutex<[String]>([])
    }

    /// `answer` gives all bytes of the answer to a head; nil is silence.
    init(_ answer: @escaping @Sendable (String) -> String?) throws {
        let listener = Listener()
        let number = listener.socket.rawValue
        var address = sockaddr_in()
        (address.sin_family, address.sin_addr.s_addr) = (sa_family_t(AF_INET), UInt32(0x7f00_0001).bigEndian)
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isListening = unsafe withUnsafeMutablePointer(to: &address) {
            unsafe $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe bind(number, $0, size) == 0 && listen(number, 64) == 0 && getsockname(number, $0, &size) == 0
            }
        }
        try #require(isListening)
        let (arrived, departed) = (AsyncStream.makeStream(of: String.self), AsyncStream.makeStream(of: Void.self))
        (self.listener, arrivals, departures) = (listener, arrived.stream, departed.stream)
        url = "http://127.0.0.1:\(address.sin_port.bigEndian)"
        try SystemThread.start(name: "mock") {
            while case let accepted = accept(listener.socket.rawValue, nil, nil), accepted >= 0 {
                try? SystemThread.start(name: "mock") {
                    let connection = OwnedDescriptor(owning: accepted)
                    var head = ""
                    while !head.hasSuffix("\r\n\r\n"), let part = try? connection.read(upTo: 4096), !part.isEmpty {
                        head += String(decoding: part, as: UTF8.self)
                    }
                    listener.heads.withLock { $0.append(head) }
                    arrived.continuation.yield(head)
                    if let text = answer(head) {
                        _ = unsafe send(connection.rawValue, text, text.utf8.count, Int32(MSG_NOSIGNAL))
                    } else {
                        _ = try? connection.read(upTo: 1)
                        departed.continuation.yield()
                    }
                }
            }
        }
    }

    deinit { shutdown(listener.socket.rawValue, Int32(SHUT_RDWR)) }

    var heads: [String] { listener.heads.withLock { $0 } }

    static func answer(_ status: Int, _ body: String = "", header: String = "Server: mock") -> String {
        "HTTP/1.1 \(status) Status\r\n\(header)\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)"
    }
}
