package import ClusterModel

/// The identity and current usage of one GPU.
package struct DeviceSample: Sendable, Equatable, Codable {
    /// The manufacturer of a GPU.
    package enum Vendor: String, Sendable, Codable { case nvidia, amd }

    /// One process that holds memory on the device.
    package struct Process: Sendable, Equatable, Codable {
        /// The PID in the host's namespace.
        package var id: Int32
        /// nil when the driver does not report it.
        package var memory: ByteCount?
        /// The process's recent GPU utilization, 0...1; nil if the driver does not report it.
        package var utilization: Double?
        /// Whether the process is a client of NVIDIA's Multi-Process Service (MPS).
        package var isMPSClient = false

        package init(id: Int32, memory: ByteCount?) {
            self.id = id
            self.memory = memory
        }
    }

    /// The location of a MIG slice on its card.
    package struct Slice: Sendable, Equatable, Codable {
        /// The index of its card.
        package var card: Int
        /// The UUID of its card.
        package var cardUUID: String
        /// Its position on the card, from 0.
        package var slot: Int
        /// The GPU instance ID, which identifies the slice in the driver's error events.
        package var instance: UInt32?

        package init(card: Int, cardUUID: String, slot: Int, instance: UInt32?) {
            self.card = card
            self.cardUUID = cardUUID
            self.slot = slot
            self.instance = instance
        }
    }

    /// The recovery action that the driver recommends for a device.
    package enum Recovery: String, Sendable, Codable {
        case nothing, reset, reboot
        /// A reset, but running work may finish first.
        case drain
    }

    package var vendor: Vendor
    /// The device's index on its machine: NVIDIA's devices in the driver's order, then AMD's.
    ///
    /// The MIG slices of card 0 are 100, 101 and so on, so that repartitioning one card renumbers no other device.
    package var index: Int
    /// Stays the same over reboots: `GPU-...` for NVIDIA, the `unique_id` or the PCI address for AMD.
    package var uuid: String
    /// The product name from the driver, for display; not unique.
    package var name: String
    /// The number in `/dev/nvidiaN` or `/dev/dri/cardN`.
    package var minor: Int?
    /// The number in `/dev/dri/renderDN`, the compute device of an AMD GPU; nil for NVIDIA GPUs.
    package var renderMinor: Int?
    /// The recent utilization, 0...1; nil if the driver does not report it, as on MIG.
    package var utilization: Double?
    package var memoryTotal: ByteCount
    package var memoryUsed: ByteCount
    /// The chip's temperature; nil if the driver does not report it.
    package var temperatureCelsius: Double?
    /// The board's average power draw; nil if the driver does not report it.
    package var powerWatts: Double?
    package var processes: [Process]
    /// The reason and remedy if the device is unusable, for example after it fell off the bus.
    ///
    /// Such a device must not be assigned to jobs.
    package var problem: String?
    /// Set for a MIG slice.
    package var slice: Slice?
    /// nil when the driver does not report it.
    package var recovery: Recovery?
    /// Whether the driver can limit a cgroup's memory on this device.
    package var hasMemoryLimits = false
    /// Whether the driver reports its errors (XID events).
    package var reportsErrors = false

    /// The index of the physical card, which for a MIG slice is its parent.
    package var card: Int { slice?.card ?? index }

    package init(
        vendor: Vendor,
        index: Int,
        uuid: String,
        name: String,
        minor: Int? = nil,
        renderMinor: Int? = nil,
        utilization: Double? = nil,
        memoryTotal: ByteCount = .zero,
        memoryUsed: ByteCount = .zero,
        temperatureCelsius: Double? = nil,
        powerWatts: Double? = nil,
        processes: [Process] = [],
        problem: String? = nil
    ) {
        self.vendor = vendor
        self.index = index
        self.uuid = uuid
        self.name = name
        self.minor = minor
        self.renderMinor = renderMinor
        self.utilization = utilization
        self.memoryTotal = memoryTotal
        self.memoryUsed = memoryUsed
        self.temperatureCelsius = temperatureCelsius
        self.powerWatts = powerWatts
        self.processes = processes
        self.problem = problem
    }
}
