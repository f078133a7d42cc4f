package import Capabilities
import ClusterModel
import ControlMessages
import Methods
import Peers
import Transport

extension Capability {
    /// Moves running jobs between nodes: by order, to drain a node, and to save deadlines.
    package static func migrations(desk: MigrationDesk, settings: NodeControllerSettings) -> Capability {
        Capability(
            "migrations",
            routes: [
                Route(streaming: .migrationFetch) { request, replies in
                    let node = try replies.call.request.callingNode()
                    try await desk.send(MigrationRequest(request), to: node) { try await replies.send($0.wire) }
                },
                Route(streaming: .migrationFrames) { request, replies in
                    let node = try replies.call.request.callingNode()
                    let move = MigrationRequest(job: JobID(rawValue: request.job), number: request.number)
                    try await desk.frames.send(move, to: node) { try await replies.send($0.wire) }
                },
                Route(.migrationPages) { request, call in
                    PagesReply.wire(try await desk.pages(PagesRequest(request), to: call.request.callingNode()))
                },
            ],
            duties: [DrainDuty(), RescueDuty(settings: settings)]
        )
    }
}
