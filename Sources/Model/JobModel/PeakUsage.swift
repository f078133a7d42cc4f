/// The most memory and CPU that any one container of a job has used.
package struct PeakUsage: Sendable, Codable, Equatable {
    /// The peak memory without the file cache; nil if it was not measured.
    package var memory: ByteCount?
    /// The most vCPUs in use between two samples; nil for a container that ended too soon.
    package var vcpus: VCPUCount?
    /// True if no more CPU than `vcpus` was available to the job, so that its real demand may be higher.
    package var isCPULimited: Bool?

    package init(memory: ByteCount? = nil, vcpus: VCPUCount? = nil) {
        self.memory = memory
        self.vcpus = vcpus
    }

    /// The number of vCPUs that the job can keep busy; nil if that is unknown, as when the job was CPU-limited.
    package var parallelism: VCPUCount? { isCPULimited == true ? nil : vcpus }

    /// Whether the values are in a plausible range; use this to validate a report from another node.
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
