internal import ClusterModel
internal import LinuxSystem
package import ResourceSamples

/// Reads NVIDIA GPUs through `nvidia-smi`, for machines where the agent cannot load the NVML library.
package struct NVIDIATool: Sendable {
    private let program: String

    /// Names the program; a name without a slash is looked for in `PATH`.
    package init(program: String = "nvidia-smi") { self.program = program }

    /// Whether `nvidia-smi` is installed.
    package var isInstalled: Bool { ProcessRunner.find(program) != nil }

    /// Queries devices and processes, with a timeout of 5 s for each.
    package func devices() throws -> [DeviceSample] {
        let columns = "index,uuid,name,utilization.gpu,memory.total,memory.used,temperature.gpu,power.draw"
        var samples = try Self.parse(devices: query("--query-gpu=\(columns)"))
        // Older drivers reject this query on some boards; the devices are then reported without processes.
        guard let list = try? query("--query-compute-apps=gpu_uuid,pid,used_memory") else { return samples }
        let processes = Self.parse(processes: list)
        for index in samples.indices { samples[index].processes = processes[samples[index].uuid] ?? [] }
        return samples
    }

    private func query(_ option: String) throws -> String {
        let command = ProgramCommand.tool(program, [option, "--format=csv,noheader,nounits"])
        let result = try ProcessRunner.runBlocking(command, timeout: .seconds(5))
        guard result.isSuccess else {
            throw GPUError.tool(
                reason: result.hasTimedOut ? "no answer within 5 s" : "\(result.exit), \(result.errorMessage)"
            )
        }
        return result.outputText
    }

    /// Parses the output of `--query-gpu`.
    package static func parse(devices text: String) throws(GPUError) -> [DeviceSample] {
        var samples: [DeviceSample] = []
        for line in text.split(separator: "\n") {
            let fields = columns(of: line)
            guard fields.count == 8, let index = Int(fields[0]) else {
                throw .tool(reason: "a line \"\(line.prefix(120))\" instead of eight columns")
            }
            samples.append(
                DeviceSample(
                    vendor: .nvidia,
                    index: index,
                    uuid: fields[1],
                    name: fields[2],
                    utilization: Double(fields[3]).map { min(1, max(0, $0 / 100)) },
                    memoryTotal: mebibytes(fields[4]) ?? .zero,
                    memoryUsed: mebibytes(fields[5]) ?? .zero,
                    temperatureCelsius: Double(fields[6]),
                    powerWatts: Double(fields[7])
                )
            )
        }
        return samples
    }

    /// Parses the output of `--query-compute-apps`, by device.
    package static func parse(processes text: String) -> [String: [DeviceSample.Process]] {
        var processes: [String: [DeviceSample.Process]] = [:]
        for line in text.split(separator: "\n") {
            let fields = columns(of: line)
            guard fields.count == 3, let pid = Int32(fields[1]) else { continue }
            processes[fields[0], default: []].append(DeviceSample.Process(id: pid, memory: mebibytes(fields[2])))
        }
        return processes.mapValues { $0.sorted { $0.id < $1.id } }
    }

    /// Parses an amount; nil for `[N/A]` and `[Not Supported]`.
    private static func mebibytes(_ text: String) -> ByteCount? {
        Int64(text).flatMap { $0 >= 0 && $0 < 1 << 40 ? .mebibytes($0) : nil }
    }

    private static func columns(of line: Substring) -> [String] {
        line.split(separator: ",", omittingEmptySubsequences: false).map { field in
            String(field.drop { $0 == " " }.reversed().drop { $0 == " " || $0 == "\r" }.reversed())
        }
    }
}
