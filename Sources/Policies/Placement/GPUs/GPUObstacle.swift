package import JobModel

/// Why the GPUs of a node cannot take a job, although there are enough of its kind.
package enum GPUObstacle: Sendable, Equatable {
    /// The node does not list its devices, as before state version 10.
    case unlisted
    /// The job needs several, and they are MIG slices.
    case slices
    case noCheckpoints
    /// The job's saved state is of other models.
    case model([String])
    case unhealthy
    /// `isKeptByAccount` says that the share would fit beside the jobs of another account.
    case memory(free: ByteCount, total: ByteCount, wanted: ByteCount, isKeptByAccount: Bool)

    /// What keeps a request from these devices even when they are healthy and free.
    init?(to request: GPURequest, among devices: [GPUDevice]?) {
        guard let devices else {
            guard request.share != nil || request.needsCheckpoints else { return nil }
            self = .unlisted
            return
        }
        guard devices.count(where: request.suits) < request.count else { return nil }
        self = request.savedModels.map(Self.model) ?? (request.needsCheckpoints ? .noCheckpoints : .slices)
    }

    var isTransient: Bool {
        switch self {
        case .unhealthy, .memory: true
        case .unlisted, .slices, .noCheckpoints, .model: false
        }
    }

    var code: String { self == .unhealthy ? "gpuHealth" : isTransient ? "gpus" : "gpuKind" }

    /// What the node has too little of.
    var missing: String {
        switch self {
        case .unlisted: "a list of its GPUs, which an upgraded agent reports"
        case .slices: "enough GPUs that are not MIG slices"
        case .noCheckpoints: "GPUs that can be checkpointed"
        case .model(let models):
            "GPUs that can restore the state of a \(Set(models).sorted().joined(separator: " and "))"
        case .unhealthy: "healthy GPUs (see `godwit status`)"
        case .memory(_, _, let wanted, _): "\(wanted) of GPU memory that the job may use"
        }
    }
}
