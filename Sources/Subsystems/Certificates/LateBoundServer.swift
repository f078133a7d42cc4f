import ClusterModel
package import NIO
import Synchronization
package import TLS
package import Transport

/// A reference to the RPC server, for parts that are created before it.
package final class LateBoundServer: Sendable {
    private let server = Mutex<RPCServer?>(nil)

    package init() {}

    /// Sets the server; until then, no connections are reported.
    package func connect(_ server: RPCServer) { self.server.withLock { $0 = server } }

    /// Serves a connection that did not arrive at the listening port, such as a tunnel.
    package func accept(_ channel: any Channel) -> EventLoopFuture<Void> {
        server.withLock { $0 }?.accept(channel) ?? channel.close()
    }

    /// Ends the connections whose certificates fulfil the condition, and says how many there were.
    @discardableResult
    func disconnect(
        because failure: RPCFailure = RPCServer.noLongerTrusted,
        where condition: @escaping @Sendable (CertificateSummary) -> Bool
    ) -> Int {
        server.withLock { $0 }?.disconnect(because: failure, where: condition) ?? 0
    }

    /// Ends the connections that were opened with certificates which have expired since.
    ///
    /// Connections from nodes get a retryable error, because the node has a new certificate by then, and the users
    /// whose calls it forwards are not at fault.
    func disconnect(expiredAt moment: Timestamp) {
        guard let server = server.withLock({ $0 }), server.hasExpiredCertificate(at: moment) else { return }
        let outdated = RPCFailure(.unavailable, "a connection between agents was older than its certificate; try again")
        server.disconnect(because: outdated) { $0.notAfter < moment && $0.identity.node != nil }
        server.disconnect { $0.notAfter < moment && $0.identity.node == nil }
    }

    /// The certificates of all connected peers.
    package var certificates: [CertificateSummary] { server.withLock { $0 }?.certificates ?? [] }
}
