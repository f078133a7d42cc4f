/// The most memory and CPU that any one container of a job has used.
package struct PeakUsage: Sendable, Codable, Equatable {
    /// The peak memory without the file cache; nil if it was not measured.
    package var memory: ByteCount?
    /// The most vCPUs in use between two samples; nil for a container that ended too soon.
    package var vcpus: VCPUCount?

    package init(memory: ByteCount? = nil, vcpus: VCPUCount? = nil) {
        self.memory = memory
        self.vcpus = vcpus
    }

    /// Whether the values are in range, which those from another node need not be.
    package var isValid: Bool {
        (0...Int64(1) << 56).contains(memory?.rawValue ?? 0) && (0...1e6).contains(vcpus?.rawValue ?? 0)
    }

    /// The larger of each value.
    package func merged(with other: PeakUsage?) -> PeakUsage {
        PeakUsage(memory: Self.larger(memory, other?.memory), vcpus: Self.larger(vcpus, other?.vcpus))
    }

    private static func larger<Value: Comparable>(_ left: Value?, _ right: Value?) -> Value? {
        guard let left, let right else { return left ?? right }
        return max(left, right)
    }
}
