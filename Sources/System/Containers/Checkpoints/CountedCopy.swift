internal import LinuxSystem

/// A `dd count=N` that reads large blocks from a device such as `/dev/urandom`.
///
/// A freeze ends such a read early. Other programs read the rest, but `dd` counts the part as a whole block, and so
/// silently copies less.
enum CountedCopy {
    private static let devices = ["/dev/zero", "/dev/full", "/dev/random", "/dev/urandom"]

    /// Whether the arguments of `dd` limit the number of reads, and let a read exceed a page, which is never cut short.
    static func losesBytes(_ arguments: [Substring]) -> Bool {
        let flags = arguments.filter { $0.hasPrefix("iflag=") }.flatMap { $0.dropFirst(6).split(separator: ",") }
        guard arguments.contains(where: { $0.hasPrefix("count=") }), !flags.contains("fullblock") else { return false }
        return arguments.filter { $0.hasPrefix("bs=") || $0.hasPrefix("ibs=") }.contains { argument in
            let size = argument.drop { $0 != "=" }.dropFirst().lowercased()
            let bytes = size.hasSuffix("k") ? UInt16(size.dropLast()).map { Int($0) << 10 } : Int(size)
            return bytes ?? .max > 4096
        }
    }

    static func runs(in process: Int32) -> Bool {
        guard (try? FileSystem.readLine("/proc/\(process)/comm")) == "dd",
            devices.contains(FileSystem.linkTarget("/proc/\(process)/fd/0") ?? ""),
            let line = try? FileSystem.readText("/proc/\(process)/cmdline")
        else { return false }
        return losesBytes(line.split(separator: "\0"))
    }

    /// Whether a frozen process is such a copy, and was or may have been reading.
    static func wasInterrupted(_ process: Int32) -> Bool {
        guard runs(in: process) else { return false }
        // The call's number and its arguments, or "running". `dd` only reads from descriptor 0.
        let call = ((try? FileSystem.readLine("/proc/\(process)/syscall")) ?? "").split(separator: " ")
        return call.count < 2 || call[1] == "0x0"
    }
}

extension ContainerRuntime {
    /// Gives a ``CountedCopy`` two seconds to end before a freeze.
    func waitForCountedCopies(in id: ContainerID) async throws {
        for _ in 0..<100 {
            guard (try? ownProcesses(of: id))?.contains(where: CountedCopy.runs) == true else { return }
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    /// Whether the freeze of a container has shortened a read of a ``CountedCopy``.
    package func hasShortenedRead(_ id: ContainerID) async -> Bool {
        await onThread { (try? self.ownProcesses(of: id))?.contains(where: CountedCopy.wasInterrupted) == true }
    }
}
