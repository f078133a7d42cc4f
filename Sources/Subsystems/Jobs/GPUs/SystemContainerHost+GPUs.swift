package import Containers
import GPU
import JobModel
import LinuxSystem
package import ResourceSamples

/// A host that can measure and limit the GPU usage of its containers.
protocol GPUHost: Sendable {
    var gpus: GPUMonitor { get }
    func processes(of job: JobID) -> [Int32]
    /// Tells the GPU driver to limit the memory that a container can allocate on a device.
    func setGPULimit(_ limit: ByteCount, on uuid: String, of key: ContainerKey) async throws
}

extension SystemContainerHost: GPUHost {
    private static let mpsPipeFolder = "/dev/nvidia-mps"

    func setGPULimit(_ limit: ByteCount, on uuid: String, of key: ContainerKey) async throws {
        let cgroup = try runtime.cgroup(of: id(key))
        let folder = (cgroup.hierarchy.unifiedMountPoint ?? "") + cgroup.path
        try await gpus.inventory.setMemoryLimit(limit, on: uuid, cgroup: folder)
    }

    /// The GPUs of a new container; a job that shares a GPU becomes an MPS client if the GPU has an MPS daemon.
    func containerDevices(of plan: ContainerPlan) -> [ContainerDevice] {
        var result = containerDevices(plan.devices)
        let resources = plan.specification.resources
        // The clients of MPS share memory with each other, and cannot be checkpointed.
        guard let share = resources.gpuShare, plan.isolation == nil, !resources.checkpointsGPUs,
            let device = gpus.devices.first(where: { [$0.sample.index] == plan.devices }),
            device.record.enforcement == .mps, let daemon = gpus.mpsDaemon(of: device.sample)
        else { return result }
        result[0].folders = [Self.mpsPipeFolder: daemon.pipeFolder, "/dev/shm": daemon.sharedMemoryFolder]
        result[0].variables = MPSDaemon.variables(limit: share, pipeFolder: Self.mpsPipeFolder)
        return result
    }

    func containerDevices(_ indexes: [Int]) -> [ContainerDevice] {
        let samples = gpus.devices.map(\.sample)
        return indexes.map { index in
            samples.first { $0.index == index }.map { ContainerDevice($0) }
                ?? ContainerDevice(number: index, name: String(index), files: [])
        }
    }
}

extension ContainerDevice {
    /// Describes a GPU of the inventory.
    package init(_ device: DeviceSample) {
        let files: [String?] =
            switch device.vendor {
            case .amd: [device.minor.map { "/dev/dri/card\($0)" }, device.renderMinor.map { "/dev/dri/renderD\($0)" }]
            case .nvidia: [device.minor.map { "/dev/nvidia\($0)" }]
            }
        let name = device.slice.map { "\($0.card):\($0.slot)" } ?? String(device.index)
        self.init(number: device.index, name: name, files: files.compactMap(\.self))
        uuid = device.uuid
    }
}
