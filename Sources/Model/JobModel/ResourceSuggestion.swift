/// Suggested resource requests for a job file, based on the measured usage of a completed job.
///
/// A value is nil if the run provided no usable measurement for it.
package struct ResourceSuggestion: Sendable, Equatable {
    /// Whole vCPUs.
    package var cpus: Int?
    /// The memory limit in MiB.
    package var mebibytes: Int?
    package var cpuTime: Duration?

    private static let memoryMargin = 1.25
    private static let cpuTimeMargin = 1.1
    /// The fraction of a vCPU that is ignored when the peak is rounded up, as noise from helper threads or sampling.
    private static let cpuTolerance = 0.2

    /// Derives the suggestion from a job's peak usage.
    ///
    /// `cpuTime` is the CPU time that the job consumed, or nil if the job does not declare its work as CPU time.
    package init(peak: PeakUsage, cpuTime: Duration?) {
        cpus = peak.parallelism.map { max(1, Int(($0.rawValue - Self.cpuTolerance).rounded(.up))) }
        mebibytes = peak.memory.map { memory in
            let needed = Double(memory.rawValue) / 1_048_576 * Self.memoryMargin
            return Self.roundedUp(needed, to: needed > 8192 ? 1024 : needed > 1024 ? 256 : 32)
        }
        self.cpuTime = cpuTime.map { consumed in
            let needed = min(consumed.inSeconds * Self.cpuTimeMargin, 9e9)
            return .seconds(Self.roundedUp(needed, to: needed > 600 ? 60 : 1))
        }
    }

    private static func roundedUp(_ value: Double, to step: Int) -> Int {
        max(1, Int((value / Double(step)).rounded(.up))) * step
    }

    /// The values as a job file writes them, such as `cpus: 2, memory: 96MiB`.
    package var text: String {
        var parts: [String] = []
        if let cpus { parts.append("cpus: \(cpus)") }
        if let mebibytes {
            parts.append(mebibytes.isMultiple(of: 1024) ? "memory: \(mebibytes / 1024)GiB" : "memory: \(mebibytes)MiB")
        }
        if let cpuTime { parts.append("cpuTime: \(cpuTime.documentText)") }
        return parts.joined(separator: ", ")
    }
}
