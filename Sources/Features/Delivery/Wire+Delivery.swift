import ClusterState
import Control
import ControlMessages
import DeliveryRules
import JobModel
import SwiftProtobuf
import Transport

extension DeliveryService {
    func wire(of parent: JobRecord) -> WireDelivery? {
        guard let status = parent.delivery else { return nil }
        var wire = WireDelivery()
        wire.source = status.settings.branch?.description ?? ""
        wire.state =
            switch status.build?.phase {
            case nil: "waiting"
            case .running: "building"
            case .failed: "failed"
            case .delivered: "delivered"
            }
        wire.commit = status.build?.commit ?? ""
        wire.job = status.build?.job.rawValue ?? ""
        wire.message = status.build?.message ?? "No commit has been built yet."
        wire.deliveredCommit = status.delivered?.commit ?? ""
        wire.isAwaited = status.delivered == nil
        wire.error = report(of: parent.id)?.error ?? ""
        wire.lastListingUnixSeconds = report(of: parent.id)?.lastListing?.seconds ?? 0
        return wire
    }
}

extension DeliveryBuilds {
    /// Answers a client that wants to know whether a branch needs a build.
    func commit(_ request: WireGitCommitRequest, _ call: RPCCall) async throws -> WireGitCommitReply {
        let source: GitSource
        do { source = try GitSource(text: request.source) } catch { throw RPCFailure(.invalid, error.description) }
        let commit = try await commit(of: source, login: request.login.isEmpty ? nil : request.login, for: call.user)
        return .with { $0.commit = commit }
    }
}
