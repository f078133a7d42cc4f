import ArgumentParser
import ClusterSim
import LinuxSystem

/// Runs the same seeds in a second process, whose digests show whether the simulation is deterministic.
final class SecondRun {
    private let output: OwnedDescriptor
    private var unreadBytes: [UInt8] = []

    /// Starts this program again.
    init(seeds: String, profile: ClusterProfile.Name, agents: Int?, flags: [String]) throws {
        var arguments = ["cluster", "--digests", "--seeds", seeds, "--profile", profile.rawValue]
        arguments += flags
        if let agents { arguments += ["--agents", "\(agents)"] }
        let command = ProgramCommand("/proc/self/exe", arguments)
        output = try OwnedDescriptor.pipe().take { reading, writing in
            _ = try ProcessRunner.spawn(command, standardOutput: writing.rawValue, standardError: 2)
            return reading
        }
    }

    /// Reads the digest of the next seed, and throws if the other process has exited or reports another seed.
    func digest(of seed: UInt64) throws -> UInt64 {
        while true {
            if let end = unreadBytes.firstIndex(of: UInt8(ascii: "\n")) {
                let fields = String(decoding: unreadBytes[..<end], as: UTF8.self).split(separator: " ").map {
                    UInt64($0)
                }
                unreadBytes.removeFirst(end + 1)
                guard fields.count == 2, fields[0] == seed, let digest = fields[1] else {
                    throw ValidationError("The second process reported a seed other than \(seed).")
                }
                return digest
            }
            let chunk = try output.read(upTo: 4096)
            guard !chunk.isEmpty else { throw ValidationError("The second process ended before seed \(seed).") }
            unreadBytes += chunk
        }
    }
}
