import ClusterModel
import ClusterState
import ControlMessages
import Methods
import Peers
import Replication
import Storage
import SwiftProtobuf
import TLS
import Transport

/// Answers `godwit audit`.
struct AuditHandler: Sendable {
    let replica: Replica
    let now: @Sendable () -> Timestamp

    private static let pageLimit: UInt32 = 1000

    func search(_ request: WireAuditSearchRequest) async throws -> WireAuditSearchReply {
        var query = try Self.query(request)
        let state = await replica.state
        let visible = state.visibility(for: .present)
        var reply = WireAuditSearchReply()
        reply.retentionSeconds = state.access.recordRetention.inSeconds
        reply.retentionAppliesUnixSeconds = startOfRetention(in: state)
        if visible.isRestricted {
            guard let user = visible.user?.rawValue, query.by == nil || query.by == user else { return reply }
            query.by = user
        }
        let store = await replica.recordStore()
        let (entries, next) = try await store.search(query)
        reply.events = entries.filter { state.isVisible($0, to: visible) }.map { entry in
            var event = WireClusterEvent(entry)
            event.kind = entry.kind.rawValue
            return event
        }
        reply.nextPageToken = next.map(String.init) ?? ""
        reply.knownKinds = try await store.auditKinds()
        reply.warning = try await replica.warning(about: .audit)
        return reply
    }

    func setRetention(_ request: WireRecordRetentionRequest, _ call: RPCCall) async throws -> WireRecordRetentionReply {
        let seconds = request.retentionSeconds
        // The state machine validates the range. This check only keeps the conversion to `Int64` from trapping.
        let retention = Duration.seconds((0...1e10).contains(seconds) ? Int64(seconds) : 0)
        let user = UserID(rawValue: call.peer.commonName)
        let outcome = try await replica.propose(.access(.setRecordRetention(retention, by: user, time: now())))
        if let refusal = outcome.refusal { throw RPCFailure(refusal) }
        var reply = WireRecordRetentionReply()
        reply.retentionSeconds = retention.inSeconds
        reply.appliesUnixSeconds = startOfRetention(in: await replica.state)
        return reply
    }

    /// When a shortened retention time takes effect, in Unix seconds; 0 if it has.
    private func startOfRetention(in state: ClusterState) -> Double {
        guard let start = state.access.formerRetention?.until, start > now() else { return 0 }
        return start.seconds
    }

    private static func query(_ request: WireAuditSearchRequest) throws -> AuditQuery {
        var query = AuditQuery()
        query.by = request.user.isEmpty ? nil : request.user
        query.searchText = request.object
        query.kinds = request.kinds
        query.isOldestFirst = request.oldestFirst
        guard request.object.utf8.count <= 1024, request.object.isEmpty || query.hasSearchTerms else {
            throw RPCFailure(.invalid, "the object must be a name or a few words, of at most 1024 bytes")
        }
        guard request.kinds.count <= 64, request.kinds.allSatisfy({ $0.utf8.count <= 64 }) else {
            throw RPCFailure(.invalid, "give at most 64 kinds, such as jobSubmitted")
        }
        query.period = try (Timestamp(bound: request.sinceUnixSeconds, "since") ?? .epoch)
            .period(until: Timestamp(bound: request.untilUnixSeconds, "until") ?? query.period.upperBound)
        if request.pageSize > 0 { query.limit = Int(min(request.pageSize, pageLimit)) }
        query.cursor = UInt64(request.pageToken)
        guard request.pageToken.isEmpty || query.cursor != nil else {
            throw RPCFailure(.invalid, "the page token is not from an earlier reply; search again without it")
        }
        return query
    }
}
