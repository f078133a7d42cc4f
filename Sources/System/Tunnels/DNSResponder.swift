package import ClusterModel
internal import LinuxSystem
internal import Overlay
internal import Synchronization

/// Returns the addresses of the name with these labels; nil if they cannot be determined now.
package typealias NameResolver = @Sendable (_ labels: [String]) async -> [IPAddress]?

/// Answers the queries that dnsmasq forwards to a UDP port of the loopback interface.
final class DNSResponder: Sendable {
    static let address = IPv4Address(rawValue: 0x7F00_0001)
    private static let openQueryLimit = 256

    let port: UDPPort
    private let resolve: NameResolver
    private let isStopped = Atomic(false)
    private let openQueries = Atomic(0)

    /// Starts answering on a thread of its own, until `stop` is called.
    init(port number: UInt16, resolve: @escaping NameResolver) throws {
        port = try UDPPort(UDPEndpoint(Self.address, port: number))
        self.resolve = resolve
        try SystemThread.start(name: "godwit-names") { self.run() }
    }

    func stop() {
        isStopped.store(true, ordering: .relaxed)
        // Wakes the thread.
        port.send([0], over: Hop(from: Self.address, to: UDPEndpoint(Self.address, port: port.number)))
    }

    private func run() {
        while !isStopped.load(ordering: .relaxed) {
            guard let (bytes, hop) = port.receive() else {
                _ = PollingThread.wait(for: [port.descriptor], within: .seconds(60))
                continue
            }
            guard let query = DNSQuery(bytes) else { continue }
            guard openQueries.load(ordering: .relaxed) < Self.openQueryLimit else {
                port.send(query.reply(with: nil), over: hop)
                continue
            }
            openQueries.add(1, ordering: .relaxed)
            Task(name: "names.answer") {
                port.send(query.reply(with: await resolve(query.labels)), over: hop)
                openQueries.subtract(1, ordering: .relaxed)
            }
        }
    }
}
