import ClusterModel
import StateCore

extension NodeRecord {
    /// Adds an audit entry for each GPU that has failed or recovered since the `old` record, for at most 64 GPUs.
    func auditGPUHealth(since old: NodeRecord?, at time: Timestamp, in audit: inout AuditLog) {
        let failedBefore = Set((old?.gpuDevices ?? []).filter { $0.fault != nil }.map(\.id))
        let changed = (gpuDevices ?? []).filter { ($0.fault != nil) != failedBefore.contains($0.id) }
        for device in changed.prefix(64) {
            let statusText = device.fault.map { "takes no jobs: \($0.error)" } ?? "is healthy again"
            let reason = Reason(.gpuHealthChanged, node: node, names: ["gpu": device.id])
            audit.add(
                "GPU \(device.index) of node \(node) \(statusText).",
                reason: reason,
                by: "node:\(node)",
                at: time
            )
        }
    }
}

extension Reason.Code {
    /// A GPU has failed or recovered.
    static let gpuHealthChanged = Self(rawValue: "gpuHealthChanged")
}
