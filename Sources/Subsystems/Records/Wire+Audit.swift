import ClusterModel
package import ClusterState
package import ControlMessages
import Transport

extension WireClusterEvent {
    /// An entry of the audit log.
    package init(_ entry: AuditEntry) {
        self.init()
        timeUnixSeconds = entry.time.seconds
        source = "audit"
        index = entry.sequence
        by = entry.by
        sentence = entry.what
        if let origin = entry.origin {
            agent = origin.agent.rawValue
            address = origin.address
            // Without the user's signature, only the forwarding agent vouches for the user's identity.
            onWordOfAgent = !origin.isProved
        }
        switch entry.subject {
        case .job(let id, let name, let holder):
            jobID = id.rawValue
            job = name
            node = holder?.rawValue ?? ""
        case .node(let name), .address(let name): node = name.rawValue
        case nil: break
        }
        if let reason = entry.reason { self.reason = reason.wire }
        if let activity = entry.activity {
            action = activity.action.rawValue
            object = activity.object
            account = activity.account ?? ""
        }
    }
}
