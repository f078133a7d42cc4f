package import ClusterModel
package import ResourceSamples

/// The driver version, devices and device memory of a job whose GPUs were suspended; stored with its checkpoint.
package struct GPUSnapshot: Sendable, Codable {
    struct Device: Sendable, Codable {
        var uuid: String
        var model: String
        var memory: ByteCount
    }

    var driver: String?
    var devices: [Device]

    /// Records how much memory the processes hold on each of the job's devices.
    package init(of processes: [Int32], on samples: [DeviceSample], driver: String?) {
        self.driver = driver
        devices = samples.map { Device(uuid: $0.uuid, model: $0.name, memory: $0.memory(heldBy: processes)) }
    }

    /// The amount of device memory that is copied to the host.
    ///
    /// It is clamped, because an imported checkpoint is untrusted.
    package var memory: ByteCount {
        devices.reduce(ByteCount.zero) { $0 + min(max(.zero, $1.memory), .gibibytes(1 << 16)) }
    }

    /// Maps each checkpointed device to one of the job's current devices; empty if they are unchanged.
    ///
    /// Throws if the driver, a model or the free memory does not match. Memory that `processes` already hold counts as
    /// free.
    package func mapping(
        onto samples: [DeviceSample],
        driver: String?,
        processes: [Int32] = []
    ) throws -> [String: String] {
        guard driver == self.driver else {
            throw CUDAError(
                "the job needs NVIDIA's driver \(self.driver ?? "unknown"), and the node has \(driver ?? "none")"
            )
        }
        var unmatchedDevices: [DeviceSample] = samples.filter { sample in !devices.contains { $0.uuid == sample.uuid } }
        var mapping: [String: String] = [:]
        for device in devices {
            var found: DeviceSample? = samples.first { $0.uuid == device.uuid }
            if found == nil, let index = unmatchedDevices.firstIndex(where: { $0.name == device.model }) {
                found = unmatchedDevices.remove(at: index)
            }
            guard let target = found else {
                throw CUDAError("the job needs a GPU of the model \(device.model), and was given none")
            }
            let free: ByteCount = target.memoryTotal - target.memoryUsed + target.memory(heldBy: processes)
            guard device.memory <= max(.zero, free) else {
                throw CUDAError(
                    "the job needs \(device.memory) on GPU \(target.index), which has \(max(.zero, free)) free; "
                        + "nvidia-smi on the node shows what uses it"
                )
            }
            mapping[device.uuid] = target.uuid
        }
        return mapping.allSatisfy { $0.key == $0.value } ? [:] : mapping
    }
}

extension DeviceSample {
    /// The device memory that the processes hold.
    ///
    /// If the driver reports no amount for one of them, all used memory is counted.
    fileprivate func memory(heldBy ids: [Int32]) -> ByteCount {
        let amounts: [ByteCount] = processes.filter { ids.contains($0.id) }.map { $0.memory ?? memoryUsed }
        return min(memoryUsed, amounts.reduce(ByteCount.zero, +))
    }
}
