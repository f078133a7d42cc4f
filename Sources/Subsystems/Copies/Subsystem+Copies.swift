import AgentMessages
package import SubsystemCore
import ClusterModel
import ControlMessages
import Methods
import Peers
import TLS
import Transport

extension Subsystem {
    /// Keeps encrypted copies of checkpoints on other nodes.
    package static func copies(replicator: CheckpointReplicator, sender: CopySender) -> Subsystem {
        Subsystem(
            "copies",
            routes: [
                Route(streaming: .copyFetch) { request, replies in
                    let caller = try replies.call.request.callingNode()
                    let isOwned = replies.call.peer.owner != nil
                    try await replicator.requireCheckpointAccess(
                        of: caller,
                        isOwned: isOwned,
                        for: CopyRequest(request)
                    )
                    try await replicator.requireResidency(of: CopyRequest(request).job, for: replies.call)
                    try await sender.send(CopyRequest(request)) { try await replies.send($0.wire) }
                },
                Route(.copyOffer) { request, call in
                    let generation = CheckpointGeneration(rawValue: request.generation)
                    try await replicator.acceptOffer(
                        JobID(rawValue: request.job),
                        generation,
                        from: call.request.callingNode()
                    )
                    return WireCopyOfferReply()
                },
                Route(streaming: .copyCheck) { request, replies in
                    let generation = CheckpointGeneration(rawValue: request.generation)
                    try await replicator.check(JobID(rawValue: request.job), generation) {
                        try await replies.send($0.wire)
                    }
                },
            ],
            controllers: [CheckpointKeyController(), CopyController()],
            services: [replicator]
        )
    }
}
