/// What a job accepts if no GPU is free on a node that could run it.
///
/// The scheduler decides anew at each placement, and `resources.gpus` then counts only the job's local devices.
package struct GPUFallback: Sendable, Codable, Equatable {
    /// The value of `resources.gpus.remote` that selects the cluster's first profile.
    package static let defaultProfile = "allowed"

    /// The number of devices that the job's file asks for.
    package var count: Int
    /// Whether the job may run without a GPU.
    package var isOptional: Bool
    /// The name of the profile with which the job may use another node's GPU; nil if it may not.
    package var remote: String?

    package init(count: Int, isOptional: Bool, remote: String?) {
        self.count = count
        self.isOptional = isOptional
        self.remote = remote
    }
}

extension JobSpecification.Resources {
    /// The job's alternatives to a local GPU; nil if it has none.
    package var gpuFallback: GPUFallback? { givenGPUOptions?.fallback }

    /// Gives a job with a fallback its local devices, or takes them away.
    package mutating func setLocalGPUs(_ hasGPUs: Bool) {
        if let gpuFallback { gpus = hasGPUs ? gpuFallback.count : 0 }
    }

    /// Undoes the scheduler's choice.
    ///
    /// Admission and autoscaling then plan an optional GPU as none, and any other as a local one.
    package mutating func resetGPUChoice() { setLocalGPUs(gpuFallback?.isOptional == false) }

    /// Takes over what admission and the scheduler have filled in, so that two requests can be compared.
    package mutating func copyGPUChoice(from other: Self) {
        guard gpuFallback != nil, other.gpuFallback != nil else { return }
        gpus = other.gpus
        gpuOptions.remoteProfile = other.gpuOptions.remoteProfile
    }
}
