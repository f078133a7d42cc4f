package import JobModel
import NodeRules
package import StateCore

// Allocation of GPUs to jobs. Any command that would overcommit a device is refused.
extension JobTable {
    /// The claims of all jobs on the GPUs of a node.
    package func gpuClaims(on node: NodeID, except job: JobID? = nil) -> [GPUClaim] {
        jobs(in: .on(node)).filter { $0.id != job }.flatMap { $0.gpuClaims(on: node) }
    }

    /// Allocates the GPUs that the leader has `chosen` or, if that is nil, the best free GPUs.
    ///
    /// Returns nil if the job needs no GPU or the node has no device list.
    func allocateGPUs(
        _ chosen: [String]?,
        to job: JobRecord?,
        on node: NodeID,
        beside others: [GPUClaim] = [],
        in cluster: JobContext
    ) throws(Refusal) -> GPUAllocation? {
        guard let job, let request = job.gpuRequest, let devices = cluster.nodes[node]?.gpuDevices else { return nil }
        let claims = gpuClaims(on: node, except: job.id) + others
        let freeDevices = request.candidates(among: devices) { claims.load(on: $0, for: job.shareAccount) }
            .filter { chosen?.contains($0.id) ?? true }
        guard freeDevices.count >= request.count else {
            throw Refusal(
                .conflict,
                "Node \(node) has no free GPU for '\(job.specification.name)'. Choose another node."
            )
        }
        return GPUAllocation(freeDevices.prefix(request.count).sorted { $0.index < $1.index }, for: request)
    }

    /// Allocates GPUs to the members of a gang (multi-node job), which must already be assigned to nodes.
    func allocateGPUs(_ chosen: [[String]]?, to gang: inout GangChange, in cluster: JobContext) throws(Refusal) {
        var claimsByNode: [NodeID: [GPUClaim]] = [:]
        for (number, member) in gang.members.enumerated() {
            guard let node = member.record.assignedNode else { continue }
            let ids = chosen?.dropFirst(number).first
            let gpus = try allocateGPUs(ids, to: member.record, on: node, beside: claimsByNode[node] ?? [], in: cluster)
            gang.members[number].record.assignment?.gpus = gpus
            claimsByNode[node, default: []] += gang.members[number].record.gpuClaims(on: node)
        }
    }

    /// Cancels the assignments and migrations that wait for a device which has failed or is gone.
    ///
    /// Running jobs on a failed device are stopped too, because storing their records calls `stopIfGPUFailed()`.
    package mutating func gpusChanged(
        on node: NodeID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for job in jobs(in: .on(node)) where job.specification.resources.gpus > 0 {
            guard job.gpus(on: node)?.isUsable(on: cluster.nodes[node]) != true else { continue }
            var change = JobChange(job, at: time, in: cluster)
            if job.state == .queued, job.assignedNode == node {
                try? change.unassign(because: "Is placed again, because the GPUs of node \(node) have changed.")
            } else if let migration = job.migrations.current, migration.destination == node, !migration.isHandedOver {
                change.abandonMigration(because: "the GPUs of node \(node) have changed")
            }
            store(change, into: &acceptance)
        }
    }
}
