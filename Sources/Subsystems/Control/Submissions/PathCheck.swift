import ClusterState
import ControlMessages
import JobModel
import Jobs
import Methods
import Peers
import Placement
import Replication
import SubsystemCore
import SwiftProtobuf
import Transport

/// Finds out before a job is accepted whether its image or a mount source is missing.
///
/// A path counts as missing only if every node that could supply it reports it as missing. Unreachable nodes, older
/// agents and autoscaled machines that have not started yet are all assumed to have it.
struct PathCheck: Sendable {
    /// A path without which a job cannot start.
    struct MissingPath {
        var path: String
        /// The node that lacks the path; nil if several nodes were asked.
        var node: NodeID?

        /// The error message, which refers to the job as `subject`.
        func message(for subject: String) -> String {
            "There is no \(path) on \(node.map { "node \($0)" } ?? "any node"), and \(subject) cannot start without it."
        }
    }

    /// How long another node may take to answer.
    static let timeout = Duration.seconds(3)

    let node: NodeID
    let replica: Replica
    let controller: NodeController
    let link: (any PeerLink)?

    var route: Route { Route(.pathCheck, handleCheck) }

    /// Returns a missing path of the job, if any.
    ///
    /// `targetNode` is the node that the job will start on, if known.
    func missingPath(of job: JobSpecification, on targetNode: NodeID?) async -> MissingPath? {
        guard !job.pathsOnNode.isEmpty else { return nil }
        let state = await replica.state
        // User-owned nodes must not learn which paths jobs use, so they are not asked and may have these paths.
        let mayBeOnOwnedNode =
            state.hasOwnedNodes
            && state.nodes.contains {
                $0.state != .left && $0.owner?.admits(job, of: Viewer.present.user) == true
            }
        guard !mayBeOnOwnedNode else { return nil }
        let mounts = job.mounts.map(\.source)
        // With too many nodes to ask them all, only the mounts of the job's own node can be checked.
        guard state.nodes.lazy.filter({ $0.state == .active && $0.owner == nil }).dropFirst(PeerQueries.limit).isEmpty
        else {
            guard let targetNode else { return nil }
            return await missingPath(of: mounts, among: [[targetNode]])
        }
        let others = state.members.filter { $0.state != .left && $0.node != node }
        guard targetNode != nil || !Self.mayRunOnOfflineNode(job, state) else { return nil }
        let activeNodes = others.filter { $0.state == .active }.map(\.node)
        // Any node can supply an image. Ask this node and the job's node first, since one of them usually has it.
        let likelyHolders = [[node], activeNodes.filter { $0 == targetNode }]
        let image = Array(job.pathsOnNode.dropLast(mounts.count))
        if let missingImage = await missingPath(
            of: image,
            among: likelyHolders + [activeNodes.filter { $0 != targetNode }]
        ) {
            return missingImage
        }
        if let targetNode { return await missingPath(of: mounts, among: [[targetNode]]) }
        return await missingPath(of: mounts, among: [[node], activeNodes])
    }

    /// Whether a job may end up on a node that cannot be asked now.
    private static func mayRunOnOfflineNode(_ job: JobSpecification, _ state: ClusterState) -> Bool {
        guard !state.isStandalone else { return false }
        let eligibleNodes = state.members.filter {
            $0.state != .left && UnschedulableReason.violatedConstraint(of: job, on: $0) == nil
        }
        return !state.machines.classes.isEmpty || eligibleNodes.isEmpty
            || state.members.contains { [.joining, .lost].contains($0.state) }
    }

    /// Asks one group of nodes after the other, and returns a path only if every node reports it as missing.
    private func missingPath(of paths: [String], among groups: [[NodeID]]) async -> MissingPath? {
        let nodes = Array(groups.joined())
        guard !paths.isEmpty, nodes.count <= PeerQueries.limit else { return nil }
        var missing: String?
        for group in groups {
            let answers = await withTaskGroup(of: String?.self) { tasks in
                for other in group { tasks.addTask(name: "paths.check") { await firstMissing(of: paths, on: other) } }
                return await tasks.reduce(into: [String?]()) { $0.append($1) }
            }
            for answer in answers {
                guard let answer, answer == missing ?? answer else { return nil }
                missing = answer
            }
        }
        return missing.map { MissingPath(path: $0, node: nodes.count == 1 ? nodes[0] : nil) }
    }

    private func firstMissing(of paths: [String], on other: NodeID) async -> String? {
        guard other != node else { return await controller.host.firstMissingPath(of: paths) }
        let reply = try? await link?.call(.pathCheck, .with { $0.paths = paths }, on: other, timeout: Self.timeout)
        return paths.first { $0 == reply?.missing }
    }

    private func handleCheck(_ request: WirePathCheckRequest, _ call: RPCCall) async throws -> WirePathCheckReply {
        let caller = try call.request.callingNode()
        guard await replica.isVoter(caller) else {
            throw RPCFailure(.forbidden, "node \(caller) is not a voter, and only a leader checks paths")
        }
        let missing = await controller.host.firstMissingPath(of: request.paths)
        return .with { $0.missing = missing ?? "" }
    }
}

extension Method<WirePathCheckRequest, WirePathCheckReply> {
    /// Asks a node which of some paths it lacks.
    static let pathCheck = Self(.pathCheck, routing: .local, permission: .node, on: .votersOnly)
}
