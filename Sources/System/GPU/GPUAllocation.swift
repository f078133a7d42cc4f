internal import ResourceSamples

/// The GPUs that Slurm has given to the job in which the agent runs.
///
/// Unless a site sets `ConstrainDevices`, the drivers also list the GPUs of other jobs.
struct GPUAllocation: Sendable {
    private let nvidia: [String]
    private let amd: [String]

    /// Reads `NAME=VALUE` entries; nil outside a Slurm job.
    init?(environment: [String]) {
        func list(_ name: String) -> [String]? {
            let entry = environment.first { $0.hasPrefix(name + "=") }
            return entry?.dropFirst(name.count + 1).split(separator: ",").map(String.init)
        }
        guard list("SLURM_JOB_ID") != nil else { return nil }
        let numbersOnNode = list("SLURM_STEP_GPUS") ?? list("SLURM_JOB_GPUS")
        // Under `ConstrainDevices`, NVML and the vendors' variables count only the job's GPUs, but sysfs has them all.
        nvidia = list("CUDA_VISIBLE_DEVICES") ?? numbersOnNode ?? []
        amd = numbersOnNode ?? list("ROCR_VISIBLE_DEVICES") ?? []
    }

    /// Whether a device, numbered among those of its vendor, belongs to the allocation.
    func contains(_ device: DeviceSample) -> Bool {
        let names = device.vendor == .nvidia ? nvidia : amd
        return names.contains(device.uuid) || names.contains(String(device.index))
    }
}
