import AgentMessages
package import ClusterModel
import ControlMessages
import FoundationEssentials
import Methods
import Peers
import SwiftProtobuf

extension Method<WireCopyFetchRequest, WireCopyFetchReply> {
    /// Fetches a copy of a checkpoint from a node that has it.
    static let copyFetch = Self(
        .copyFetch,
        routing: .local,
        permission: .node,
        on: .encryptedCheckpoint,
        streaming: .serverStream,
        lane: .copies,
        lineage: .field(\.lineage)
    )
}

extension Method<WireCopyOfferRequest, WireCopyOfferReply> {
    /// Announces a checkpoint that is being written here to a node that will probably be asked to store a copy.
    static let copyOffer = Self(
        .copyOffer,
        routing: .local,
        permission: .node,
        on: .encryptedCheckpoint,
        lane: .cluster,
        lineage: .field(\.lineage)
    )
}

extension Method<WireCopyCheckRequest, WireCopyCheckReply> {
    /// Asks a node to verify its copy of a checkpoint, and to handle any damage.
    static let copyCheck = Self(
        .copyCheck,
        routing: .local,
        permission: .node,
        on: .encryptedCheckpoint,
        streaming: .serverStream,
        lane: .copies,
        lineage: .field(\.lineage)
    )
}

extension PeerLink {
    /// Fetches a copy piece by piece; the next piece comes when `receive` has returned.
    func fetchCopy(
        _ request: CopyRequest,
        from node: NodeID,
        receiving receive: @escaping @Sendable (CopyChunk) async throws -> Void
    ) async throws {
        try await stream(.copyFetch, request.wire, from: node) { try await receive(CopyChunk($0)) }
    }

    func offerCopy(_ job: JobID, _ generation: CheckpointGeneration, to node: NodeID, timeout: Duration) async throws {
        let request = WireCopyOfferRequest.with {
            $0.job = job.rawValue
            $0.generation = generation.rawValue
        }
        _ = try await call(.copyOffer, request, on: node, timeout: timeout)
    }

    /// Asks a node to verify its copy; `receive` gets periodic progress and then the result.
    package func checkCopy(
        _ job: JobID,
        _ generation: CheckpointGeneration,
        on node: NodeID,
        receiving receive: @escaping @Sendable (CopyCheck) async throws -> Void
    ) async throws {
        let request = WireCopyCheckRequest.with {
            $0.job = job.rawValue
            $0.generation = generation.rawValue
        }
        try await stream(.copyCheck, request, from: node) { try await receive(CopyCheck($0)) }
    }
}

extension CopyRequest {
    var wire: WireCopyFetchRequest {
        .with { request in
            request.job = job.rawValue
            request.generation = generation.rawValue
            request.indexSha256 = digest
            request.offset = offset
            request.urgent = isUrgent
            request.held = receiverGenerations.map(\.rawValue)
            request.growing = isGrowing
        }
    }

    /// Converts a request without validating it; an invalid request simply matches no checkpoint.
    init(_ wire: WireCopyFetchRequest) {
        self.init(
            job: JobID(rawValue: wire.job),
            generation: CheckpointGeneration(rawValue: wire.generation),
            digest: wire.indexSha256,
            offset: wire.offset,
            isUrgent: wire.urgent,
            receiverGenerations: wire.held.prefix(1024).map(CheckpointGeneration.init(rawValue:)),
            isGrowing: wire.growing
        )
    }
}

extension CopyChunk {
    var wire: WireCopyFetchReply {
        .with { piece in
            piece.indexLength = indexLength
            piece.dataLength = dataLength
            if !index.isEmpty { piece.index = Data(index) }
            if !data.isEmpty { piece.data = Data(data) }
        }
    }

    init(_ wire: WireCopyFetchReply) {
        self.init(
            indexLength: wire.indexLength,
            dataLength: wire.dataLength,
            index: [UInt8](wire.index),
            data: [UInt8](wire.data)
        )
    }
}
