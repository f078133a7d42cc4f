import SubsystemCore
import ClusterModel
import ClusterState
import Replication
import TLS
import Transport

// Permissions and limits for machine classes that start user-owned nodes.
extension ScaleService {
    /// The most machine classes per user, so that one user cannot exhaust the cluster-wide limit.
    private static let classLimitPerOwner = 4

    /// Throws unless the caller may change a class or machine.
    ///
    /// Administrators may change any class or machine. A user who is allowed to own nodes may change only the classes
    /// and machines whose names begin with that user's name.
    func authorize(_ call: RPCCall, for name: String, in state: ClusterState) throws {
        guard call.peer.right != .admin else { return }
        let user = UserID(rawValue: call.peer.commonName)
        guard state.refusal(ofOwner: user) == nil else { return try call.require(.admin) }
        let node = NodeID(rawValue: name)
        let known = state.machines.settings(name) ?? state.machines.classes.first { $0.number(of: node) != nil }
        guard node.owner == user, known == nil || known?.owner == user else {
            throw RPCFailure(
                .forbidden,
                "only administrators may change this; name a class of your own nodes, such as \(user)--pilots"
            )
        }
    }

    /// Selects the classes whose problems the caller may see.
    ///
    /// A caller with restricted visibility does not see other users' classes.
    func classFilter(for call: RPCCall, in state: ClusterState) -> (ClassSettings) -> Bool {
        let isRestricted = state.visibility(for: .present).isRestricted
        let user = call.peer.commonName
        return { !isRestricted || $0.owner == nil || $0.owner?.rawValue == user }
    }

    /// Refuses a user-owned class that would exceed its owner's limit on classes or nodes.
    func requireOwnerLimits(for new: ClassSettings, in state: ClusterState) throws {
        guard let owner = new.owner else { return }
        let others = state.machines.classes.filter { $0.owner == owner && $0.name != new.name }
        let old = state.machines.settings(new.name)
        guard old != nil || others.count < Self.classLimitPerOwner else {
            throw Refusal(.exhausted, "A user may have at most \(Self.classLimitPerOwner) classes. Remove one first.")
        }
        let permanent = state.nodes.count { $0.owner?.user == owner && $0.state != .left && $0.machineRank == nil }
        let limit = state.access.ownerRule(for: owner)?.nodeLimit ?? 0
        let remaining = max(0, limit - permanent - others.reduce(0) { $0 + $1.maximum })
        guard new.maximum <= max(remaining, old?.maximum ?? 0) else {
            throw Refusal(
                .exhausted,
                "User \(owner) may have \(limit) nodes, of which \(remaining) are left for this class. Lower --maximum, or ask "
                    + "an administrator for a higher limit."
            )
        }
    }
}
