internal import CNVML
internal import ClusterModel
internal import LinuxSystem
internal import ResourceSamples

// The memory and utilization of each process on a device.
extension NVML {
    private static let utilizationWindow = Duration.seconds(5)

    func processes(_ device: godwit_nvml_device) -> [DeviceSample.Process] {
        var found: [UInt32: DeviceSample.Process] = [:]
        // A process can be in several lists, each time with all of its memory.
        for kind in ["Graphics", "Compute", "MPSCompute"] {
            // Prefer `_v2`, because `_v3` writes longer entries with drivers 535.43 to 535.86.
            let name = "nvmlDeviceGet\(kind)RunningProcesses"
            guard let call: godwit_nvml_device_processes = unsafe symbol(name + "_v2") ?? symbol(name + "_v3") else {
                continue
            }
            let entries = Self.list(of: godwit_nvml_process()) { unsafe call(device, &$1, &$0) }
            for entry in entries ?? [] {
                let memory = entry.used_memory == .max ? nil : Self.amount(entry.used_memory)
                found[entry.pid] = DeviceSample.Process(id: Int32(clamping: entry.pid), memory: memory)
                found[entry.pid]?.isMPSClient = kind == "MPSCompute"
            }
        }
        if !found.isEmpty, let utilization = unsafe utilizationByProcess(device) {
            // The driver leaves out idle processes, and attributes the work of an MPS client to the MPS server.
            for (pid, process) in found {
                found[pid]?.utilization = utilization[pid] ?? (process.isMPSClient ? nil : 0)
            }
        }
        return found.values.sorted { $0.id < $1.id }
    }

    private func utilizationByProcess(_ device: godwit_nvml_device) -> [UInt32: Double]? {
        guard let call: godwit_nvml_device_process_utilization = unsafe symbol("nvmlDeviceGetProcessUtilization") else {
            return nil
        }
        let since = UInt64(max(0, (WallClock.now() - Self.utilizationWindow).seconds) * 1e6)
        let samples = Self.list(of: godwit_nvml_process_utilization()) { unsafe call(device, &$0, &$1, since) }
        guard let samples else { return nil }
        var ratios: [UInt32: [Double]] = [:]
        for sample in samples {
            let percent = max(sample.compute, sample.encoder, sample.decoder)
            // Some drivers return invalid samples.
            if percent <= 100 { ratios[sample.pid, default: []].append(Double(percent) / 100) }
        }
        return ratios.mapValues { $0.reduce(0, +) / Double($0.count) }
    }

    /// Repeats a query with a larger buffer until the list fits; returns nil if the query fails.
    ///
    /// One retry may not be enough, because the list can grow between two calls.
    private static func list<Entry>(of blank: Entry, _ call: (inout [Entry], inout UInt32) -> Int32) -> [Entry]? {
        var capacity: UInt32 = 64
        for _ in 0..<4 {
            var entries = [Entry](repeating: blank, count: Int(capacity))
            var count = capacity
            let code = call(&entries, &count)
            if code == GODWIT_NVML_SUCCESS { return Array(entries.prefix(Int(count))) }
            if code == GODWIT_NVML_NOT_FOUND { return [] }
            guard code == GODWIT_NVML_INSUFFICIENT_SIZE, count <= 1 << 16 else { return nil }
            capacity = max(count, capacity) + 16
        }
        return nil
    }
}
