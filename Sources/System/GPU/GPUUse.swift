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
        let own = device.processes.filter { processes.contains($0.id) }
        // Bounded, so that a driver's invalid numbers cannot overflow the sum.
        for process in own { memory = memory + min(process.memory ?? .zero, .gibibytes(1 << 16)) }
        mpsClients = own.filter(\.isMPSClient).map(\.id)
        let known = own.compactMap(\.utilization)
        if known.count == own.count { utilization = min(1, known.reduce(0, +)) }
        if let whole = device.utilization, !isShared || whole == 0 { utilization = max(whole, utilization ?? 0) }
    }
}
