import AgentConfiguration
import ClusterState
import ControlMessages
import GPU
import JobModel
import ResourceSamples
import Telemetry
import Waiting

/// A container's measured GPU usage.
struct GPUStatus {
    var uses: [WireDeviceUse] = []
    /// When the container became idle on each device, by device index.
    var idleSince: [Int: ContinuousClock.Instant] = [:]
    var isIdleReported = false
    var hasDriverLimit = false
    /// The exit to report after the container was killed for exceeding its GPU memory.
    var memoryLimitExit: ContainerExit?
}

extension JobRunner {
    private var gpuHost: (any GPUHost)? { host.abilities.gpus }

    var allocatedGPUs: [GPUMonitor.Device] {
        guard let indexes = claim?.devices, !indexes.isEmpty else { return [] }
        return gpuHost?.gpus.devices.filter { indexes.contains($0.sample.index) } ?? []
    }

    /// Measures the container's GPU usage, kills it if it exceeds its memory share, and reports an idle GPU.
    func superviseGPUs(_ state: ClusterState) {
        guard let gpuHost, let key = container?.key, isRunning, let record = state.job(job) else { return }
        let processes = Set(gpuHost.processes(of: job))
        let share = record.specification.resources.gpuShare
        container?.gpus.uses = []
        for device in allocatedGPUs where device.sample.problem == nil {
            let use = GPUUse(of: processes, on: device.sample, isShared: share != nil)
            var wire = wire(use, on: device, share: share)
            if let idle = idleTime(use, on: device.sample.index, atLeast: gpuHost.gpus.configuration.idleTime) {
                wire.idleSeconds = idle.inSeconds
                if container?.gpus.isIdleReported == false {
                    container?.gpus.isIdleReported = true
                    Task(name: "job.note") { await recordEvent(.gpuIdle(device.sample.index, on: node, for: idle)) }
                }
            }
            container?.gpus.uses.append(wire)
            // Killing the container is a necessary fallback, since the driver's limit is set only after the start, and
            // MPS limits each process separately.
            if let share, use.memory > share, operation == nil {
                container?.gpus.memoryLimitExit = .outOfGPUMemory(used: use.memory, limit: share)
                stop(key, grace: .zero)
            }
        }
    }

    private func wire(_ use: GPUUse, on device: GPUMonitor.Device, share: ByteCount?) -> WireDeviceUse {
        var wire = WireDeviceUse()
        wire.node = node.rawValue
        wire.index = UInt32(device.sample.index)
        wire.name = device.sample.name
        wire.memoryUsedBytes = UInt64(clamping: use.memory.rawValue)
        wire.memoryBytes = UInt64(clamping: (share ?? device.sample.memoryTotal).rawValue)
        wire.utilization = use.utilization ?? -1
        var enforcement: GPUDevice.Enforcement = device.record.enforcement == .unenforced ? .unenforced : .watch
        if !use.mpsClients.isEmpty { enforcement = .mps }
        if container?.gpus.hasDriverLimit == true { enforcement = .driver }
        if share != nil { wire.enforcement = enforcement.rawValue }
        return wire
    }

    /// For how long the device has been unused, if that is at least `limit`.
    ///
    /// An unknown load counts as use.
    private func idleTime(_ use: GPUUse, on index: Int, atLeast limit: Duration) -> Duration? {
        let moment = controller.monotonicNow()
        let since = use.utilization == 0 ? container?.gpus.idleSince[index] ?? moment : nil
        container?.gpus.idleSince[index] = since
        guard let since, limit > .zero, moment - since >= limit else { return nil }
        return moment - since
    }

    /// Puts the newest measurements into the runtime status and the metrics.
    func publishGPUUse(_ record: JobRecord) {
        let uses = container?.gpus.uses ?? []
        guard !uses.isEmpty || runtimeStatus?.gpus.isEmpty == false else { return }
        runtimeStatus?.gpus = uses
        let loads = uses.map(\.utilization).filter { $0 >= 0 }
        metrics.setJobGPUs(
            name: record.specification.name,
            user: record.submitter,
            memory: uses.map { Double($0.memoryUsedBytes) }.reduce(0, +),
            idleSeconds: uses.map(\.idleSeconds).max() ?? 0,
            utilization: loads.isEmpty ? nil : loads.reduce(0, +) / Double(loads.count)
        )
    }

    /// Stops a container.
    ///
    /// The GPU work of an MPS client is ended before its processes are killed.
    func stopContainer(_ key: ContainerKey, grace: Duration) async throws {
        guard let gpuHost, let device = allocatedGPUs.first?.sample, let daemon = gpuHost.gpus.mpsDaemon(of: device)
        else {
            return try await host.stop(key, grace: grace)
        }
        let termination = Task(name: "mps.terminate") {
            try await Task.sleep(for: max(grace / 2, grace - .seconds(2)))
            let use = GPUUse(of: Set(gpuHost.processes(of: job)), on: device, isShared: true)
            await daemon.terminate(clients: use.mpsClients)
        }
        defer { termination.cancel() }
        if grace == .zero { _ = await termination.result }
        try await host.stop(key, grace: grace)
    }

    /// The exit to report instead if a GPU caused the failure; nil otherwise.
    func gpuCause(of exit: ContainerExit) async -> ContainerExit? {
        guard !exit.isSuccess, !exit.isInterruption, !allocatedGPUs.isEmpty else { return nil }
        if let excess = container?.gpus.memoryLimitExit { return excess }
        guard let phase = await newestState.job(job)?.state, phase != .stopping, phase != .migrating else { return nil }
        // Read the GPUs now, because the program may have hit a fault since the last periodic reading.
        await gpuHost?.gpus.refresh()
        guard let failed = allocatedGPUs.first(where: { $0.record.fault != nil && $0.record.fault?.keepsJobs != true })
        else { return nil }
        // Wait until the cluster state has the fault, or the job could be placed on the same device again.
        _ = try? await waitUntil(within: .seconds(10), every: .milliseconds(100)) {
            let registered = await newestState.node(node)?.gpuDevices ?? []
            return !registered.contains { $0.id == failed.record.id && $0.fault == nil }
        }
        // If the job is already stopping because of the fault, any exit counts as a loss. An array task in a leased
        // batch (block) still needs `lost`, or this node would start the next task.
        let isStopping = await newestState.job(job)?.state == .stopping
        return isStopping && blockRun == nil ? nil : .lost
    }
}
