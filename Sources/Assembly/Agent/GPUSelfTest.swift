import AgentConfiguration
import GPU
import JobModel
import LinuxSystem
import ResourceSamples

/// Tests each GPU driver feature that the agent relies on, with child processes that run a small CUDA kernel.
///
/// It touches no other process, and changes no setting of a device.
struct GPUSelfTest {
    static let caveat =
        "Godwit's GPU checkpoints have never run on a real GPU in its own tests. Try a checkpoint of a job too."

    /// A feature that this machine lacks; it does not count as a failure.
    private struct Skipped: Error {
        var reason: String
        init(_ reason: String) { self.reason = reason }
    }

    /// The GPU memory limit for the tests, which is enough for a CUDA context and the test kernel's array.
    private static let limit = ByteCount.gibibytes(1)

    private let configuration: AgentConfiguration
    private let criu: String?
    private let cgroups: String?
    private let inventory: GPUInventory
    private(set) var reports: [PrerequisiteReport] = []
    private var timeout: Duration { configuration.gpus.checkpointTimeout }

    init(_ configuration: AgentConfiguration, criu: String?) {
        self.configuration = configuration
        self.criu = criu
        cgroups = Privileges.current.isRoot ? (try? CgroupHierarchy.detect())?.unifiedMountPoint : nil
        inventory = GPUInventory(limitsCgroup: cgroups)
    }

    mutating func run() async {
        var all: [DeviceSample] = []
        await check("gpu", "Install NVIDIA's driver; nvidia-smi must list a device.") { test in
            all = try await test.inventory.devices().filter { $0.vendor == .nvidia && $0.problem == nil }
            // Prefer whole cards, which support more tests than MIG slices, and then the emptiest, to disturb the
            // fewest jobs.
            all.sort { ($0.slice == nil ? 1 : 0, $0.free) > ($1.slice == nil ? 1 : 0, $1.free) }
            guard let first = all.first else { throw CUDAError("no usable NVIDIA device") }
            return "tests GPU \(first.index), \(first.name), with driver \(test.inventory.driverVersion ?? "unknown")"
        }
        guard let device = all.first else { return }
        await check("gpu.kernel", "Install the driver's libcuda and its PTX compiler, and free 2 GiB of the device.") {
            _ = try await $0.worker(on: device)
            return "the driver compiled a kernel, and its results are right"
        }
        guard reports.allSatisfy(\.isPresent) else { return }
        await check(
            "gpu.container",
            "Run `nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml` and `godwitd doctor`."
        ) {
            guard Privileges.current.isRoot else { throw Skipped("needs root") }
            try await GPUContainerTest(configuration: $0.configuration, device: device).run()
            return "the kernel ran in an isolated container, as a user without privileges"
        }
        await check("gpu.sharing", "Use MPS, or the default compute mode: nvidia-smi -c DEFAULT.") {
            try await $0.testSharing(device)
        }
        let monitoringRemedy = "Run the agent as root in the machine's PID namespace."
        await check("gpu.memory", monitoringRemedy) { try await $0.testMemoryMonitoring(device) }
        await check("gpu.utilization", monitoringRemedy) { try await $0.testUtilizationMonitoring(device) }
        await check("gpu.limits.driver", "Share this device only among jobs that trust each other.") {
            try await $0.testDriverLimit(device)
        }
        await check("gpu.limits.mps", "Check the MPS daemon's log, or unset gpus.mpsFolder.") {
            try await $0.testMPSLimit(device)
        }
        await check("gpu.health", "") { _ in
            guard device.reportsErrors else { throw Skipped("the driver reports no XID events for this device") }
            let recovery: String = device.recovery?.rawValue ?? "not reported"
            return "registered for XID events (none was provoked); recovery action: \(recovery)"
        }
        let checkpointRemedy = "Do not set resources.gpus.checkpoint for jobs on this node."
        await check("gpu.suspend", checkpointRemedy) { try await $0.suspendAndResume(device) }
        await check("gpu.remap", checkpointRemedy) { try await $0.remap(device, among: all) }
        await check("gpu.criu", checkpointRemedy) { try await $0.dumpAndRestore(device) }
    }

    private mutating func check(_ name: String, _ remedy: String, _ body: (Self) async throws -> String) async {
        let report: PrerequisiteReport
        do { report = .present(name, try await body(self), isRequired: true) } catch let skipped as Skipped {
            report = .absent(name, skipped.reason, cost: "", remedy: "")
        } catch {
            report = .absent(name, "\(error)", cost: "", remedy: remedy, isRequired: true)
        }
        reports.append(report)
    }

    // MARK: Sharing and limits

    private func testSharing(_ device: DeviceSample) async throws -> String {
        let workers = [try await worker(on: device), try await worker(on: device)]
        for worker in workers { try await compute(worker) }
        return "two processes hold the device at once"
    }

