import ControlMessages
import JobModel
import Reports

// GPU health and per-job GPU usage.
extension Presentation {
    func faultLines(_ devices: [WireDevice]) -> [String] {
        var fields = FieldList()
        for device in devices where !device.fault.isEmpty {
            fields.add("GPU \(device.index)", oneLine("takes no jobs (\(device.fault)). \(device.remedy)"), .bad)
        }
        return fields.lines(self)
    }

    /// The mean utilization of a job's GPUs.
    func gpuLoad(_ uses: [WireDeviceUse]) -> Table.Cell {
        if uses.isEmpty { return "" }
        if uses.allSatisfy({ $0.idleSeconds > 0 }) { return .init("idle", .warning) }
        let loads = uses.map(\.utilization).filter { $0 >= 0 }
        return .init(loads.isEmpty ? unknown : percent(loads.reduce(0, +) / Double(loads.count)))
    }

    /// The used and allocated memory, summed over a job's GPUs.
    func gpuMemory(_ uses: [WireDeviceUse]) -> String {
        let used: UInt64 = uses.map(\.memoryUsedBytes).reduce(0, &+)
        let held: UInt64 = uses.map(\.memoryBytes).reduce(0, &+)
        return uses.isEmpty ? "" : "\(bytes(used)) of \(bytes(held))"
    }

    func addGPUUse(of job: WireJobSummary, to fields: inout FieldList) {
        for use in job.gpuUse {
            var parts = [use.name + (use.node == job.node ? "" : " on \(use.node)"), gpuMemory([use])]
            if use.idleSeconds > 0 {
                parts.append("idle for \(durationText(use.idleSeconds))")
            } else if use.utilization >= 0 {
                parts.append("\(percent(use.utilization)) utilization")
            }
            if !use.enforcement.isEmpty { parts.append("limit: \(use.enforcement)") }
            fields.add(
                "GPU \(use.index)",
                oneLine(parts.joined(separator: dot)),
                use.idleSeconds > 0 ? .warning : .plain
            )
        }
    }
}
