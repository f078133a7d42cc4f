package import ClusterModel
import ClusterState
import ControlMessages
import JobModel
package import Logging
package import Methods
package import Peers
package import Replication
import ServiceLifecycle
import Synchronization
import TLS
package import Transport

/// Writes refused requests, reads of other users' data, and students' reads of their logs to the audit log.
///
/// No request waits for its entry, so that logs can still be read without a quorum.
package final class RequestAuditor: CallAuditing, Service {
    private let node: NodeID
    private let replica: Replica
    private let logger: Logger
    private let now: @Sendable () -> Timestamp
    private let limiter = Mutex(AuditRateLimiter())
    private let wakeups = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

    package init(node: NodeID, replica: Replica, logger: Logger, now: @escaping @Sendable () -> Timestamp) {
        self.node = node
        self.replica = replica
        self.logger = logger
        self.now = now
    }

    package func audit(
        _ events: [AuditedEvent],
        of request: RPCRequest,
        _ method: MethodDescriptor,
        _ body: () async throws -> Void
    ) async throws {
        var unresolved: String?
        if events.contains(.read), let (data, reference) = Self.data(readBy: request) {
            let viewer = request.peer.viewer
            // For a fetch of output kept on a node, do not look up the job: the output outlives the job's record, and
            // the name may match several jobs.
            if request.method != .keptFetch, let job = try? await replica.resolve(reference, for: viewer) {
                let what = "Asked for the \(data) of job '\(job.specification.name)' (\(job.id)) of \(job.submitter)."
                if job.submitter != viewer.user, job.caller != viewer.user {
                    add(.dataRead, what, request)
                } else if request.method == .jobLogs, job.role.isRunnable, let activity = await readingInCourse(of: job)
                {
                    add(.dataRead, what, request, as: activity)
                }
            } else {
                unresolved = "Asked for the \(data) of '\(reference.prefix(200))'."
            }
        }
        // Record the read even if the job is unknown here, because another agent may have served it.
        defer { if let unresolved { add(.dataRead, unresolved, request) } }
        do {
            try await body()
        } catch let failure as RPCFailure where Self.deniesAccess(failure, method) {
            unresolved = nil
            if events.contains(.refusal) {
                add(.requestRefused, "Refused \(request.method): \(failure.message)", request)
            }
            throw failure
        }
    }

    /// The activity of reading a job's logs; nil unless the job is in the account of a course.
    private func readingInCourse(of job: JobRecord) async -> Activity? {
        let state = await replica.state
        guard state.account(of: job).flatMap(state.shares.account)?.teachers != nil else { return nil }
        return state.activity(.jobLogs, on: job)
    }

    /// The kind of data that a request reads and the job that it belongs to; nil if the request is not audited here.
    ///
    /// Dataset downloads, `job exec` and port forwarding write their own audit entries.
    private static func data(readBy request: RPCRequest) -> (data: String, job: String)? {
        switch request.method {
        case .jobLogs: try? ("logs", request.decode(WireJobLogsRequest.self).job.nameOrID)
        case .serviceAccessLog: try? ("access log", request.decode(WireAccessLogRequest.self).service)
        case .checkpointExport: try? ("checkpoint", request.decode(WireCheckpointExportRequest.self).job.nameOrID)
        case .keptFetch: try? ("kept output", request.decode(WireKeptOutputRequest.self).job)
        case .functionResultFetch: try? ("result", request.decode(WireFunctionResultRequest.self).call)
        default: nil
        }
    }

    /// Whether a failure is audited as denied access.
    ///
    /// Some "not found" errors count, because hidden jobs get the same error as missing ones, and the audit log must
    /// not reveal the difference.
    private static func deniesAccess(_ failure: RPCFailure, _ method: MethodDescriptor) -> Bool {
        guard failure.code == .notFound else { return failure.code == .forbidden }
        if failure.reason.code == .datasetDenied || method.scope == .jobOutput { return true }
        return method.scope == .ownJob && (method.effect != .read || method.streaming == .serverStream)
    }

    private func add(_ kind: AuditedRequest.Kind, _ what: String, _ request: RPCRequest, as activity: Activity? = nil) {
        let user = UserID(rawValue: request.peer.commonName)
        var note = AuditedRequest(kind, user: user, address: request.address, what: what, time: now())
        note.activity = activity
        limiter.withLock { $0.add(note) }
        wakeups.continuation.yield()
    }

    package func run() async throws {
        await cancelWhenGracefulShutdown { [self] in
            for await _ in wakeups.stream {
                repeat {
                    await store()
                    do { try await Task.sleep(for: .seconds(1)) } catch { return }
                } while !limiter.withLock(\.isIdle)
            }
        }
        // The agent is stopping, so write the remaining entries to its local log.
        let rest = limiter.withLock { limiter in
            limiter.closePeriods(at: now() + AuditRateLimiter.period)
            return limiter.pending
        }
        rest.forEach(logUnstored)
    }

    private func store() async {
        let batch = limiter.withLock { limiter in
            limiter.closePeriods(at: now())
            return Array(limiter.pending.prefix(AuditedRequest.batchLimit))
        }
        guard !batch.isEmpty else { return }
        do {
            let outcomes = try await replica.propose([.user(.recordRequests(batch, node: node))])
            if outcomes.contains(where: { $0.refusal != nil }) { batch.forEach(logUnstored) }
            limiter.withLock { $0.pending.removeFirst(batch.count) }
        } catch {
            logger.debug("audit.entries.delayed", metadata: ["error": "\(error)"])
        }
    }

    private func logUnstored(_ note: AuditedRequest) {
        logger.notice("audit.entry.unstored", metadata: ["user": "\(note.user)", "what": "\(note.what)"])
    }
}