    private func testMemoryMonitoring(_ device: DeviceSample) async throws -> String {
        let worker = try await worker(on: device)
        defer { worker.close() }
        let before: ByteCount = try await usage(of: worker, on: device)?.memory ?? .zero
        try await worker.call(.allocate(bytes: 64 << 20), within: timeout)
        guard let after = try await usage(of: worker, on: device)?.memory, after >= before + .mebibytes(64) else {
            throw CUDAError("the driver does not attribute an allocation to its process")
        }
        return "a process grew from \(before) to \(after), so monitoring can enforce a share"
    }

    private func testUtilizationMonitoring(_ device: DeviceSample) async throws -> String {
        guard device.slice == nil else { throw Skipped("the driver does not measure MIG slices") }
        let worker = try await worker(on: device)
        defer { worker.close() }
        for _ in 1...10 {
            try await compute(worker, for: .milliseconds(500))
            guard let utilization = try await usage(of: worker, on: device)?.utilization, utilization > 0 else {
                continue
            }
            return "a busy process shows \(Int(utilization * 100)) %"
        }
        throw CUDAError("the driver shows a busy process as idle")
    }

    private func testDriverLimit(_ device: DeviceSample) async throws -> String {
        guard device.hasMemoryLimits, let cgroups else {
            throw Skipped("needs driver 615, cgroup v2, root and a whole card")
        }
        // The test cgroup is directly below the root, so that it does not depend on a running agent.
        let cgroup = try CgroupSlice(in: CgroupHierarchy.detect(), path: "/godwit-gpu-test-\(ProcessControl.id)")
        let folder = cgroups + cgroup.path
        let worker = try CUDAHelper()
        let result: Result<String, any Error>
        do {
            try FileSystem.createFolder(folder)
            try await inventory.setMemoryLimit(Self.limit, on: device.uuid, cgroup: folder)
            try FileSystem.writeValue("\(worker.process.pid)", to: folder + "/cgroup.procs")
            result = .success(try await exceedLimit(worker, on: device))
        } catch { result = .failure(error) }
        worker.close()
        _ = try await CUDAHelper.waitForExit(of: worker.process, within: timeout)
        await bestEffort("remove the test cgroup") { try await cgroup.remove() }
        return try result.get()
    }

    private func testMPSLimit(_ device: DeviceSample) async throws -> String {
        guard let folder = configuration.gpus.mpsFolder else { throw Skipped("gpus.mpsFolder is not set") }
        let daemon = MPSDaemon(folder: folder, device: device.uuid)
        guard await daemon.isRunning() else { throw Skipped("no MPS daemon answers in \(daemon.pipeFolder)") }
        var command = CUDAHelper.command(
            variables: MPSDaemon.variables(limit: Self.limit, pipeFolder: daemon.pipeFolder)
        )
        // An MPS client must share the daemon's /dev/shm, so bind-mount it in a new mount namespace.
        let script = #"mount --bind "$0" /dev/shm && exec "$@""#
        let unshareArguments: [String] = [
            "--mount", "sh", "-c", script, daemon.sharedMemoryFolder, "/proc/\(ProcessControl.id)/exe",
        ]
        command.program = "unshare"
        command.arguments = unshareArguments + command.arguments
        return try await exceedLimit(CUDAHelper(command), on: device)
    }

    private func exceedLimit(_ worker: CUDAHelper, on device: DeviceSample) async throws -> String {
        guard device.free > Self.limit + Self.limit else { throw Skipped("needs 2 GiB free on the device") }
        try await load(worker, on: device)
        do { try await worker.call(.allocate(bytes: Int(Self.limit.rawValue)), within: timeout) } catch let error
            as CUDAError where error.isOutOfMemory
        {
            try await compute(worker)
            return "an allocation beyond \(Self.limit) was refused, and the process kept running"
        }
        throw CUDAError("a process got more than its limit of \(Self.limit)")
    }

    // MARK: Checkpoints

    private func suspendAndResume(_ device: DeviceSample) async throws -> String {
        let (worker, driver) = try await suspendedWorker(on: device)
        guard try await usage(of: worker, on: device)?.memory ?? .zero == .zero else {
            throw CUDAError("a suspended process still holds device memory")
        }
        try await runTransition(worker.process.pid, to: .running(devices: [:]), with: driver)
        try await compute(worker)
        return "a process released the device, and got its memory back intact"
    }

