import JobModel

/// Read access to a real cluster through the JSON output of `godwit`.
package protocol ClusterSource {
    /// The output of `godwit` for these arguments, or nil if the object no longer exists.
    func answer(to arguments: [String]) throws -> [UInt8]?
    /// Decodes JSON, which this module cannot do itself because it does not import Foundation.
    func decode<Value: Decodable>(_ type: Value.Type, from json: [UInt8]) throws -> Value
}

extension ClusterSource {
    func queryIfPresent<Reply: Decodable>(_ arguments: String...) throws -> Reply? {
        try answer(to: arguments).map { try read($0, of: arguments) }
    }

    func query<Reply: Decodable>(_ arguments: String...) throws -> Reply {
        guard let json = try answer(to: arguments) else {
            throw TableProblem("`godwit \(arguments.joined(separator: " "))` finds nothing; run it to see why.")
        }
        return try read(json, of: arguments)
    }

    func read<Reply: Decodable>(_ json: [UInt8], of arguments: [String]) throws(TableProblem) -> Reply {
        do { return try decode(Reply.self, from: json) } catch {
            throw TableProblem(
                "The output of `godwit \(arguments.joined(separator: " "))` cannot be read; use godwit and godwit-sim of "
                    + "one release. (\("\(error)".prefix(300)))"
            )
        }
    }
}

/// The parts of `proto/control.proto` and `proto/machines.proto` that a replay needs.
///
/// Most fields are optional because the JSON omits zero values.
enum CLIOutput {
    struct Jobs: Decodable { var jobs: [Job]? }

    struct Job: Decodable {
        var id, name: String
        var parentId, node, user, account: String?
        var submittedUnixSeconds: Double
        var startedUnixSeconds, endedUnixSeconds, deadlineUnixSeconds: Double?
        var consumedCpuSeconds, longestRunSeconds, runSeconds: Double?
        var memberCount: UInt16?
        /// Set only for arrays, schedules and workflows, which have no container of their own.
        var counts: Counts?
    }

    struct Counts: Decodable { var done, failed, left: UInt32? }

    struct JobShowOutput: Decodable { var specificationJson: String }

    struct Specification: Decodable {
        var resources: Resources?
        var schedule: IgnoredValue?
    }

    struct Resources: Decodable { var cpus, memory, gpus: Amount? }

    struct IgnoredValue: Decodable {}

    struct Nodes: Decodable { var nodes: [Node]? }

    struct Node: Decodable {
        var name: String
        var role, state: String?
        var capacityVcpus: Double?
        var memoryBytes: Amount?
        var gpus: [Device]?
    }

    struct Device: Decodable { var memoryBytes: Amount? }

    struct Scale: Decodable {
        var classes: [Class]?
        var machines: [Machine]?
    }

    struct Class: Decodable {
        var name: String
        var vcpus, memoryBytes, gpus, minimum, maximum, spare, spareVcpus, price, dayBudget, monthBudget: Double?
        var idleSeconds, bootSeconds, timedBootSeconds, timedWakeSeconds: Double?
        var bootLimitSeconds, shutdownLimitSeconds, pauseSeconds: Double?
        var gpuMemoryBytes: Double?
        var suspends: Bool?
    }

    struct Machine: Decodable { var name: String }

    /// A number, a text such as `64MiB` or `1024`, or GPUs with a `count`.
    struct Amount: Decodable {
        private struct Devices: Decodable {
            var count, memory: Amount?
            var shared: Bool?
        }

        let value: Double
        /// The requested GPU memory in bytes, if the amount describes a shared GPU.
        var share: Double?

        init(from decoder: any Decoder) throws {
            let single = try decoder.singleValueContainer()
            if let text = try? single.decode(String.self) {
                value = try Double(text) ?? Double(ByteCount(text: text).rawValue)
            } else {
                value = try (try? single.decode(Double.self)) ?? single.decode(Devices.self).count?.value ?? 1
                if let devices = try? single.decode(Devices.self), devices.shared == true {
                    share = devices.memory?.value
                }
            }
            guard (0...0x1p63).contains(value) else { throw TableProblem("\(value) is not a valid amount") }
        }
    }
}
