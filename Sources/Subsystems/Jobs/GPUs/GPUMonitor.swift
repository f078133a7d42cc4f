import AgentConfiguration
package import ClusterModel
import GPU
import LinuxSystem
import Logging
import ResourceSamples
import Storage
import Synchronization

/// The newest reading of this node's GPUs, with their health and the limits that each supports.
package final class GPUMonitor: Sendable {
    struct Device: Sendable {
        var sample: DeviceSample
        /// The device as it appears in the node's record.
        var record: GPUDevice
    }

    private struct State {
        var health: GPUHealth
        var devices: [Device] = []
        var hasDriverFailed = false
        /// The devices whose MPS daemon answered, and when that was.
        var mps: (devices: Set<String>, time: ContinuousClock.Instant)?
        /// The devices for which the driver reports no memory usage per process.
        var unmeasuredDevices: Set<String> = []
    }

    let inventory: GPUInventory
    let configuration: GPUConfiguration
    /// This file is in the runtime folder, so that an error survives an agent restart but not a reboot.
    private let healthFile: String
    private let logger: Logger
    private let state: Mutex<State>

    init(_ inventory: GPUInventory, _ configuration: AgentConfiguration, logger: Logger) {
        self.inventory = inventory
        self.configuration = configuration.gpus
        self.logger = logger
        healthFile = configuration.folders.runtime + "/gpu-health.json"
        let text = try? FileSystem.readText(healthFile)
        let stored = text.flatMap { try? StateCoding.decode(GPUHealth.self, from: Array($0.utf8)) }
        state = Mutex(State(health: stored ?? GPUHealth()))
    }

    var devices: [Device] { state.withLock { $0.devices } }
    var hasDriverFailed: Bool { state.withLock { $0.hasDriverFailed } }

    /// The devices as the node registers them.
    package var records: [GPUDevice] { devices.map(\.record) }

    /// Reads the devices and their errors.
    package func refresh() async {
        var samples = [DeviceSample]()
        var failure = String?.none
        do { samples = try await inventory.devices() } catch { failure = "\(error)" }
        let errors = failure == nil ? inventory.takeErrors() : []
        for error in errors {
            logger.warning("gpu.error", metadata: ["gpu": "\(error.card)", "xid": "\(error.number)"])
        }
        state.withLock { state in
            state.hasDriverFailed = failure != nil
            if let failure { return state.health.record(failure: failure) }
            state.health.record(samples, errors: errors, at: WallClock.now(), recoveryTime: configuration.recoveryTime)
            for sample in samples where !sample.processes.isEmpty {
                state.unmeasuredDevices.remove(sample.uuid)
                if sample.processes.allSatisfy({ $0.memory == nil }) { state.unmeasuredDevices.insert(sample.uuid) }
            }
        }
        await probeMPS()
        state.withLock { state in
            let previousRecords = state.devices.map(\.record)
            var seen: Set<String> = []
            // A duplicate GPU ID would make the node's whole registration invalid.
            let uniqueSamples = state.health.devices.filter { seen.insert($0.uuid).inserted }
            state.devices = uniqueSamples.map { [state] in Device(sample: $0, record: record(of: $0, state)) }
            guard !errors.isEmpty || previousRecords != state.devices.map(\.record) else { return }
            do {
                let bytes = try StateCoding.encode(state.health)
                try FileSystem.replace(healthFile, with: String(decoding: bytes, as: UTF8.self))
            } catch { logger.warning("gpu.health.unsaved", metadata: ["error": "\(error)"]) }
        }
    }

    func mpsDaemon(of sample: DeviceSample) -> MPSDaemon? {
        configuration.mpsFolder.map { MPSDaemon(folder: $0, device: sample.uuid) }
    }

    private func probeMPS() async {
        let (samples, last) = state.withLock { ($0.health.devices, $0.mps?.time) }
        guard configuration.mpsFolder != nil, last.map({ .now - $0 >= .seconds(10) }) ?? true else { return }
        var mpsDevices: Set<String> = []
        for sample in samples where await mpsDaemon(of: sample)?.isRunning() == true { mpsDevices.insert(sample.uuid) }
        state.withLock { $0.mps = (mpsDevices, .now) }
    }

    private func record(of sample: DeviceSample, _ state: State) -> GPUDevice {
        let kind = GPUKind(model: sample.name, memory: min(sample.memoryTotal, .bytes(1 << 50)))
        var device = GPUDevice(id: sample.uuid, index: sample.index, kind: kind)
        device.parent = sample.slice?.cardUUID
        device.fault = state.health.fault(of: sample, at: WallClock.now())
        device.sharesAcrossAccounts = configuration.shareAcrossAccounts
        let isSupported = GPUInventory.supportsCheckpoints(driver: inventory.driverVersion)
        device.canCheckpoint = sample.vendor == .nvidia && sample.slice == nil && isSupported
        if sample.hasMemoryLimits {
            device.enforcement = .driver
        } else if state.mps?.devices.contains(sample.uuid) == true {
            device.enforcement = .mps
        } else if sample.slice != nil {
            device.enforcement = .hardware
        } else if sample.memoryTotal > .zero, !state.unmeasuredDevices.contains(sample.uuid) {
            device.enforcement = .watch
        }
        return device
    }
}
