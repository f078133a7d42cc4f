import ClusterState
import ControlMessages
import JobModel
import ResourceSamples

extension ClusterState {
    /// The registered devices on a node, with its newest samples.
    func wireDevices(of name: NodeID, samples: [DeviceSample]) -> [WireDevice] {
        guard let devices = node(name)?.gpuDevices else { return samples.map(\.wire) }
        let claims = gpuClaims(on: name)
        return devices.map { device in
            let sample = samples.first { $0.uuid == device.id }
            var wire = sample?.wire ?? WireDevice()
            if sample == nil { wire.utilization = -1 }
            wire.index = UInt32(clamping: device.index)
            wire.uuid = device.id
            wire.name = device.kind.model ?? ""
            wire.memoryBytes = UInt64(clamping: device.memory.rawValue)
            wire.enforcement = device.enforcement.rawValue
            if let fault = device.fault {
                wire.fault = fault.error
                wire.remedy = fault.remedy
            }
            for claim in claims where claim.device == device.id {
                wire.allocatedBytes += UInt64(clamping: (claim.share ?? device.memory).rawValue)
            }
            return wire
        }
    }

    /// One problem for each faulty GPU of a live node.
    var gpuProblems: [Problem] {
        var problems: [Problem] = []
        for record in members where record.state.isLive {
            for device in record.gpuDevices ?? [] {
                guard let fault = device.fault else { continue }
                let message =
                    "GPU \(device.index) of node \(record.node) takes no jobs (\(fault.error)). \(fault.remedy)"
                problems.append(
                    Problem(Reason(.gpuUnhealthy, node: record.node, names: ["gpu": device.id]), message: message)
                )
            }
        }
        return problems
    }
}
