package import AgentMessages
package import ClusterState
import ControlMessages
import FoundationEssentials
import JobModel
package import Methods
package import Replication
import Storage
import SwiftProtobuf
import Transport

extension FullReplicas {
    /// Looks up a job that this worker has run, by any name that a user may give it.
    package func lookUpJob(_ reference: String, for viewer: Viewer) async throws -> WireJobLookupReply {
        var request = WireJobLookupRequest()
        request.job = reference
        request.user = viewer.user?.rawValue ?? ""
        request.seesAll = viewer.seesAll
        return try await call(.jobLookup, request)
    }
}

extension Replica {
    /// Resolves a job whose output the current call asks for; a worker also finds jobs that have left its view.
    package nonisolated func resolve(forOutput reference: String) async throws -> JobRecord {
        guard let replicas = FullReplicas.current else { return try await resolve(reference) }
        let reply = try await replicas.lookUpJob(reference, for: .present)
        return try StateCoding.decode(JobRecord.self, from: Array(reply.record))
    }
}

extension Method<WireJobLookupRequest, WireJobLookupReply> {
    /// Asks a full replica for a job that the calling worker has run.
    package static let jobLookup = Self(
        .jobLookup,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        lane: .cluster,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(3) }
    )
}
