package import ClusterModel
import ControlMessages
package import Logging
import Methods
package import Peers
package import Replication
package import SubsystemCore

extension Subsystem {
    /// Searches the audit log, reports usage, and keeps the records of both on this agent's disk.
    package static func records(
        replica: Replica,
        link: any PeerLink,
        auditor: RequestAuditor,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        let service = RecordService(replica: replica, link: link, logger: logger, now: now)
        let audit = AuditHandler(replica: replica, now: now)
        let usage = UsageHandler(replica: replica, now: now)
        return Subsystem(
            "records",
            routes: [
                Route(.auditSearch) { request, _ in try await audit.search(request) },
                Route(.recordRetention, audit.setRetention),
                Route(.usage) { request, _ in try await usage.report(request) },
                Route(.recordFetch) { try await service.handleFetch($0, $1) },
            ],
            services: [service, auditor],
            problems: {
                guard let problem = await replica.recordProblem else { return [] }
                let message = "The audit log and usage records are not being saved. \(problem)"
                return [Problem(Reason(.recordsProblem), message: message)]
            }
        )
    }
}

extension Method<WireRecordFetchRequest, WireRecordFetchReply> {
    /// Fetches audit entries or usage records by number; only full replicas may ask.
    static let recordFetch = Self(
        .recordFetch,
        routing: .local,
        permission: .node,
        lane: .copies,
        lineage: .field(\.lineage)
    )
}

extension Reason.Code {
    static let recordsProblem = Self(rawValue: "recordsProblem")
}
