package import ClusterModel
package import ResourceSamples
package import WireFormat

/// The facts that a node gossips about itself, in at most 512 bytes ("facts" in `proto/gossip.md`).
///
/// They are informational. Placement and fencing use the replicated state.
package struct NodeFactsSummary: Sendable, Equatable {
    /// The frequently changing values.
    package struct Load: Sendable, Equatable {
        /// vCPUs that jobs may have.
        package var capacity = VCPUCount.zero
        /// vCPUs allocated to jobs.
        package var allocated = VCPUCount.zero
        /// vCPUs that jobs use.
        package var used = VCPUCount.zero
        package var memoryTotal = ByteCount.zero
        package var memoryUsed = ByteCount.zero
        /// The number of running containers.
        package var containerCount = 0
    }

    /// One GPU.
    package struct Device: Sendable, Equatable {
        package var vendor: DeviceSample.Vendor
        /// The utilization from 0 to 1, in steps of 0.01; nil if the driver does not report it.
        package var utilization: Double?
        package var memoryTotal: ByteCount
        package var memoryUsed: ByteCount
        /// Whether the GPU has a fault and must not be given to jobs.
        package var hasProblem = false

        package init(
            vendor: DeviceSample.Vendor,
            utilization: Double? = nil,
            memoryTotal: ByteCount,
            memoryUsed: ByteCount,
            hasProblem: Bool = false
        ) {
            self.vendor = vendor
            self.utilization = utilization
            self.memoryTotal = memoryTotal
            self.memoryUsed = memoryUsed
            self.hasProblem = hasProblem
        }
    }

    /// Where the agent answers requests, `HOST:PORT`.
    var address = ""
    package var site: SiteID?
    package var role: NodeRole?
    /// The agent's release.
    package var version = ""
    /// The capabilities from `capabilityNames` that this node has.
    package var capabilities: Set<String> = []
    package var load = Load()
    /// The product name of the first GPU.
    package var deviceModel = ""
    /// The node's GPUs, of which at most 16 are sent.
    package var devices: [Device] = []
    /// When the agent started, in seconds since 1970; 0 if unknown.
    package var startedAt: UInt32 = 0
    /// 1 or 2 for the version of the cgroups that containers are in; 0 if unknown.
    package var cgroupVersion: UInt8 = 0
    /// The release of the kernel.
    package var kernel = ""

    package init() {}

    /// The capabilities that can be gossiped.
    ///
    /// A name's index is its bit number on the wire, so append new names and never reorder them.
    ///
    /// Only older agents send `criu.memoryTracking`.
    static let capabilityNames = [
        "cgroup", "cgroup.write", "cgroup.swap", "psi", "tar", "criu", "criu.memoryTracking", "criu.lazyPages",
        "pipeSize", "overlayfs", "tmpfs", "stateSpace", "tun", "userfaultfd", "systemd", "clock", "openFiles", "gpu",
        "kernel", "runc",
    ]

    /// The maximum size of the encoded facts, in bytes.
    static let byteLimit = 512
    private static let deviceLimit = 16
    /// Byte limits of the text fields, so that all fields fit together.
    private static let addressLimit = 120
    private static let versionLimit = 32
    private static let siteLimit = 63
    private static let modelLimit = 48
    private static let kernelLimit = 31

    // MARK: Bytes

    private enum Tag {
        static let address: UInt8 = 1
        static let version: UInt8 = 2
        static let site: UInt8 = 3
        static let role: UInt8 = 4
        static let capabilities: UInt8 = 5
        static let load: UInt8 = 6
        static let deviceModel: UInt8 = 7
        static let devices: UInt8 = 8
        static let startedAt: UInt8 = 9
        static let cgroupVersion: UInt8 = 10
        static let kernel: UInt8 = 11
    }

    /// Encodes the facts, truncating texts and the device list to their limits.
    func encoded() -> [UInt8] {
        var bytes: [UInt8] = []
        func add(_ tag: UInt8, _ value: [UInt8]) {
            guard !value.isEmpty else { return }
            bytes.append(tag)
            bytes.append(UInt8(value.count))
            bytes += value
        }
        add(Tag.address, Self.text(address, Self.addressLimit))
        add(Tag.version, Self.text(version, Self.versionLimit))
        add(Tag.site, site.map { Self.text($0.rawValue, Self.siteLimit) } ?? [])
        add(Tag.role, role.map { [$0 == .worker ? 1 : 2] } ?? [])
        var capabilityBits: UInt64 = 0
        for (number, name) in Self.capabilityNames.enumerated() where capabilities.contains(name) {
            capabilityBits |= 1 << UInt64(number)
        }
        var value: [UInt8] = []
        value.appendInteger(capabilityBits)
        add(Tag.capabilities, capabilityBits == 0 ? [] : value)
        value = []
        for count in [load.capacity, load.allocated, load.used] { value.appendInteger(Self.thousandths(count)) }
        for count in [load.memoryTotal, load.memoryUsed] { value.appendInteger(Self.mebibytes(count)) }
        value.appendInteger(UInt16(clamping: load.containerCount))
        add(Tag.load, load == Load() ? [] : value)
        add(Tag.deviceModel, Self.text(deviceModel, Self.modelLimit))
        value = []
        for device in devices.prefix(Self.deviceLimit) {
            value.append((device.vendor == .nvidia ? 1 : 2) | (device.hasProblem ? 0x80 : 0))
            value.append(device.utilization.map { UInt8(min(100, max(0, ($0 * 100).rounded()))) } ?? 255)
            value.appendInteger(Self.mebibytes(device.memoryTotal))
            value.appendInteger(Self.mebibytes(device.memoryUsed))
        }
        add(Tag.devices, value)
        value = []
        value.appendInteger(startedAt)
        add(Tag.startedAt, startedAt == 0 ? [] : value)
        add(Tag.cgroupVersion, cgroupVersion == 0 ? [] : [cgroupVersion])
        add(Tag.kernel, Self.text(kernel, Self.kernelLimit))
        return bytes
    }

    /// The facts without the load, for other sites, so that traffic between sites does not grow with load changes.
    var crossSiteSummary: NodeFactsSummary {
        var facts = self
        facts.load = Load()
        facts.load.capacity = load.capacity
        facts.load.memoryTotal = load.memoryTotal
        for index in facts.devices.indices {
            facts.devices[index].utilization = nil
            facts.devices[index].memoryUsed = .zero
        }
        return facts
    }

    /// Shortens encoded facts for other sites; empty if they are malformed.
    static func shortened(_ bytes: [UInt8]) -> [UInt8] {
        guard !bytes.isEmpty, let facts = try? decode(bytes.span) else { return [] }
        return facts.crossSiteSummary.encoded()
    }

    /// Decodes facts, skipping unknown tags and any bytes that a newer agent has appended to a field.
    /// - Throws: `DecodeError` if the bytes are malformed.
    package static func decode(_ bytes: Span<UInt8>) throws(DecodeError) -> NodeFactsSummary {
        guard bytes.count <= byteLimit else { throw .tooLong(field: "facts", count: bytes.count, limit: byteLimit) }
        var facts = NodeFactsSummary()
        var offset = 0
        while offset < bytes.count {
            let tag = try bytes.readInteger(UInt8.self, at: &offset)
            let count = Int(try bytes.readInteger(UInt8.self, at: &offset))
            let value = try bytes.readBytes(count, at: &offset)
            try facts.decodeField(tag, value)
        }
        return facts
    }

    private mutating func decodeField(_ tag: UInt8, _ value: [UInt8]) throws(DecodeError) {
        var offset = 0
        switch tag {
        case Tag.address: address = try Self.readText(value, "address")
        case Tag.version: version = try Self.readText(value, "version")
        case Tag.site: site = SiteID(rawValue: try Self.readText(value, "site"))
        case Tag.role:
            let number = try value.span.readInteger(UInt8.self, at: &offset)
            // A role of a newer release is read as nil.
            role = number == 1 ? .worker : number == 2 ? .gateway : nil
        case Tag.capabilities:
            let capabilityBits = try value.span.readInteger(UInt64.self, at: &offset)
            for (number, name) in Self.capabilityNames.enumerated() where capabilityBits >> UInt64(number) & 1 == 1 {
                capabilities.insert(name)
            }
        case Tag.load:
            func vcpus() throws(DecodeError) -> VCPUCount {
                VCPUCount(Double(try value.span.readInteger(UInt32.self, at: &offset)) / 1_000)
            }
            load.capacity = try vcpus()
            load.allocated = try vcpus()
            load.used = try vcpus()
            load.memoryTotal = .mebibytes(Int64(try value.span.readInteger(UInt32.self, at: &offset)))
            load.memoryUsed = .mebibytes(Int64(try value.span.readInteger(UInt32.self, at: &offset)))
            load.containerCount = Int(try value.span.readInteger(UInt16.self, at: &offset))
        case Tag.deviceModel: deviceModel = try Self.readText(value, "model of a device")
        case Tag.devices:
            while offset < value.count {
                let flags = try value.span.readInteger(UInt8.self, at: &offset)
                let percent = try value.span.readInteger(UInt8.self, at: &offset)
                let total = try value.span.readInteger(UInt32.self, at: &offset)
                let used = try value.span.readInteger(UInt32.self, at: &offset)
                devices.append(
                    Device(
                        vendor: flags & 0x7F == 2 ? .amd : .nvidia,
                        utilization: percent <= 100 ? Double(percent) / 100 : nil,
                        memoryTotal: .mebibytes(Int64(total)),
                        memoryUsed: .mebibytes(Int64(used)),
                        hasProblem: flags & 0x80 != 0
                    )
                )
            }
        case Tag.startedAt: startedAt = try value.span.readInteger(at: &offset)
        case Tag.cgroupVersion: cgroupVersion = try value.span.readInteger(at: &offset)
        case Tag.kernel: kernel = try Self.readText(value, "kernel")
        default: break
        }
    }

    private static func text(_ text: String, _ limit: Int) -> [UInt8] {
        var bytes: [UInt8] = []
        for character in text {
            guard bytes.count + character.utf8.count <= limit else { break }
            bytes += character.utf8
        }
        return bytes
    }

    private static func readText(_ bytes: [UInt8], _ field: String) throws(DecodeError) -> String {
        guard let text = String(validating: bytes, as: UTF8.self) else { throw .notText(field: field) }
        return text
    }

    private static func thousandths(_ count: VCPUCount) -> UInt32 {
        UInt32(min(Double(UInt32.max), max(0, (count.rawValue * 1_000).rounded())))
    }

    private static func mebibytes(_ count: ByteCount) -> UInt32 { UInt32(clamping: max(0, count.rawValue >> 20)) }
}
