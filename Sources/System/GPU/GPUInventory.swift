package import ClusterModel
internal import LinuxSystem
package import ResourceSamples
internal import Synchronization

/// Lists this machine's GPUs and their current usage.
///
/// NVIDIA devices are read through NVML, with `nvidia-smi` as a fallback. AMD devices are read from sysfs. A driver
/// call can hang for ever, so calls run on a separate thread with a timeout.
package final class GPUInventory: Sendable {
    private typealias QueryResult = Result<[DeviceSample], GPUError>
    private struct State {
        var waiters: [UInt64: CheckedContinuation<[DeviceSample], any Error>] = [:]
        var lastWaiterID: UInt64 = 0
        var isQuerying = false
        /// The last known number of NVIDIA cards, which keeps the indices of AMD cards stable if NVIDIA's driver fails.
        var nvidiaCount = 0
        /// The errors not yet collected; a set, so that a burst of equal errors does not grow it.
        var errors: Set<XIDError> = []
        /// The number of memory limit calls in progress.
        var limitCalls = 0
    }
    private enum Source: Sendable {
        case library(NVML)
        case tool(NVIDIATool)
        case none(GPUError)
    }
    private struct DriverState: Sendable {
        var library: String
        var tool: String
        var source: Source?
        var driverVersion: String?
    }

    private let state = Mutex(State())
    private let driverState: Mutex<DriverState>
    private let amd: AMDDevices
    private let timeout: Duration
    private let limitsCgroup: String?
    private let allocation = GPUAllocation(environment: ProcessRunner.environment)

    /// Stores the settings; the driver is opened on first use.
    ///
    /// - Parameters:
    ///   - library: NVIDIA's management library, a name for dlopen(3) or a path.
    ///   - tool: `nvidia-smi`, a name or a path.
    ///   - sysfs: where sysfs is mounted.
    ///   - timeout: the timeout of each driver query.
    ///   - limitsCgroup: a folder of the unified cgroup hierarchy, with which memory limits are probed.
    package init(
        library: String = "libnvidia-ml.so.1",
        tool: String = "nvidia-smi",
        sysfs: String = "/sys",
        timeout: Duration = .seconds(5),
        limitsCgroup: String? = nil
    ) {
        driverState = Mutex(DriverState(library: library, tool: tool))
        amd = AMDDevices(root: sysfs)
        self.timeout = timeout
        self.limitsCgroup = limitsCgroup
    }

    /// All GPUs, NVIDIA's first; in a Slurm job, only those of its allocation.
    ///
    /// - Returns: the samples; a device that cannot be used has a `problem`. If NVIDIA's driver fails or hangs on a
    ///   machine that also has AMD devices, each NVIDIA device reports that failure as its `problem`.
    /// - Throws: ``GPUError`` if NVIDIA's driver fails or hangs, and there are no AMD devices.
    package func devices() async throws -> [DeviceSample] {
        let id = state.withLock { state in
            state.lastWaiterID += 1
            return state.lastWaiterID
        }
        let limit = timeout
        let timer = Task(name: "godwit-gpu-limit") { [weak self] in
            try await Task.sleep(for: limit)
            self?.timeOut(id, after: limit)
        }
        defer { timer.cancel() }
        return try await withCheckedThrowingContinuation { joinQuery(id, $0) }
    }

    /// The version of NVIDIA's driver, such as `580.95.05`; known after ``devices()``.
    package var driverVersion: String? { driverState.withLock { $0.driverVersion } }

    /// Whether a version of NVIDIA's driver can checkpoint a process and restore it on another device.
    package static func supportsCheckpoints(driver: String?) -> Bool {
        driver.flatMap { Int($0.prefix { $0 != "." }) } ?? 0 >= 580
    }

    /// The errors that ``devices()`` has collected since the last call.
    package func takeErrors() -> [XIDError] {
        state.withLock { exchange(&$0.errors, with: []) }.sorted { $0.number < $1.number }
    }

    /// Limits a cgroup's memory on a device that `hasMemoryLimits`.
    ///
    /// `cgroup` is the path of the cgroup's folder.
    package func setMemoryLimit(_ limit: ByteCount, on uuid: String, cgroup: String) async throws {
        guard case .library(let library) = driverState.withLock({ $0.source }) else {
            throw GPUError.library(path: "libnvidia-ml", reason: "it is not loaded")
        }
        let timeoutError = GPUError.hanging(seconds: Int(timeout.inSeconds.rounded(.up)))
        guard state.withLock({ $0.limitCalls }) < 64 else { throw timeoutError }
        let (stream, end) = AsyncThrowingStream<Void, any Error>.makeStream()
        try SystemThread.start(name: "godwit-gpu") { [self] in
            state.withLock { $0.limitCalls += 1 }
            defer { state.withLock { $0.limitCalls -= 1 } }
            do { try library.setMemoryLimit(limit, on: uuid, cgroup: cgroup) } catch { end.finish(throwing: error) }
            end.finish()
        }
        let timer = Task(name: "godwit-gpu-limit") { [timeout] in
            try await Task.sleep(for: timeout)
            end.finish(throwing: timeoutError)
        }
        defer { timer.cancel() }
        for try await _ in stream {}
    }

    /// Whether this machine has GPUs that jobs can use, for `godwitd doctor`.
    package func prerequisiteReport() async -> PrerequisiteReport {
        let cost = "Jobs that ask for a GPU are not placed on this node."
        do {
            let devices = try await devices()
            let usable = devices.filter { $0.problem == nil }
            if let broken = devices.first(where: { $0.problem != nil }), usable.isEmpty {
                return .absent("gpu", broken.name, cost: cost, remedy: broken.problem ?? "")
            }
            guard !usable.isEmpty else {
                return .absent(
                    "gpu",
                    "no NVIDIA or AMD device",
                    cost: cost,
                    remedy: allocation == nil
                        ? "Nothing to do on a machine without a GPU; otherwise install the NVIDIA or amdgpu driver."
                        : "In a Slurm job, request GPUs with --gres, or name them in CUDA_VISIBLE_DEVICES."
                )
            }
            let names = usable.map { "\($0.name) (\($0.memoryTotal))" }.joined(separator: ", ")
            let faults = Set(devices.compactMap(\.problem)).sorted().map { "; not usable: \($0)" }.joined()
            return .present("gpu", names + (driverVersion.map { ", driver \($0)" } ?? "") + faults)
        } catch {
            return .absent(
                "gpu",
                "\(error)",
                cost: cost,
                remedy: "Repair the driver: nvidia-smi must list the devices."
            )
        }
    }

    // MARK: Queries with a timeout

    private func joinQuery(_ id: UInt64, _ continuation: CheckedContinuation<[DeviceSample], any Error>) {
        let startsQuery = state.withLock { state in
            state.waiters[id] = continuation
            defer { state.isQuerying = true }
            return !state.isQuerying
        }
        // Later callers join a running query, each with its own timeout, so a hung driver blocks only one thread.
        guard startsQuery else { return }
        do throws(SystemError) {
            try SystemThread.start(name: "godwit-gpu") { [self] in resumeWaiters(query()) }
        } catch {
            resumeWaiters(.failure(.tool(reason: error.description)))
        }
    }

    private func resumeWaiters(_ result: QueryResult) {
        let waiters = state.withLock { state in
            defer { state.waiters = [:] }
            state.isQuerying = false
            return state.waiters
        }
        for continuation in waiters.values { continuation.resume(with: result.mapError { $0 }) }
    }

    private func timeOut(_ id: UInt64, after limit: Duration) {
        guard let continuation = state.withLock({ $0.waiters.removeValue(forKey: id) }) else { return }
        let error = GPUError.hanging(seconds: Int(limit.inSeconds.rounded(.up)))
        continuation.resume(with: withAMD(.failure(error)).mapError { $0 })
    }

    private func query() -> QueryResult {
        do {
            let devices = try nvidiaDevices()
            state.withLock { $0.nvidiaCount = Set(devices.map(\.card)).count }
            return withAMD(.success(devices))
        } catch let error as GPUError {
            return withAMD(.failure(error))
        } catch {
            return withAMD(.failure(.tool(reason: "\(error)")))
        }
    }

    /// Adds the AMD devices, which stay usable even if NVIDIA's driver fails.
    private func withAMD(_ nvidia: QueryResult) -> QueryResult {
        var amdDevices = amd.devices().filter { allocation?.contains($0) ?? true }
        var devices: [DeviceSample] = []
        switch nvidia {
        case .success(let found): devices = found.filter { allocation?.contains($0) ?? true }
        case .failure(let error):
            if amdDevices.isEmpty { return nvidia }
            devices = (0..<max(1, state.withLock { $0.nvidiaCount })).map { index in
                DeviceSample(
                    vendor: .nvidia,
                    index: index,
                    uuid: "",
                    name: "unknown NVIDIA GPU",
                    problem: error.description
                )
            }
        }
        let first = (devices.map(\.card).max() ?? -1) + 1
        for index in amdDevices.indices { amdDevices[index].index += first }
        return .success(devices + amdDevices)
    }

    private func nvidiaDevices() throws -> [DeviceSample] {
        switch source() {
        case .library(let library):
            // Read the errors first, so that the samples include the driver's recovery action for them.
            let errors = library.takeErrors()
            defer { state.withLock { $0.errors.formUnion(errors) } }
            return try library.devices(limitsCgroup: limitsCgroup)
        case .tool(let tool): return try tool.devices()
        // A missing library means no NVIDIA driver; a library that fails to initialize is reported.
        case .none(.library): return []
        case .none(let error): throw error
        }
    }

    /// Returns the cached source, or searches again if there is none, because a driver may be installed later.
    private func source() -> Source {
        let settings = driverState.withLock { $0 }
        switch settings.source {
        case .library, .tool: return settings.source ?? .none(.library(path: settings.library, reason: ""))
        case .none?, nil: break
        }
        let tool = NVIDIATool(program: settings.tool)
        let found: Source
        do throws(GPUError) {
            let library = try NVML(path: settings.library)
            let version = library.driverVersion
            driverState.withLock { $0.driverVersion = version }
            found = .library(library)
        } catch {
            found = tool.isInstalled ? .tool(tool) : .none(error)
        }
        driverState.withLock { $0.source = found }
        return found
    }
}
