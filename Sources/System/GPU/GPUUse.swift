package import ClusterModel
package import ResourceSamples

/// One job's use of one GPU.
package struct GPUUse: Sendable, Equatable {
    package var memory = ByteCount.zero
    /// The utilization from 0 to 1; nil if the driver does not report it.
    package var utilization: Double?
    /// The job's processes that are MPS clients.
    package var mpsClients: [Int32]

    /// Sums up the usage of a job's processes.
    ///
    /// If `isShared`, the load of the whole device is not attributed to the job.
    package init(of processes: Set<Int32>, on device: DeviceSample, isShared: Bool) {
        let jobProcesses = device.processes.filter { processes.contains($0.id) }
        // Bounded, so that a driver's invalid numbers cannot overflow the sum.
        for process in jobProcesses { memory = memory + min(process.memory ?? .zero, .gibibytes(1 << 16)) }
        mpsClients = jobProcesses.filter(\.isMPSClient).map(\.id)
        let utilizations = jobProcesses.compactMap(\.utilization)
        if utilizations.count == jobProcesses.count { utilization = min(1, utilizations.reduce(0, +)) }
        if let deviceUtilization = device.utilization, !isShared || deviceUtilization == 0 {
            utilization = max(deviceUtilization, utilization ?? 0)
        }
    }
}
