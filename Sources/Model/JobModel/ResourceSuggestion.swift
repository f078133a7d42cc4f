/// The values for a job file that fit what a completed job has used; nil where the run does not tell.
package struct ResourceSuggestion: Sendable, Equatable {
    /// Whole vCPUs.
    package var cpus: Int?
    /// The memory limit in MiB.
    package var mebibytes: Int?
    package var cpuTime: Duration?

    private static let memoryMargin = 1.25
    private static let cpuTimeMargin = 1.1
    /// A peak this far above a whole number of vCPUs comes from helper threads or from sampling.
    private static let cpuTolerance = 0.2

    /// `cpuTime` is what the job consumed, or nil if it does not declare its work as CPU time.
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
