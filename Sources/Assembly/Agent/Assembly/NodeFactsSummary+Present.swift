import SubsystemCore
import JobModel
import Control
import Gossip
import Jobs
import ResourceSamples

extension NodeFactsSummary {
    /// The current facts that this node gossips.
    static func current(
        _ facts: LocalNodeInfo,
        _ controller: NodeController,
        _ monitor: ResourceMonitor,
        startedAt: Timestamp
    ) async -> NodeFactsSummary {
        let use = await controller.totalUsage
        let reading = await monitor.reading
        var summary = NodeFactsSummary()
        summary.site = facts.site
        summary.role = facts.role
        summary.version = productVersion
        summary.capabilities = Set(facts.currentCapabilities.filter(\.isPresent).map(\.name))
        summary.load.capacity = controller.settings.capacity
        summary.load.used = use.vcpus
        summary.load.memoryTotal = reading.memoryTotal
        summary.load.memoryUsed = reading.memoryUsed
        let running = await controller.runningTotals
        summary.load.containerCount = running.count
        summary.load.allocated = running.allocated
        summary.kernel = facts.kernel
        summary.startedAt = UInt32(clamping: Int64(startedAt.seconds))
        if let cgroup = facts.capabilities.first(where: { $0.name == "cgroup" }), cgroup.isPresent {
            summary.cgroupVersion = cgroup.detail.hasSuffix("v2") ? 2 : 1
        }
        summary.deviceModel = reading.devices.first?.name ?? ""
        summary.devices = reading.devices.map { device in
            NodeFactsSummary.Device(
                vendor: device.vendor,
                utilization: device.utilization,
                memoryTotal: device.memoryTotal,
                memoryUsed: device.memoryUsed,
                hasProblem: device.problem != nil
            )
        }
        return summary
    }
}
