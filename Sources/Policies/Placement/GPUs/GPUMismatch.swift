package import JobModel

/// Why a node's GPUs cannot take a job, although the node has enough of the requested kind.
package enum GPUMismatch: Sendable, Equatable {
    /// The node does not list its devices, as before state version 10.
    case unlisted
    /// The job needs several GPUs, and the node's are MIG slices.
    case slices
    case noCheckpoints
    /// The job's checkpoint was taken on other GPU models.
    case model([String])
    case unhealthy
    /// Too little GPU memory is free.
    ///
    /// `isBlockedByAccount` means that the request would fit if it could share a GPU with another account's jobs.
    case memory(free: ByteCount, total: ByteCount, wanted: ByteCount, isBlockedByAccount: Bool)

    /// Finds a blocker that remains even when all devices are healthy and free.
    init?(to request: GPURequest, among devices: [GPUDevice]?) {
        guard let devices else {
            guard request.share != nil || request.needsCheckpoints else { return nil }
            self = .unlisted
            return
        }
        guard devices.count(where: request.isSatisfiedBy) < request.count else { return nil }
        self = request.checkpointModels.map(Self.model) ?? (request.needsCheckpoints ? .noCheckpoints : .slices)
    }

    var isTransient: Bool {
        switch self {
        case .unhealthy, .memory: true
        case .unlisted, .slices, .noCheckpoints, .model: false
        }
    }

    var code: String { self == .unhealthy ? "gpuHealth" : isTransient ? "gpus" : "gpuKind" }

    /// What the node lacks, as a noun phrase for messages.
    var missingResourceText: String {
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
