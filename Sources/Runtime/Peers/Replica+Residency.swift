package import ClusterState
package import JobModel
package import Replication
import TLS
package import Transport

/// The agents that have forwarded the current task's call.
enum CallPath {
    /// The agents in order, starting with the one that the caller is connected to.
    ///
    /// The router sets this.
    @TaskLocal static var nodes: [NodeID] = []
}

extension Replica {
    /// Refuses a call whose reply would carry a job's data through an agent outside the job's allowed sites.
    ///
    /// Call it before sending any reply. `node` is the local node.
    package nonisolated func requireResidency(of job: JobRecord, on node: NodeID, for call: RPCCall) async throws {
        let sites = job.specification.allowedSites
        try await requireResidency(in: sites, of: job.specification.name, keptBy: job.node, on: node, for: call)
    }

    /// Checks residency for data that may outlive its job's record.
    ///
    /// If the agent that the caller is connected to is in an allowed site, the refusal names the agent that should
    /// answer instead.
    package nonisolated func requireResidency(
        in sites: [SiteID]?,
        of name: String,
        keptBy storingNode: NodeID?,
        on node: NodeID,
        for call: RPCCall
    ) async throws {
        guard let sites else { return }
        let state = await self.state
        var path: [NodeID] = CallPath.nodes
        if let caller = call.peer.node { path.append(caller) }
        path.append(node)
        var outsideNode: NodeID?
        for hop in path where outsideNode == nil {
            let record = try await FullReplicas.current?.record(of: hop) ?? state.node(hop)
            if record?.isInAllowedSites(sites) != true { outsideNode = hop }
        }
        guard let outsideNode else { return }
        let allowedNodes: [NodeRecord] = state.nodes.filter { $0.state == .active && $0.isInAllowedSites(sites) }
        var reason = Reason(.dataResidency)
        if outsideNode != path[0] {
            // Only a voter may gather output from several nodes.
            let voters = await self.voters(among: allowedNodes)
            let holder: NodeID? = allowedNodes.first { $0.node == storingNode }?.node
            reason.node = voters.contains(path[0]) ? path[0] : voters.first ?? holder ?? path[0]
        }
        let example: String = allowedNodes.first.map { ", such as \($0.node) with --agent \($0.address)" } ?? ""
        let fact = "the data of '\(name)' may not leave \(sites.siteNames), so node \(outsideNode) may not carry it"
        throw RPCFailure(.forbidden, "\(fact); ask an agent there\(example)", reason: reason)
    }

    /// The voters among these nodes.
    package func voters(among nodes: [NodeRecord]) -> [NodeID] { nodes.map(\.node).filter { isVoter($0) } }
}

extension Reason.Code {
    /// Restricted data would leave its sites.
    package static let dataResidency = Self(rawValue: "dataResidency")
}
