import AgentMessages
import ClusterState
import ControlMessages
import FoundationEssentials
import JobModel
import Methods
import NIO
import Peers
import Replication
import Storage
import SwiftProtobuf
import TLS
import Transport

/// Tells a worker what it must know to send a job's output, and what its view lacks.
struct WorkerLookupHandler: Sendable {
    let replica: Replica
    let now: @Sendable () -> Timestamp

    var routes: [Route] { [Route(.jobLookup, lookUpJob), Route(.grantCheck, checkGrants)] }

    /// Resolves a job for a reader whom the worker names; this reveals only jobs that the worker has run.
    private func lookUpJob(_ request: WireJobLookupRequest, _ call: RPCCall) async throws -> WireJobLookupReply {
        try await replica.requireWholeState()
        let worker = try call.request.callingNode()
        let viewer = Viewer(user: request.user.isEmpty ? nil : UserID(rawValue: request.user), seesAll: request.seesAll)
        let notFound = RPCFailure(
            .notFound,
            "node \(worker) has no output of that job; wait until it has started, or ask a voter or the job's node"
        )
        let record: JobRecord
        do { record = try await replica.resolve(request.job, for: viewer) } catch is Refusal { throw notFound }
        let history = try await replica.nodeHistory(of: record, forOutput: true)
        guard record.isReportable(by: worker) || history.nodes.contains(worker) else { throw notFound }
        var reply = WireJobLookupReply()
        reply.record = Data(try StateCoding.encode(record))
        reply.nodeHistory = Data(try StateCoding.encode(history))
        return reply
    }

    private func checkGrants(_ request: WireGrantCheckRequest, _ call: RPCCall) async throws -> WireGrantCheckReply {
        try await replica.requireWholeState()
        let user = PeerIdentity.user(cluster: call.peer.cluster, user: UserID(rawValue: request.user), right: .submit)
        let read = RPCRequest(method: .jobLogs, payload: ByteBuffer(), peer: user)
        try await replica.requireDatasetAccess(toOutputOf: JobID(rawValue: request.job), for: read, at: now())
        return WireGrantCheckReply()
    }
}

extension FullReplicas {
    /// Resolves a job that this worker has run, also if it is archived.
    func job(_ reference: String, for viewer: Viewer) async throws -> (record: JobRecord, history: JobNodeHistory) {
        let reply = try await lookUpJob(reference, for: viewer)
        return (
            try StateCoding.decode(JobRecord.self, from: Array(reply.record)),
            try StateCoding.decode(JobNodeHistory.self, from: Array(reply.nodeHistory))
        )
    }
}
