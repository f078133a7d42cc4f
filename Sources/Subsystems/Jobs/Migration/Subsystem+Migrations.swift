import AgentMessages
package import SubsystemCore
import JobModel
import ControlMessages
import Methods
import Peers
import Transport

extension Subsystem {
    /// Migrates running jobs on request, to drain a node, and to meet deadlines.
    package static func migrations(endpoint: MigrationEndpoint) -> Subsystem {
        Subsystem(
            "migrations",
            routes: [
                Route(streaming: .migrationFetch) { request, replies in
                    let node = try replies.call.request.callingNode()
                    try await endpoint.send(MigrationRequest(request), to: node) { try await replies.send($0.wire) }
                },
                Route(streaming: .migrationFrames) { request, replies in
                    let node = try replies.call.request.callingNode()
                    let migration = MigrationRequest(job: JobID(rawValue: request.job), number: request.number)
                    try await endpoint.frames.send(migration, to: node) { try await replies.send($0.wire) }
                },
                Route(.migrationPages) { request, call in
                    PagesReply.wire(try await endpoint.pages(PagesRequest(request), to: call.request.callingNode()))
                },
            ],
            controllers: [DrainController(), RescueController(), MemoryController()]
        )
    }
}
