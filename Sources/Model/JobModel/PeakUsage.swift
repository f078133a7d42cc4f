/// The most memory and CPU that any one container of a job has used.
package struct PeakUsage: Sendable, Codable, Equatable {
    /// How much of its time a container neither used CPU nor waited for it, as when it waits for I/O.
    package struct Idleness: Sendable, Codable, Equatable {
        /// From 0 to 1.
        package var fraction: Double
        /// The approximate duration of the measurement.
        package var seconds: Double

        package init(fraction: Double, seconds: Double) {
            self.fraction = fraction
            self.seconds = seconds
        }
    }

    /// The peak memory without the file cache; nil if it was not measured.
    package var memory: ByteCount?
    /// The most vCPUs in use between two samples; nil for a container that ended too soon.
    package var vcpus: VCPUCount?
    /// True if no more CPU than `vcpus` was available to the job, so that its real demand may be higher.
    @OmitEmpty package var isCPULimited = false
    /// The idleness of the container that was measured for the longest time.
    package var idleness: Idleness?

    package init(memory: ByteCount? = nil, vcpus: VCPUCount? = nil) {
        self.memory = memory
        self.vcpus = vcpus
    }

    /// The number of vCPUs that the job can keep busy; nil if that is unknown, as when the job was CPU-limited.
    package var parallelism: VCPUCount? { isCPULimited ? nil : vcpus }

    /// The parallelism in whole threads.
    ///
    /// Threads that sometimes wait lower the measured peak, so it is rounded up. An excess of up to 0.2 vCPUs does not
    /// count as another thread.
    package var threads: VCPUCount? { parallelism.map { VCPUCount(max(1, ($0.rawValue - 0.2).rounded(.up))) } }

    /// Whether the values are in a plausible range; use this to validate a report from another node.
    package var isValid: Bool {
        (0...Int64(1) << 56).contains(memory?.rawValue ?? 0) && (0...1e6).contains(vcpus?.rawValue ?? 0)
            && hasValidIdleness
    }

    private var hasValidIdleness: Bool {
        guard let idleness else { return true }
        return (0.0...1.0).contains(idleness.fraction) && (0.0...1e10).contains(idleness.seconds)
    }

    /// The larger of each value.
    package func merged(with other: PeakUsage?) -> PeakUsage {
        guard let other else { return self }
        var result = vcpus ?? .zero > other.vcpus ?? .zero ? self : other
        result.memory = memory ?? .zero > other.memory ?? .zero ? memory : other.memory
        result.idleness = idleness?.seconds ?? 0 >= other.idleness?.seconds ?? 0 ? idleness : other.idleness
        return result
    }
}
