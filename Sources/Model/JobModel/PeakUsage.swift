/// The most memory and CPU that any one container of a job has used.
package struct PeakUsage: Sendable, Codable, Equatable {
    /// The peak memory without the file cache; nil if it was not measured.
    package var memory: ByteCount?
    /// The most vCPUs in use between two samples; nil for a container that ended too soon.
    package var vcpus: VCPUCount?
    /// Set if the job got no more CPU than `vcpus`, so that it might have used more.
    package var isCPULimited: Bool?

    package init(memory: ByteCount? = nil, vcpus: VCPUCount? = nil) {
        self.memory = memory
        self.vcpus = vcpus
    }

    /// The vCPUs that the job can keep busy; nil unless more than that was available to it.
    package var parallelism: VCPUCount? { isCPULimited == true ? nil : vcpus }

    /// Whether the values are in range, which those from another node need not be.
    package var isValid: Bool {
        (0...Int64(1) << 56).contains(memory?.rawValue ?? 0) && (0...1e6).contains(vcpus?.rawValue ?? 0)
    }

    /// The larger of each value.
    package func merged(with other: PeakUsage?) -> PeakUsage {
        guard let other else { return self }
        var result = vcpus ?? .zero > other.vcpus ?? .zero ? self : other
        result.memory = memory ?? .zero > other.memory ?? .zero ? memory : other.memory
        return result
    }
}
