import JobModel
import LinuxSystem

/// A host whose containers consist of this machine's processes.
protocol ProcessHost: Sendable {
    func processes(of job: JobID) -> [Int32]
}

extension SystemContainerHost: ProcessHost {}

/// Estimates a container's CPU pressure on a kernel without pressure stall information (PSI).
///
/// A thread that waits for CPU is runnable, and one that waits for I/O is not. The mean number of runnable threads
/// minus the vCPUs used is therefore the number of threads that wait for CPU.
struct RunQueueMeter {
    /// The most threads that one sample reads.
    private static let threadLimit = 128
    /// The weight of a sample in the moving average.
    private static let sampleWeight = 0.2
    /// Smaller allocations are not sampled, which bounds the containers that are read per vCPU.
    private static let minimumAllocation = 0.05
    /// A node with fewer unused vCPUs than this counts as busy.
    private static let spareThreshold = 0.5
    /// A container that uses this part of its allocation is known to want CPU.
    private static let fullUse = 0.85

    private var waitingThreads = 0.0
    /// The estimated fraction of time in which a thread waits for CPU; nil if the last sample counted no threads.
    private(set) var pressure: Double?

    /// Adds a sample; it counts threads only if the container stays below its allocation on a busy node.
    mutating func add(usage: VCPUCount, allocation: VCPUCount, spare: Double, runnableThreads: () -> Int?) {
        pressure = nil
        guard spare < Self.spareThreshold, allocation.rawValue >= Self.minimumAllocation,
            usage.rawValue < Self.fullUse * allocation.rawValue, let runnable = runnableThreads()
        else { return }
        waitingThreads += Self.sampleWeight * (min(1, Double(runnable) - usage.rawValue) - waitingThreads)
        pressure = max(0, waitingThreads)
    }

    /// The threads of these processes that run or wait for CPU; nil if there are no threads, or too many.
    static func runnableThreads(of processes: some Sequence<Int32>) -> Int? {
        var paths: [String] = []
        for process in processes {
            let folder = "/proc/\(process)/task"
            // Unlike `stat`, `status` does not block while the process is in execve(2).
            paths += ((try? FileSystem.list(folder)) ?? []).map { "\(folder)/\($0)/status" }
            guard paths.count <= threadLimit else { return nil }
        }
        guard !paths.isEmpty else { return nil }
        return paths.count { path in
            let lines = ((try? FileSystem.read(path)) ?? []).split(separator: UInt8(ascii: "\n"), maxSplits: 3)
            return lines.contains { $0.starts(with: "State:\tR".utf8) }
        }
    }
}
