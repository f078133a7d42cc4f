package import JobModel
import AgentMessages
package import Containers
import ControlMessages
package import ImageStore
import Methods
package import Peers
import SwiftProtobuf

extension Method<WireMigrationFetchRequest, WireMigrationFetchReply> {
    /// Fetches the dump of a job that migrates to the caller.
    static let migrationFetch = Self(
        .migrationFetch,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        streaming: .serverStream,
        lane: .migrations,
        lineage: .field(\.lineage)
    )
}

extension Method<WireMigrationFramesRequest, WireMigrationFramesReply> {
    /// Fetches the network frames that the source has buffered for a job that was handed over.
    static let migrationFrames = Self(
        .migrationFrames,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        streaming: .serverStream,
        lane: .migrations,
        lineage: .field(\.lineage)
    )
}

extension Method<WireMigrationPagesRequest, WireMigrationPagesReply> {
    /// Fetches memory that was left out of the dump.
    ///
    /// The timeout is long because the bandwidth limit can delay a reply. The connection itself detects a dead peer.
    static let migrationPages = Self(
        .migrationPages,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        lane: .migrations,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(120) }
    )
}

/// Fetches jobs over the connections between agents.
package struct PeerMigrationLink: MigrationLink {
    let peers: any PeerLink

    package init(peers: any PeerLink) {
        self.peers = peers
    }

    package func fetchMigration(
        _ request: MigrationRequest,
        from node: NodeID,
        receiving receive: @escaping @Sendable (MigrationPart) async throws -> Void
    ) async throws {
        try await peers.stream(.migrationFetch, request.wire, from: node) { try await receive(MigrationPart($0)) }
    }

    package func fetchFrames(
        _ request: MigrationRequest,
        from node: NodeID,
        receiving receive: @escaping @Sendable (BufferedFrames) async throws -> Void
    ) async throws {
        let wire = WireMigrationFramesRequest.with {
            $0.job = request.job.rawValue
            $0.number = request.number
        }
        try await peers.stream(.migrationFrames, wire, from: node, connectingWithin: .seconds(1)) {
            try await receive(BufferedFrames($0))
        }
    }

    package func fetchPages(_ request: PagesRequest, from node: NodeID) async throws -> [DumpPiece] {
        try await PagesReply.pieces(peers.call(.migrationPages, request.wire, on: node))
    }
}
