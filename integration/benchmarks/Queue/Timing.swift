import JobModel
import Containers
import Glibc
import LinuxSystem

/// Does something `count` times, in so many lanes at once; the body is told its number and its lane.
func inLanes(_ lanes: Int, count: Int, _ body: @escaping @Sendable (Int, Int) async throws -> Void) async throws {
    try await withThrowingDiscardingTaskGroup { group in
        for lane in 0..<lanes {
            group.addTask { for number in stride(from: lane, to: count, by: lanes) { try await body(number, lane) } }
        }
    }
}

/// The rate at which the body does `count` things.
func perSecond(_ what: String, count: Int, _ body: () async throws -> Void) async throws -> Double {
    let began = ContinuousClock.now
    try await body()
    let rate = Double(count) / began.duration(to: .now).inSeconds
    say("  \(what): \(figure(rate)) a second\n")
    return rate
}

extension BenchmarkCluster {
    /// Containers a second that runc runs from bundles that are made once.
    func plainRate(lanes: Int, count: Int) async throws -> Double {
        let runs = try await plainContainers(["true"], count: lanes).map(\.wholeRun)
        return try await perSecond("runc", count: count) {
            try await inLanes(lanes, count: count) { _, lane in try await runs[lane].timed() }
        }
    }
}

extension ProgramCommand {
    /// Runs it and reads all that it prints; the times are seconds from its start.
    @discardableResult
    func timed() async throws -> (firstLine: Double, whole: Double, lines: Int) {
        try Task.checkCancellation()
        return try await onThread { Result { try timedOnThisThread() } }.get()
    }

    private func timedOnThisThread() throws -> (firstLine: Double, whole: Double, lines: Int) {
        let began = ContinuousClock.now
        let (pid, output): (Int32, Int32) = try OwnedDescriptor.pipe().take { (reading, writing) throws(SystemError) in
            (try ProcessRunner.spawn(self, standardOutput: writing.rawValue, standardError: 2), reading.release())
        }
        defer { close(output) }
        var (firstLine, lines) = (0.0, 0)
        var buffer = [UInt8](repeating: 0, count: 65536)
        while case let count = unsafe read(output, &buffer, buffer.count), count > 0 {
            if lines == 0 { firstLine = began.duration(to: .now).inSeconds }
            lines += buffer[..<count].count { $0 == 10 }
        }
        let exit = try ProcessControl.waitForChild(pid)
        guard exit.isSuccess else { throw BenchmarkFailure("\(program) \(arguments.joined(separator: " ")): \(exit)") }
        return (firstLine, began.duration(to: .now).inSeconds, lines)
    }
}
