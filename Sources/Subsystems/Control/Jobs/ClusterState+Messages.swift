package import ClusterState
import JobModel
import Transport

extension ClusterState {
    /// Refuses to end a function with acknowledged messages that have no result yet, unless it is paused.
    package func requireNoMessages(in record: JobRecord) throws {
        guard record.function != nil, !record.isOnHold, record.request == nil else { return }
        let calls = Array(jobs(in: .children(of: record.id))) + callsForRetry(of: record.id)
        let callCount = calls.count(where: \.holdsMessages)
        guard callCount > 0 else { return }
        let name = record.specification.name
        throw RPCFailure(
            .conflict,
            "unfinished or failed calls of '\(name)' (\(callCount)) have the only copies of their messages. Let them "
                + "complete, or run `godwit function pause \(name)` and remove it again to delete these messages"
        )
    }
}
