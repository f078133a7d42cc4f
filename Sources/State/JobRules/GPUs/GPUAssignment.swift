package import JobModel
import NodeRules
import StateCore

/// The placement of a job with a `GPUFallback`, which also says where its GPUs come from.
package struct GPUAssignment: Sendable, Codable, Equatable {
    /// Where a job's GPUs are.
    package enum Source: Sendable, Codable, Equatable {
        case absent
        case local
        /// A server on this node holds the GPU.
        case remote(server: NodeID)
    }

    package var job: JobID
    package var node: NodeID
    package var source: Source
    /// The IDs of the devices, on the job's node or on its server's; nil takes the best free ones.
    package var gpus: [String]?
    /// A message that says why these nodes were chosen.
    package var reason: String
    package var time: Timestamp

    package init(job: JobID, node: NodeID, source: Source, gpus: [String]?, reason: String, time: Timestamp) {
        self.job = job
        self.node = node
        self.source = source
        self.gpus = gpus
        self.reason = reason
        self.time = time
    }
}

extension JobRecord {
    /// Whether the job may be given GPUs; a checkpoint that was taken without them ties it to the CPU.
    package var mayTakeGPUs: Bool { checkpoints.resumption == nil && checkpoints.newestGood == nil }

    /// Whether the job may be given a remote GPU.
    ///
    /// A deadline, which a workflow or an update may add, was admitted for the speed of a local one.
    package var mayUseRemoteGPU: Bool {
        specification.resources.gpuFallback?.remote != nil && specification.resources.gpuOptions.remoteProfile != nil
            && specification.objective == nil && !isGuaranteed
    }

    /// The record of a queued job before a new placement, with or without its local GPUs.
    package func unassigned(withLocalGPUs hasGPUs: Bool) -> JobRecord {
        var record = self
        record.assignment = nil
        record.resources.remoteGPU = nil
        record.specification.resources.setLocalGPUs(hasGPUs)
        return record
    }

    /// The record of the server that a placement at this time creates; nil if the job may not have one.
    package func newGPUServer(at time: Timestamp) -> JobRecord? {
        guard mayUseRemoteGPU, let profile = specification.resources.gpuOptions.remoteProfile else { return nil }
        // The scheduler and every replica derive the same ID. It does not begin with the job's, which users abbreviate.
        let serverID = JobID(rawValue: "g" + hexDigits(stableHash("\(id) \(incarnation) \(time.rawValue)"), count: 15))
        var server = JobRecord(
            Submission(
                id: serverID,
                specification: profile.server(for: specification),
                submitter: submitter,
                time: time
            )
        )
        server.resources.remoteGPU = RemoteGPULink(isServer: true, peer: id)
        return server
    }
}

extension JobTable {
    /// Assigns a job and, for a remote GPU, creates and assigns its server; either both happen or neither.
    mutating func assign(_ order: GPUAssignment, in cluster: JobContext) throws(Refusal) -> Acceptance {
        guard let record = records[order.job] ?? implicitTask(order.job),
            let fallback = record.specification.resources.gpuFallback,
            order.source == .absent ? fallback.isOptional : record.mayTakeGPUs
        else { throw Refusal(.stale, "Job \(order.job) cannot be placed in this way.") }
        try requireNoExclusiveConflict(order.node, with: record)
        try requireVolumes(of: record)
        var client = JobChange(record.unassigned(withLocalGPUs: order.source == .local), at: order.time, in: cluster)
        let gpus = try allocateGPUs(order.gpus, to: client.record, on: order.node, in: cluster)
        try client.assign(to: order.node, because: order.reason)
        client.record.assignment?.gpus = gpus
        var acceptance = Acceptance()
        if case .remote(let node) = order.source {
            let server = try placeServer(of: record, on: node, by: order, in: cluster)
            client.record.resources.remoteGPU = RemoteGPULink(isServer: false, peer: server.record.id)
            store(server, into: &acceptance)
        }
        store(client, into: &acceptance)
        // The server of an earlier assignment ends when it is next reconciled.
        if let earlier = record.resources.remoteGPU?.peer { acceptance.changed.append(earlier) }
        acceptance.changed.sort()
        return acceptance
    }

    /// The server is exempt from the limit on jobs, or a queue that is full of its clients would never move.
    private func placeServer(
        of client: JobRecord,
        on node: NodeID,
        by order: GPUAssignment,
        in cluster: JobContext
    ) throws(Refusal) -> JobChange {
        guard let record = client.newGPUServer(at: order.time), records[record.id] == nil,
            let own = cluster.nodes[order.node], own.network?.isRouted == true, own.site == cluster.nodes[node]?.site,
            node != order.node || !client.specification.isExclusive
        else { throw Refusal(.stale, "Job \(client.id) on node \(order.node) cannot use a GPU of node \(node).") }
        try requireNoExclusiveConflict(node, with: record)
        let gpus = try allocateGPUs(order.gpus, to: record, on: node, in: cluster)
        var server = JobChange(record, at: order.time, in: cluster)
        try server.place(on: node, because: "Serves a GPU of \(node) to '\(client.specification.name)'.")
        server.record.assignment?.gpus = gpus
        return server
    }

    /// Keeps a remote GPU's client and server in step, and lets a job that has lost its node choose its GPUs again.
    mutating func reconcileGPUChoice(
        of id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        if let link = records[id]?.resources.remoteGPU {
            reconcileServer(link.isServer ? id : link.peer, at: time, in: cluster, into: &acceptance)
        }
        guard let record = records[id], !record.isGPUServer, !record.isPlaced, !record.state.isFinal else { return }
        var change = JobChange(record, at: time, in: cluster)
        change.record.resources.remoteGPU = nil
        change.record.specification.resources.resetGPUChoice()
        store(change, into: &acceptance)
    }
}
