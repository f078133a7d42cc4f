package import SubsystemCore
package import JobModel
import Methods
package import Replication

extension Subsystem {
    /// Lets administrators say what jobs may use and which nodes may vote.
    package static func access(
        of node: NodeID,
        replica: Replica,
        leader: Leadership? = nil,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        let service = AccessService(node: node, replica: replica, now: now, leader: leader)
        return Subsystem(
            "access",
            routes: [
                Route(.accessAccount, service.setAccount),
                Route(.accessAddress, service.setAddress),
                Route(.accessClaim, service.setClaim),
                Route(.accessGates, service.setSecuritySettings),
                Route(.accessImage, service.setImageRule),
                Route(.accessPath, service.setPath),
                Route(.accessRate, service.setRate),
                Route(.accessOwner, service.setOwner),
                Route(.accessScripts, service.setScripts),
                Route(.accessShow) { _, _ in await service.show() },
                Route(.accessVoters, service.setVoters),
            ]
        )
    }
}
