package import SubsystemCore
import ControlMessages
import Methods
import SwiftProtobuf

extension Subsystem {
    /// Answers what users ask about jobs, checkpoints, nodes and trust.
    package static func control(_ service: ControlService) -> Subsystem {
        Subsystem(
            "control",
            routes: service.shareRoutes + [
                Route(atOnce: .echo) { request, _ in .with { $0.payload = request.payload } },
                Route(.authorityAdd, service.addAuthority),
                Route(.authorityList, service.authorities),
                Route(.authorityRemove, service.removeAuthority),
                Route(.certificateRevoke, service.revoke),
                Route(streaming: .checkpointExport, service.checkpointExport),
                Route(.checkpointImport, service.checkpointImport),
                Route(.checkpointList, service.checkpointList),
                Route(.checkpointRemove, service.checkpointRemove),
                Route(.checkpointShow, service.checkpointShow),
                Route(streaming: .checkpointVerify, service.checkpointVerify),
                Route(streaming: .clusterEvents, service.clusterEvents),
                Route(.clusterMembers, service.clusterMembers),
                Route(.clusterVoters, service.clusterVoters),
                Route(.jobCancel, service.cancel),
                Route(.jobCheckpoint, service.checkpoint),
                Route(.jobExplain, service.explain),
                Route(.jobGraph, service.graph),
                Route(.jobList, service.list),
                Route(streaming: .jobLogs, service.logs),
                Route(.jobMigrate, service.migrate),
                Route(.jobPlan, service.plan),
                Route(.jobResize, service.resize),
                Route(.jobRestart, service.restart),
                Route(.jobTrigger, service.trigger),
                Route(.jobRestore, service.restore),
                service.showRoute,
                Route(.jobSubmit, service.submit),
                Route(streaming: .jobWatch, service.watch),
                Route(.keyringList, service.keyringList),
                Route(.keyringRotate, service.keyringRotate),
                Route(.nodeCordon, service.cordon),
                Route(.nodeDrain, service.drain),
                Route(.nodeLeave, service.leave),
                Route(.nodeList, service.nodeList),
                Route(.nodeRemove, service.remove),
                Route(.nodeShow, service.nodeShow),
                Route(.nodeUndrain, service.undrain),
                Route(.revocationList, service.revocations),
                Route(.status, service.status),
            ],
            controllers: [ScheduleController()]
        )
    }
}