    private func remap(_ device: DeviceSample, among all: [DeviceSample]) async throws -> String {
        guard let other = all.first(where: { $0.name == device.name && $0.uuid != device.uuid && $0.free > Self.limit })
        else { throw Skipped("needs a second \(device.name) with 1 GiB free") }
        // The driver requires a mapping for every GPU that the process can see.
        var mapping: [String: String] = [:]
        for card in all where card.slice == nil { mapping[card.uuid] = card.uuid }
        mapping[device.uuid] = other.uuid
        mapping[other.uuid] = device.uuid
        let (worker, driver) = try await suspendedWorker(on: device)
        defer { worker.close() }
        try await runTransition(worker.process.pid, to: .running(devices: mapping), with: driver)
        try await compute(worker)
        guard try await usage(of: worker, on: other) != nil else {
            throw CUDAError("the process is not on GPU \(other.index)")
        }
        return "a process moved from GPU \(device.index) to GPU \(other.index) with its memory intact"
    }

    private func dumpAndRestore(_ device: DeviceSample) async throws -> String {
        guard let criu, Privileges.current.isRoot else { throw Skipped("needs root and a working CRIU") }
        let folder =
            "\(FileSystem.parent(of: configuration.checkpoints.tmpfs))/godwit-gpu-test-\(UInt64.random(in: 0 ... .max))"
        try FileSystem.createFolder(folder, mode: 0o700)
        defer { bestEffort("remove the test folder") { try FileSystem.removeAll(folder) } }
        let (worker, driver) = try await suspendedWorker(on: device)
        defer { worker.close() }
        let pid = worker.process.pid
        let socket: String = FileSystem.linkTarget("/proc/\(pid)/fd/0") ?? ""
        let options: [String] = [
            "--images-dir", folder, "--log-file", "log", "--manage-cgroups=ignore", "--file-locks",
        ]
        func failure(_ step: String) -> CUDAError {
            let lines = ((try? FileSystem.readText(folder + "/log")) ?? "").split(separator: "\n")
            return CUDAError("CRIU could not \(step) the process: \(lines.suffix(3).joined(separator: " "))")
        }
        let dump: [String] = ["dump", "--tree", "\(pid)", "--external", socket.replacing("socket:", with: "unix")]
        guard try await ProcessRunner.run(.tool(criu, dump + options), timeout: .seconds(60)).isSuccess else {
            throw failure("dump")
        }
        _ = try await CUDAHelper.waitForExit(of: worker.process, within: timeout)
        // CRIU remains the parent of the restored process, and passes it the new socket.
        let restored = try CUDAHelper(.tool(criu, ["restore", "--inherit-fd", "fd[0]:\(socket)"] + options))
        do { try await restored.call(.initialize, within: .seconds(60)) } catch { throw failure("restore") }
        try await runTransition(pid, to: .running(devices: [:]), with: driver)
        try await compute(restored)
        return "CRIU dumped and restored a suspended process, and its device memory is intact"
    }

    private func suspendedWorker(on device: DeviceSample) async throws -> (worker: CUDAHelper, driver: CUDAHelper) {
        guard device.slice == nil, GPUInventory.supportsCheckpoints(driver: inventory.driverVersion) else {
            throw Skipped("needs driver 580 and a whole card")
        }
        let worker = try await worker(on: device)
        let driver = try CUDAHelper()
        try await runTransition(worker.process.pid, to: .suspended, with: driver)
        return (worker, driver)
    }

    private func runTransition(_ process: Int32, to goal: GPUTransition.Goal, with driver: CUDAHelper) async throws {
        let transition = GPUTransition([process], to: goal, timeouts: GPUTimeouts(call: timeout, memory: .zero))
        guard try await driver.perform(transition, isMember: { _ in true }) == 1 else {
            throw CUDAError("the driver does not find the process; run the test as root")
        }
    }

    // MARK: Workers

    /// Starts a helper process and runs the test kernel once; the process exits when the result is deallocated.
    private func worker(on device: DeviceSample) async throws -> CUDAHelper {
        // CUDA shows only one MIG slice to a process.
        let variables: [String] = device.slice == nil ? [] : ["CUDA_VISIBLE_DEVICES=\(device.uuid)"]
        let worker = try CUDAHelper(CUDAHelper.command(variables: variables))
        try await load(worker, on: device)
        return worker
    }

    private func load(_ worker: CUDAHelper, on device: DeviceSample) async throws {
        try await worker.call(.loadKernel(device: device.uuid), within: timeout)
        try await compute(worker)
    }

    private func compute(_ worker: CUDAHelper, for duration: Duration = .zero) async throws {
        try await worker.call(.runKernel(duration: duration), within: timeout + duration)
    }

    private func usage(of worker: CUDAHelper, on device: DeviceSample) async throws -> DeviceSample.Process? {
        try await inventory.devices().first { $0.uuid == device.uuid }?.processes.first { $0.id == worker.process.pid }
    }
}

extension DeviceSample {
    fileprivate var free: ByteCount { memoryTotal - memoryUsed }
}
