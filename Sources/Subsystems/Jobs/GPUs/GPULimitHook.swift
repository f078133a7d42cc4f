import ClusterState
import JobModel
import ResourceSamples

/// Sets the driver's GPU memory limit for a container that shares a GPU, if the driver supports limits.
struct GPULimitHook: JobHook {
    let host: (any GPUHost)?

    func applies(to record: JobRecord) -> Bool { record.specification.resources.gpuShare != nil }

    func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in context: RunContext) async {
        guard let share = record.specification.resources.gpuShare, let host,
            let device = context.allocatedGPUs.first, device.record.enforcement == .driver
        else { return }
        do {
            try await host.setGPULimit(share, on: device.sample.uuid, of: key)
            context.container?.gpus.hasDriverLimit = true
        } catch {
            // Do not warn if the call failed only because the container has already exited.
            guard context.isRunning else { return }
            Task(name: "job.note") { await context.recordEvent(.gpuLimitNotApplied("\(error)")) }
        }
    }
}
