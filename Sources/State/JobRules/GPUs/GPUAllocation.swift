package import JobModel
package import NodeRules

/// The GPUs that a job holds on one node.
package struct GPUAllocation: Sendable, Codable, Equatable {
    /// The IDs of the devices.
    package let ids: [String]
    /// The devices' indexes on the node.
    package let indexes: [Int]
    /// The devices' product names.
    package let models: [String]
    /// The job's share of a GPU's memory or, for whole GPUs, their total memory.
    package let memory: ByteCount
    /// How many GPUs the allocation counts as in quotas and usage.
    package let fraction: Double
    /// A message about the device failure for which the job is being stopped.
    var failure: String?

    init(_ devices: [GPUDevice], for request: GPURequest) {
        ids = devices.map(\.id)
        indexes = devices.map(\.index)
        models = devices.map { $0.kind.model ?? "" }
        let total = devices.reduce(ByteCount.zero) { $0 + $1.memory }
        memory = request.share ?? total
        fraction = Double(request.units(of: total)) / Double(GPURequest.unitsPerDevice)
    }

    /// Whether the node still has all the devices at the same indexes, and they are healthy.
    package func isUsable(on node: NodeRecord?) -> Bool {
        let devices = node?.gpuDevices ?? []
        return zip(ids, indexes).allSatisfy { id, index in
            devices.contains { $0.id == id && $0.index == index && $0.fault == nil }
        }
    }
}

extension JobRecord {
    /// The job's GPUs on a node where it runs or is assigned, or on the source or destination of its migration.
    package func gpus(on node: NodeID) -> GPUAllocation? {
        if let assignment, assignment.node == node { return assignment.gpus }
        if let lease, lease.node == node { return lease.gpus }
        guard let migration = migrations.current else { return nil }
        return node == migration.source
            ? migration.sourceGPUs : node == migration.destination ? migration.destinationGPUs : nil
    }

    /// The GPUs that the job needs to start or, while it runs, to continue on another node.
    package var gpuRequest: GPURequest? {
        guard var request = specification.resources.gpuRequest else { return nil }
        guard request.needsCheckpoints else { return request }
        let saved = checkpoints.resumption.flatMap { checkpoint($0.generation)?.gpuModels }
        request.checkpointModels = state.mayHaveContainer ? assignment?.gpus?.models : saved
        return request
    }

    /// The job's claims on the GPUs of a node.
    package func gpuClaims(on node: NodeID) -> [GPUClaim] {
        guard specification.resources.gpus > 0, occupiedNodes.contains(node) else { return [] }
        guard let ids = gpus(on: node)?.ids else { return [GPUClaim(device: nil, share: nil, account: shareAccount)] }
        return ids.map { GPUClaim(device: $0, share: specification.resources.gpuShare, account: shareAccount) }
    }
}
