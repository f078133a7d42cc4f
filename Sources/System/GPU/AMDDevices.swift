internal import ClusterModel
internal import LinuxSystem
package import ResourceSamples

/// Reads AMD GPUs from the amdgpu driver's sysfs files (Documentation/gpu/amdgpu), which needs no library or tool.
package struct AMDDevices: Sendable {
    private static let pciVendorID = "0x1002"

    private let root: String
    private var kfd: String { root + "/class/kfd/kfd" }

    /// Creates a reader.
    ///
    /// Tests pass a fake sysfs folder as `root`.
    package init(root: String = "/sys") { self.root = root }

    /// Lists all cards and their partitions in card order; empty if the driver is not loaded.
    package func devices() -> [DeviceSample] {
        let folder = root + "/class/drm"
        let cards = ((try? FileSystem.list(folder)) ?? []).compactMap { name -> Int? in
            // card0-DP-1 and the like are outputs of a card.
            name.hasPrefix("card") ? Int(name.dropFirst(4)) : nil
        }.sorted()
        var samples: [DeviceSample] = []
        var lastCard: Int?
        for card in cards {
            let device = "\(folder)/card\(card)/device"
            if line(device + "/vendor") == Self.pciVendorID, let total = number(device + "/mem_info_vram_total") {
                lastCard = samples.count
                samples.append(sample(card: card, device: device, total: total, index: samples.count))
            } else if let lastCard, line(device + "/vendor") == nil, let total = partitionMemory(device: device) {
                // A card is its own first partition. The others follow it as platform devices (`amdgpu_xcp_N`), of
                // which only those in use are in the topology.
                var partition = sample(card: card, device: device, total: total, index: samples.count)
                partition.name = samples[lastCard].name
                partition.uuid = "\(samples[lastCard].uuid)-\(samples.count - lastCard)"
                samples.append(partition)
                for index in [lastCard, partition.index] {
                    samples[index].memoryTotal = partition.memoryTotal
                    samples[index].memoryUsed = samples[index].processes.compactMap(\.memory).reduce(.zero, +)
                    samples[index].utilization = nil
                }
            }
        }
        return samples
    }

    private func partitionMemory(device: String) -> UInt64? {
        topologyNode(device: device).flatMap { property("size_in_bytes", in: $0 + "/mem_banks/0") }
    }

    private func sample(card: Int, device: String, total: UInt64, index: Int) -> DeviceSample {
        let sensors = ((try? FileSystem.list(device + "/hwmon")) ?? []).map { "\(device)/hwmon/\($0)" }
        func sensor(_ name: String) -> Double? {
            sensors.lazy.compactMap { number("\($0)/\(name)") }.first.map { Double($0) }
        }
        let events = (try? FileSystem.readText(device + "/uevent")) ?? ""
        let address = events.split(separator: "\n").first { $0.hasPrefix("PCI_SLOT_NAME=") }.map { $0.dropFirst(14) }
        let identity = line(device + "/unique_id") ?? address.map { "pci-\($0)" } ?? "card\(card)"
        return DeviceSample(
            vendor: .amd,
            index: index,
            uuid: identity,
            name: line(device + "/product_name") ?? "AMD GPU \(line(device + "/device") ?? "of unknown kind")",
            minor: card,
            renderMinor: renderMinors(device: device).min().map { Int($0) },
            utilization: number(device + "/gpu_busy_percent").map { Double(min($0, 100)) / 100 },
            memoryTotal: .bytes(Int64(clamping: total)),
            memoryUsed: .bytes(Int64(clamping: number(device + "/mem_info_vram_used") ?? 0)),
            // Millidegrees and microwatts (Documentation/hwmon/sysfs-interface).
            temperatureCelsius: sensor("temp1_input").map { $0 / 1000 },
            powerWatts: (sensor("power1_average") ?? sensor("power1_input")).map { $0 / 1_000_000 },
            processes: processes(device: device)
        )
    }

    /// Lists compute processes from the kfd driver, whose topology maps its own device IDs to render nodes.
    private func processes(device: String) -> [DeviceSample.Process] {
        guard let node = topologyNode(device: device), let identity = number(node + "/gpu_id") else { return [] }
        return ((try? FileSystem.list(kfd + "/proc")) ?? []).compactMap { Int32($0) }.sorted().compactMap { pid in
            guard let used = number("\(kfd)/proc/\(pid)/vram_\(identity)") else { return nil }
            return DeviceSample.Process(id: pid, memory: .bytes(Int64(clamping: used)))
        }
    }

    private func renderMinors(device: String) -> Set<UInt64> {
        Set(
            ((try? FileSystem.list(device + "/drm")) ?? []).compactMap { name in
                name.hasPrefix("renderD") ? UInt64(name.dropFirst(7)) : nil
            }
        )
    }

    /// The folder that describes a device in the topology of the kfd driver.
    private func topologyNode(device: String) -> String? {
        let minors = renderMinors(device: device)
        let nodes = kfd + "/topology/nodes"
        return ((try? FileSystem.list(nodes)) ?? []).map { "\(nodes)/\($0)" }.first { node in
            property("drm_render_minor", in: node).map(minors.contains) ?? false
        }
    }

    private func property(_ name: String, in folder: String) -> UInt64? {
        let lines = ((try? FileSystem.readText(folder + "/properties")) ?? "").split(separator: "\n")
        return lines.first { $0.hasPrefix(name + " ") }.flatMap { UInt64($0.dropFirst(name.count + 1)) }
    }

    private func line(_ path: String) -> String? {
        guard let text = try? FileSystem.readLine(path), !text.isEmpty else { return nil }
        return text
    }

    private func number(_ path: String) -> UInt64? { line(path).flatMap { UInt64($0) } }
}
