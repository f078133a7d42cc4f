package import JobModel
import ControlMessages
package import GPU
import LinuxSystem
import Replication
package import ResourceSamples
import ServiceLifecycle

/// Reads the node's memory and GPU devices every few seconds.
package actor ResourceMonitor: Service {
    /// The last reading.
    package struct Reading: Sendable {
        package var memoryTotal = ByteCount.zero
        package var memoryUsed = ByteCount.zero
        package var devices: [DeviceSample] = []
    }

    package private(set) var reading = Reading()
    private let inventory: GPUInventory
    private let period: Duration
    private var readingCount = 0

    /// A GPU scan occupies a thread, so a machine without GPUs is scanned only once in this many readings.
    private static let readingsPerGPUScan = 12

    /// Takes the first reading immediately, so that values are available before `run` starts.
    package init(inventory: GPUInventory, period: Duration = .seconds(5)) async {
        self.inventory = inventory
        self.period = period
        await read()
    }

    package func run() async throws {
        await cancelWhenGracefulShutdown {
            while !Task.isCancelled {
                try? await Ticker.wait(self.period)
                await self.read()
            }
        }
    }

    private func read() async {
        if let memory = try? Machine.memory() {
            reading.memoryTotal = memory.total
            reading.memoryUsed = memory.total - memory.available
        }
        defer { readingCount += 1 }
        guard !reading.devices.isEmpty || readingCount.isMultiple(of: Self.readingsPerGPUScan) else { return }
        if let devices = try? await inventory.devices() { reading.devices = devices }
    }
}

extension DeviceSample {
    var wire: WireDevice {
        var device = WireDevice()
        device.index = UInt32(index)
        device.uuid = uuid
        device.name = name
        device.utilization = utilization ?? -1
        device.memoryBytes = UInt64(max(0, memoryTotal.rawValue))
        device.memoryUsedBytes = UInt64(max(0, memoryUsed.rawValue))
        device.temperatureCelsius = temperatureCelsius ?? 0
        device.powerWatts = powerWatts ?? 0
        return device
    }
}

extension PrerequisiteReport {
    var wire: WireCapability {
        var capability = WireCapability()
        capability.name = name
        capability.isPresent = isPresent
        capability.detail = detail
        capability.cost = isPresent ? "" : cost
        capability.remedy = isPresent ? "" : remedy
        return capability
    }
}
