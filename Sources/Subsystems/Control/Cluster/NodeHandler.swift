import AgentMessages
import SWIM
import ClusterState
import ControlMessages
import Gossip
import JobModel
import Jobs
import Methods
import Peers
import Replication
import SubsystemCore
import SwiftProtobuf
import TLS
import Transport

/// Answers `node list`, `node show` and the overview.
struct NodeHandler: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let controller: NodeController
    let resources: ResourceMonitor
    let liveness: Liveness
    let summaries: JobSummaries
    let gossip: GossipService?
    let otherNodes: PeerQueries?
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(.nodeList, nodeList), Route(.nodeShow, nodeShow), Route(.overview, overview)]
    }

    func nodeList(_ request: WireNodeListRequest, _ call: RPCCall) async throws -> WireNodeListReply {
        var reply = WireNodeListReply()
        reply.ageSeconds = await replica.staleness(on: node)
        let localNode = await wireNode()
        let state = await replica.state
        let factsByNode = await gossipedFacts()
        let viewer = await replica.visibility
        let records = state.nodes.filter { record in
            record.state != .left && record.owner.map { viewer.includes(owner: $0.user, account: $0.account) } != false
        }
        let otherActive = records.filter { $0.state == .active && $0.node != node.node }
        let (measured, suspects) = await measurements(of: otherActive, in: state, for: call)
        reply.nodes =
            records.isEmpty
            ? [localNode]
            : records.map { record in
                if record.node == node.node { return localNode }
                var wire = record.wire(state, factsByNode[record.node], now: now())
                if suspects.contains(record.node) {
                    wire.markSuspect()
                } else if let report = measured[record.node], record.state == .active {
                    wire.takeMeasurements(from: report)
                }
                return wire
            }
        return reply
    }

    /// What other nodes have measured, and which of them do not answer; the leader of a large cluster calls none.
    private func measurements(
        of records: [NodeRecord],
        in state: ClusterState,
        for call: RPCCall
    ) async -> (measured: [NodeID: WireNode], suspects: Set<NodeID>) {
        let overdue = await liveness.leader?.overdueNodes(in: state) ?? []
        if controller.scale.usesNodeReports, let leader = liveness.leader, await replica.leadingTerm != nil {
            let suspects = overdue.union(await gossip?.suspects() ?? []).intersection(records.map(\.node))
            return (leader.reports.all.filter(\.value.hasUsage).mapValues(\.usage), suspects)
        }
        let queried = records.prefix(PeerQueries.limit)
        guard let reports = await otherNodes?.fanOut(for: call)?.reports(of: queried.map(\.node)) else {
            return ([:], [])
        }
        // A user-owned node that the leader refuses still answers requests but gets no lease, so show it as suspect.
        let suspects = queried.filter { reports[$0.node] == nil || $0.owner != nil && overdue.contains($0.node) }
        return (reports.mapValues(\.node), Set(suspects.map(\.node)))
    }

    func nodeShow(_ request: WireNodeShowRequest, _ call: RPCCall) async throws -> WireNodeShowReply {
        let viewer = await replica.visibility
        guard request.node.isEmpty || request.node == node.node.rawValue else {
            // A request about another node is handled here only if that node is unreachable. Use the replicated state.
            let state = await replica.state
            if let record = state.node(NodeID(rawValue: request.node)) {
                var reply = WireNodeShowReply()
                reply.ageSeconds = await replica.staleness(on: node)
                reply.node = record.wire(state, await gossipedFacts()[record.node], now: now())
                if record.state == .active { reply.node.markSuspect() }
                if let platform = record.platform { reply.node.processor = platform.wire }
                for job in state.activeJobs(on: record.node) where job.node == record.node && viewer.includes(job) {
                    reply.jobs.append(await summaries.summary(job, status: nil))
                }
                if let membership = record.membership(in: await replica.status) { reply.node.membership = membership }
                reply.departures = record.departures(state, now: now())
                return reply
            }
            throw RPCFailure.noNode(request.node, state)
        }
        var reply = WireNodeShowReply()
        reply.ageSeconds = await replica.staleness(on: node)
        reply.node = await wireNode()
        for record in await replica.state.activeJobs(on: node.node)
        where record.node == node.node && viewer.includes(record) {
            reply.jobs.append(await summaries.summary(record))
        }
        let state = await replica.state
        if let record = state.node(node.node) {
            if let platform = record.platform { reply.node.processor = platform.wire }
            if let membership = record.membership(in: await replica.status) { reply.node.membership = membership }
            reply.departures = await departures(from: record, in: state, for: call)
        }
        return reply
    }

    /// What will happen to this node's jobs; a worker asks a full replica, since it does not know their destinations.
    private func departures(
        from record: NodeRecord,
        in state: ClusterState,
        for call: RPCCall
    ) async -> [WireJobDeparture] {
        guard let replicas = FullReplicas.current else { return record.departures(state, now: now()) }
        guard record.isDraining, let others = otherNodes?.fanOut(for: call) else { return [] }
        var planned: [WireJobDeparture] = []
        if let other = await replicas.reachable() {
            let request = WireNodeShowRequest.with { $0.node = record.node.rawValue }
            planned = (try? await others.query(.nodeShow, request, of: other))?.departures ?? []
        }
        let viewer = state.visibility(for: .present)
        return state.jobsLeft(on: record.node).filter(viewer.includes).map { job in
            // Two users' jobs can have the same name.
            let matches = planned.filter { $0.name == job.specification.name }
            if matches.count == 1 { return matches[0] }
            var departure = WireJobDeparture()
            departure.name = job.specification.name
            departure.message = "waits for the leader to move it"
            return departure
        }
    }

    func wireNode() async -> WireNode {
        let jobs = await liveness.confirmedRunning(
            replica.state.activeJobs(on: node.node).filter { $0.node == node.node }
        )
        let statuses = await controller.allRuntimeStatuses
        let use = await controller.totalUsage
        let reading = await resources.reading
        var wire = WireNode()
        wire.name = node.node.rawValue
        wire.site = node.site.rawValue
        wire.role = node.role.rawValue
        let record = await replica.state.node(node.node)
        wire.state = record?.displayState ?? "alive"
        wire.address = record?.address ?? ""
        wire.owner = node.owner?.rawValue ?? ""
        wire.ownerAccount = record?.owner?.account?.rawValue ?? ""
        wire.version = productVersion
        wire.capacityVcpus = controller.settings.capacity.rawValue
        wire.allocatedVcpus = jobs.allocatedVCPUs(statuses)
        wire.usedVcpus = use.vcpus.rawValue
        wire.memoryBytes = UInt64(max(0, reading.memoryTotal.rawValue))
        wire.memoryUsedBytes = UInt64(max(0, reading.memoryUsed.rawValue))
        wire.gpus = await replica.state.wireDevices(of: node.node, samples: reading.devices)
        wire.capabilities = node.currentCapabilities.map(\.wire)
        wire.count(running: jobs)
        wire.takesJobs = record?.takesJobs ?? true
        wire.uptimeSeconds = node.startedAt.duration(to: .now).inSeconds
        wire.kernel = node.kernel
        wire.labels = await replica.state.shares.labels(of: node.node).wire
        return wire
    }

    /// The facts that the other nodes have published by gossip.
    func gossipedFacts() async -> [NodeID: NodeFactsSummary] {
        var factsByNode: [NodeID: NodeFactsSummary] = [:]
        for member in await gossip?.members() ?? [] where !member.facts.bytes.isEmpty {
            factsByNode[member.node] = try? NodeFactsSummary.decode(member.facts.bytes.span)
        }
        return factsByNode
    }
}
