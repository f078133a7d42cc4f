package import ControlMessages
package import FoundationEssentials
import Methods
import SwiftProtobuf
import Transport

// Reaches the files of the caller's volumes. The leader admits each access, and the volume's node serves it.
extension AgentConnection {
    /// Gets the ticket for one listing, download or upload.
    package func openVolume(_ name: String, to purpose: WireVolumeOpenRequest.Purpose) async throws -> WireVolumeTicket
    {
        var request = WireVolumeOpenRequest()
        request.name = name
        request.purpose = purpose
        return try await call(.volumeOpen, request)
    }

    /// Returns one page of a folder.
    package func listVolume(_ request: WireFileListRequest) async throws -> WireFileListReply {
        var admitted = request
        admitted.ticket = try await openVolume(request.name, to: .list)
        return try await call(.volumeListFiles, admitted)
    }

    /// Uploads a file; `produce` is called only once the node has accepted its path and size.
    package func putInVolume(
        _ request: WireVolumeFileRequest,
        produce: (_ send: (Data) async throws -> Void) async throws -> Void
    ) async throws -> WireFileEntry {
        var admitted = request
        admitted.ticket = try await openVolume(request.name, to: .put)
        let call = try exchange(.volumePut, admitted)
        defer { call.cancel() }
        for try await reply in call.replies {
            if reply.hasEntry { return reply.entry }
            try await produce { piece in try await call.send(.with { $0.data = piece }) }
            call.finish()
        }
        throw RPCFailure(.unavailable, "node \(admitted.ticket.node) did not confirm the upload; send the file again")
    }

    /// Saves or restores a volume, and returns the version with the warnings.
    package func copyVolume(
        _ request: WireVolumeOpenRequest,
        progress: (WireVolumeCopyReply) -> Void = { _ in }
    ) async throws -> WireVolumeCopyReply {
        let ticket = try await call(.volumeOpen, request)
        var last = WireVolumeCopyReply()
        try await stream(.volumeCopy, ticket) { if $0.hasVersion { last = $0 } else { progress($0) } }
        guard last.hasVersion else { throw RPCFailure(.unavailable, "node \(ticket.node) did not confirm the copy") }
        if request.purpose == .save { last.version = try await call(.volumeCommit, ticket) }
        return last
    }
}
