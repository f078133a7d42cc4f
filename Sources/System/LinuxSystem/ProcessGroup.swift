package import ClusterModel
internal import Glibc
package import ResourceSamples

/// The processes of one container, which are measured, limited, frozen and killed together.
///
/// With a ``Cgroup``, the kernel does this. If the agent cannot create cgroups, the container's shim (its supervisor
/// process) does it instead.
package protocol ProcessGroup: Sendable {
    /// The cgroup's path; empty without a cgroup.
    var path: String { get }
    /// The sorted PIDs; empty if the group is gone.
    func processes() throws -> [Int32]
    /// Returns a function that samples the group's CPU and memory use.
    func makeReader() throws -> @Sendable () throws -> CgroupSample

    /// Sets the group's share of CPU time under contention.
    func setCPUWeight(_ allocation: VCPUCount) throws(SystemError)
    /// Sets or removes the CPU quota.
    func setCPULimit(_ limit: VCPUCount?) throws(SystemError)
    /// The current CPU quota, if any.
    func cpuQuota() throws -> VCPUCount?
    /// Sets or removes the memory limit; fails with EBUSY if more is in use.
    func setMemoryLimit(_ limit: ByteCount?) throws
    /// The current memory limit, if any.
    func memoryLimit() throws -> ByteCount?

    /// Requests a freeze, without waiting.
    func beginFreeze() throws(SystemError)
    /// Whether the freeze has completed.
    func isFrozen() throws -> Bool
    /// Thaws all processes.
    func thaw() throws
    /// Sends SIGKILL to all processes.
    func killAll() throws
}

extension Cgroup: ProcessGroup {
    package func makeReader() throws -> @Sendable () throws -> CgroupSample {
        let sampler = try makeSampler()
        return { try sampler.sample() }
    }

    package func setCPULimit(_ limit: VCPUCount?) throws(SystemError) { try setCPUQuota(limit) }
}

extension ProcessGroup {
    /// Freezes all processes and waits for completion, which takes about 3 ms.
    ///
    /// It polls every 50 µs at first, where CRIU would poll every 100 ms. A process in uninterruptible sleep delays the
    /// freeze. On a timeout or cancellation it thaws the group and throws.
    @concurrent
    package func freeze(timeout: Duration = .seconds(5)) async throws {
        let start = MonotonicClock.nanoseconds()
        try beginFreeze()
        do {
            var pollCount = 0
            while try !isFrozen() {
                let elapsed = Duration.nanoseconds(MonotonicClock.nanoseconds() - start)
                guard elapsed < timeout else {
                    throw SystemError(
                        "freeze",
                        path,
                        code: ETIMEDOUT,
                        remedy:
                            "A process did not stop within \(timeout.text): it probably waits for storage or a network file system."
                    )
                }
                pollCount += 1
                if elapsed < .milliseconds(20) {
                    MonotonicClock.sleepThread(for: .microseconds(50))
                } else {
                    try await Task.sleep(for: .milliseconds(1))
                }
                // A v1 cgroup whose processes fork can stay FREEZING until the request is repeated (cgroup-v1/freezer).
                if pollCount.isMultiple(of: 64) { try beginFreeze() }
            }
        } catch {
            bestEffort("thaw after a failed freeze") { try thaw() }
            throw error
        }
    }

    /// Kills all processes of the group, including newly forked ones, and waits until none is left.
    ///
    /// - Parameter timeout: how long to wait, since a process in uninterruptible sleep cannot be killed.
    /// - Throws: ``SystemError`` with ETIMEDOUT, which names a surviving process.
    @concurrent
    package func kill(timeout: Duration = .seconds(10)) async throws {
        let start = MonotonicClock.nanoseconds()
        var backoff = Backoff(first: .microseconds(200), maximum: .milliseconds(20))
        var survivors: Set<ProcessIdentity> = []
        while true {
            // A process leaves its cgroup a moment before it has ended.
            survivors.formUnion(try processes().compactMap { ProcessIdentity(of: $0) })
            survivors = survivors.filter(\.isAlive)
            guard let first = survivors.first else { return }
            try killAll()
            guard .nanoseconds(MonotonicClock.nanoseconds() - start) < timeout else {
                throw SystemError(
                    "kill all processes of",
                    path,
                    code: ETIMEDOUT,
                    remedy: "\(survivors.count) did not end within \(timeout.text), \(first) among them: "
                        + "look at /proc/\(first.pid)/stack; a hanging file system is the usual cause."
                )
            }
            try await Task.sleep(for: backoff.next())
        }
    }

    /// Sends a signal to each process of the group.
    package func signalAll(_ signal: Int32) throws {
        for pid in try processes() { try? ProcessControl.signal(signal, to: pid) }
    }
}
