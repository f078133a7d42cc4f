import AgentMessages
import ClusterState
import ControlMessages
import FoundationEssentials
import HTTPServer
import JobModel
import Methods
import NIO
import NIOHTTP1
import Peers
import Replication
import SwiftProtobuf
import Synchronization
import TLS
import Transport

/// Passes requests for the cluster's metrics from a worker to a full replica.
///
/// HTTP requests are not signed, so the full replica must trust the worker to name the client.
struct ScrapeRelay: Sendable {
    private static let partSize = 512 << 10
    private static let timeout = Duration.seconds(30)

    let replica: Replica
    let directory: PeerDirectory
    let link: any PeerLink

    func forward(_ request: HTTPListener.Request, of user: PeerIdentity) async throws -> HTTPListener.Response {
        guard let node = await FullReplicas(replica: replica, directory: directory, link: link).reachable() else {
            throw FullReplicas.unreachable
        }
        var scrape = WireScrapeRequest()
        scrape.lineage = link.lineage
        scrape.path = request.path
        scrape.host = request.host ?? ""
        scrape.identity = user.uri
        scrape.organizationalUnit = user.organizationalUnit
        let received = Mutex<[WireScrapeReply]>([])
        try await link.stream(
            Method.scrape.descriptor,
            payload: ByteBuffer(message: scrape),
            from: node,
            connectingWithin: nil,
            until: .now + Self.timeout
        ) { bytes in
            let part = try Method.scrape.reply(bytes)
            received.withLock { $0.append(part) }
        }
        let parts = received.withLock { $0 }
        guard let first = parts.first else { throw FullReplicas.unreachable }
        return HTTPListener.Response(
            HTTPResponseStatus(statusCode: Int(first.status)),
            headers: ["Content-Type": first.contentType],
            body: .whole(ByteBuffer(bytes: parts.flatMap(\.body)))
        )
    }

    func route(_ respond: @escaping @Sendable (HTTPListener.Request) async -> HTTPListener.Response) -> Route {
        Route(streaming: .scrape) { request, replies in
            try await replica.requireWholeState()
            try await Self.requireTrust(in: replies.call.request.callingNode(), replica.state)
            let client = try? PeerIdentity(uri: request.identity, organizationalUnit: request.organizationalUnit)
            let response = await respond(.init(path: request.path, host: request.host, client: client))
            var rest = Array(response.text.utf8)[...]
            var reply = WireScrapeReply()
            reply.status = UInt32(response.status.code)
            reply.contentType = response.headers.first(name: "content-type") ?? "text/plain"
            repeat {
                reply.body = Data(rest.prefix(Self.partSize))
                rest = rest.dropFirst(Self.partSize)
                try await replies.send(reply)
            } while !rest.isEmpty
        }
    }

    private static func requireTrust(in node: NodeID, _ state: ClusterState) throws {
        guard state.access.isEnforced(.privacy), !state.trustsReads(through: node) else { return }
        throw RPCFailure(
            .forbidden,
            "node \(node) may not see the metrics of other nodes' jobs; scrape a voter, or run "
                + "`\(ClusterState.commandToTrust(node))`"
        )
    }
}

extension Method<WireScrapeRequest, WireScrapeReply> {
    /// Has a full replica answer a request to a worker's port for the cluster's metrics.
    static let scrape = Self(
        .scrape,
        routing: .local,
        permission: .node,
        streaming: .serverStream,
        lineage: .field(\.lineage)
    )
}
