package import JobModel
package import AgentMessages
package import ClusterState
import ControlMessages
package import Methods
package import Replication
import Storage
import SwiftProtobuf
import TLS
package import Transport

extension Replica {
    /// Throws if the user may not read a job's datasets, because the job's output could reveal their content.
    ///
    /// If `owner` is given, that user's grants are checked instead of the caller's. Administrators are exempt, as they
    /// are root on the nodes.
    package func requireDatasetAccess(
        to job: JobRecord,
        for request: RPCRequest,
        as owner: UserID? = nil,
        at time: Timestamp
    ) async throws {
        guard case .user(_, let user, let right) = request.peer, right != .admin,
            job.specification.usesDatasets || job.datasets != nil
        else { return }
        if let replicas = FullReplicas.current {
            return try await replicas.requireGrants(of: owner ?? user, for: job.id)
        }
        try requireWholeState()
        guard let refusal = state.refusal(ofDataOf: job, to: owner ?? user, at: time) else { return }
        throw RPCFailure(.forbidden, refusal.message, reason: refusal.reason)
    }

    /// Checks dataset access for a job's stored output.
    ///
    /// If the job's record is gone, its provenance record lists the datasets that it read.
    package func requireDatasetAccess(toOutputOf id: JobID, for request: RPCRequest, at time: Timestamp) async throws {
        guard case .user(_, let user, let right) = request.peer, right != .admin else { return }
        if let replicas = FullReplicas.current { return try await replicas.requireGrants(of: user, for: id) }
        if state.isWorkerView { try requireWholeState() }
        guard !state.datasets.all.isEmpty else { return }
        if let job = try await job(id) { return try await requireDatasetAccess(to: job, for: request, at: time) }
        guard let record = try await recordStore().provenance(of: id) else {
            guard try await !recordGaps(in: .provenance).isEmpty else { return }
            throw RPCFailure(.forbidden, "this node cannot tell which data job \(id) has read; ask an administrator")
        }
        guard let refusal = state.refusal(ofDataOf: record, to: user, at: time) else { return }
        throw RPCFailure(.forbidden, refusal.message, reason: refusal.reason)
    }
}

extension FullReplicas {
    fileprivate func requireGrants(of user: UserID, for job: JobID) async throws {
        var request = WireGrantCheckRequest()
        request.job = job.rawValue
        request.user = user.rawValue
        _ = try await call(.grantCheck, request)
    }
}

extension Method<WireGrantCheckRequest, WireGrantCheckReply> {
    /// Has a full replica check a user's access to the datasets of a job.
    package static let grantCheck = Self(
        .grantCheck,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        lane: .cluster,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(3) }
    )
}
