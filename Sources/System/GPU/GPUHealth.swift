package import ClusterModel
package import ResourceSamples

/// Decides from samples and XID errors which GPUs accept jobs.
///
/// A critical error quarantines a device for the recovery time, which doubles if the device fails again within a day.
/// The type has no clock and does no I/O.
package struct GPUHealth: Sendable, Codable {
    /// The time after a critical error in which a device takes no jobs.
    private struct Quarantine: Codable {
        var error: String
        var end: Timestamp
        /// The number of times that the device has failed again within a day of leaving quarantine.
        var repeats = 0
        /// Whether the driver has asked for a repair.
        ///
        /// The quarantine ends when the driver stops asking.
        var awaitsRepair = false
    }

    /// The latest sample of each device.
    ///
    /// An unreadable device keeps its identity from earlier samples.
    package private(set) var devices: [DeviceSample] = []
    private var quarantines: [String: Quarantine] = [:]

    package init() {}

    /// Records new samples, and the errors since the previous samples.
    package mutating func record(
        _ samples: [DeviceSample],
        errors: [XIDError],
        at now: Timestamp,
        recoveryTime: Duration
    ) {
        devices = samples.flatMap(restoringIdentity)
        quarantines = quarantines.filter { now < $0.value.end + .seconds(86400) }
        for device in devices {
            var quarantine = quarantines[device.uuid]
            if let error = errors.first(where: { $0.isCritical(for: device) }) {
                let repeats = quarantine.map { $0.end <= now ? min($0.repeats + 1, 8) : $0.repeats } ?? 0
                // Keep the first error's text, so that a burst of errors does not cause a burst of state changes.
                let text = quarantine.flatMap { now < $0.end ? $0.error : nil } ?? error.text
                let factor: Int = 1 << repeats
                quarantine = Quarantine(error: text, end: now + recoveryTime * factor, repeats: repeats)
            }
            if let recovery = device.recovery {
                if recovery == .nothing, quarantine?.awaitsRepair == true { quarantine?.end = now }
                quarantine?.awaitsRepair = recovery != .nothing
            }
            quarantines[device.uuid] = quarantine
        }
    }

    /// Marks all devices as unavailable after the driver has failed to answer.
    package mutating func record(failure: String) {
        for index in devices.indices { devices[index].problem = failure }
    }

    private func restoringIdentity(_ sample: DeviceSample) -> [DeviceSample] {
        guard sample.uuid.isEmpty else { return [sample] }
        var knownDevices = devices.filter { $0.vendor == sample.vendor && [$0.index, $0.card].contains(sample.index) }
        if knownDevices.isEmpty {
            knownDevices = [sample]
            knownDevices[0].uuid = "unknown-\(sample.index)"
        }
        for index in knownDevices.indices {
            knownDevices[index].problem = sample.problem
            knownDevices[index].processes = sample.processes
            knownDevices[index].recovery = sample.recovery
        }
        return knownDevices
    }

    /// Why a device takes no jobs; nil when it is healthy.
    package func fault(of device: DeviceSample, at now: Timestamp) -> GPUFault? {
        let error = quarantines[device.uuid].flatMap { now < $0.end || $0.awaitsRepair ? $0.error : nil }
        // A reset fails while any process has the device open, including the agent.
        let reset = "stop the agent, run `nvidia-smi --gpu-reset -i \(device.card)`, and start the agent again."
        var fault: GPUFault
        switch device.recovery {
        case .reboot:
            return GPUFault(error: error ?? "the driver needs a reboot", remedy: "Drain the node and reboot it.")
        case .reset, .drain:
            fault = GPUFault(
                error: error ?? "the driver asks for a reset",
                remedy: "When its jobs have ended, \(reset)"
            )
            if device.recovery == .reset || error != nil { return fault }
        case .nothing, nil:
            if let error {
                let remedy = "It returns by itself after `gpus.recoveryTime`. If the error repeats, \(reset)"
                return GPUFault(error: error, remedy: remedy)
            }
            guard let problem = device.problem else { return nil }
            fault = GPUFault(error: "not available", remedy: String(decoding: problem.utf8.prefix(400), as: UTF8.self))
        }
        fault.keepsJobs = true
        return fault
    }
}
