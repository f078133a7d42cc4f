import AgentConfiguration
import Checkpointing
import Containers
import FoundationEssentials
import GPU
import JobModel
import LinuxSystem
import ResourceSamples

/// The on-disk record that a container's GPU work may be suspended.
///
/// It is written before CUDA locks the first process, and deleted after the last process is unlocked.
struct GPUSuspension: Codable {
    var snapshot: GPUSnapshot
    /// The processes that may be locked; nil after CRIU has given them new IDs.
    var processes: [Int32]?
    /// The most recent CUDA helper process, which may still be inside a driver call.
    var helper: ProcessIdentity?

    /// The host memory needed: a copy of the device memory, plus the driver's own buffers.
    var hostMemory: ByteCount { snapshot.memory + .mebibytes(256) }

    static func read(_ path: String) throws -> Self? {
        guard FileSystem.exists(path) else { return nil }
        return try JSONDecoder().decode(Self.self, from: Data(try FileSystem.read(path)))
    }

    func write(to path: String) throws {
        try FileSystem.createFolder(FileSystem.parent(of: path), mode: 0o700)
        let text = String(decoding: try JSONEncoder().encode(self), as: UTF8.self)
        try FileSystem.writeAtomically(text, to: path, mode: 0o600)
    }
}

extension SystemContainerHost: GPUCheckpointHost {
    /// The name of the suspension's file beside CRIU's images.
    private static let suspensionName = "godwit-gpus.json"

    /// The suspension's file, which is outside the container's folder because a restore writes it before that folder
    /// exists.
    func gpuSuspensionFile(_ key: ContainerKey) -> String {
        "\(runtime.configuration.runtimeFolder)/suspended-gpus/\(key)"
    }

    func hasSuspendedGPUs(_ key: ContainerKey) -> Bool { FileSystem.exists(gpuSuspensionFile(key)) }

    func suspendGPUs(of key: ContainerKey, for job: JobSpecification, memoryLimit: ByteCount?) async throws -> ByteCount
    {
        let id = id(key)
        let file = gpuSuspensionFile(key)
        let group = try runtime.group(of: id)
        guard !hasSuspendedGPUs(key) else { throw CUDAError("they are still being resumed") }
        try requireThawed(group)
        // Avoid copying GPU memory if CRIU would refuse the dump anyway. The driver closes its own files and sockets.
        let blockers = try await runtime.checkpointBlockers(of: id, tcpEstablished: job.checkpoint.tcpEstablished)
        if let blocker = blockers.first(where: { $0.kind != .gpuDevice && $0.kind != .externalUnixSocket }) {
            throw ContainerError(.checkpointObstructed, blocker.reason, remedy: blocker.remedy)
        }
        let helper = try await startedHelper()
        defer { helper.close() }
        let processes = try runtime.ownProcesses(of: id)
        let indexes = runtime.devices(of: id)
        func measure() async throws -> GPUSnapshot {
            GPUSnapshot(of: processes, on: try await gpuSamples(indexes), driver: gpus.inventory.driverVersion)
        }
        var suspension = GPUSuspension(snapshot: try await measure(), processes: [], helper: helper.process)
        var hasReservedMemory = false
        let transition = GPUTransition(processes, to: .suspended, timeouts: gpuTimeouts(suspension))
        try await helper.perform(transition, isMember: { try group.processes().contains($0) }) { request in
            if case .lock(let process, _) = request {
                suspension.processes?.append(process)
                try suspension.write(to: file)
            } else if case .checkpoint = request, !hasReservedMemory {
                // Measure again, now that the job cannot allocate more.
                suspension.snapshot = try await measure()
                try suspension.write(to: file)
                try requireHostMemory(for: suspension)
                if let memoryLimit { try group.setMemoryLimit(memoryLimit + suspension.hostMemory) }
                hasReservedMemory = true
            }
        }
        return suspension.snapshot.memory
    }

    func resumeGPUs(of key: ContainerKey) async throws {
        guard let suspension = try GPUSuspension.read(gpuSuspensionFile(key)) else { return }
        let group = try runtime.group(of: id(key))
        if try group.processes().isEmpty { return }
        try requireThawed(group)
        if let previousHelper = suspension.helper,
            try await !CUDAHelper.waitForExit(of: previousHelper, within: gpuTimeouts(suspension).copy + .seconds(3))
        {
            throw CUDAError("the helper, \(previousHelper), hangs in the driver")
        }
        do { try await resume(suspension, of: key, with: startedHelper()) } catch {
            try requireThawed(group)
            throw error
        }
    }

    // MARK: Checkpoints and restores

    /// Records in the dump that its GPUs are suspended, if they are, so that a restore resumes them.
    func saveGPUSuspension(of key: ContainerKey, in images: String) throws {
        guard let suspension = try GPUSuspension.read(gpuSuspensionFile(key)) else { return }
        try GPUSuspension(snapshot: suspension.snapshot).write(to: "\(images)/\(Self.suspensionName)")
    }

    /// Calls `body` to restore the processes, and then restores their GPU state, if the checkpoint has any.
    ///
    /// All possible checks come first, because a migration's source cannot resume once the processes have run here.
    func restoringGPUs(_ plan: ContainerPlan, images: String, _ body: (ContainerPlan) async throws -> Void) async throws
    {
        guard let saved = try GPUSuspension.read("\(images)/\(Self.suspensionName)") else {
            return try await body(plan)
        }
        let suspension = GPUSuspension(snapshot: saved.snapshot)
        let helper: CUDAHelper
        do {
            guard plan.specification.resources.checkpointsGPUs else {
                throw CUDAError("the job lacks `resources.gpus.checkpoint: true`")
            }
            _ = try await gpuMapping(suspension, onto: plan.devices, processes: [])
            helper = try await startedHelper()
            try suspension.write(to: gpuSuspensionFile(plan.key))
        } catch { throw RestoreProblem.unavailable(reason: "its GPU state cannot be restored: \(error)") }
        var raisedPlan = plan
        raisedPlan.memoryLimit = plan.memoryLimit.map { $0 + suspension.hostMemory }
        try await body(raisedPlan)
        do { try await resume(suspension, of: plan.key, with: helper) } catch {
            runtime.markAsRun(of: id(plan.key))
            let reason = "its GPU state could not be restored: \(error)"
            if error is GPUsUnavailable { throw RestoreProblem.unavailable(reason: reason) }
            // The fault may be the device's, so the checkpoint does not count as damaged.
            throw RestoreProblem.refused(reason: reason)
        }
        // The runner writes the limit again, and reports it if the job does not fit.
        try? setMemoryLimit(plan.memoryLimit, of: plan.key)
    }

    // MARK: Steps

    private func resume(_ stored: GPUSuspension, of key: ContainerKey, with helper: CUDAHelper) async throws {
        defer { helper.close() }
        var suspension = stored
        suspension.helper = helper.process
        try suspension.write(to: gpuSuspensionFile(key))
        let group = try runtime.group(of: id(key))
        let indexes = runtime.devices(of: id(key))
        let processes: [Int32] = try stored.processes ?? group.processes()
        var mapping: [String: String] = [:]
        if stored.processes == nil { mapping = try await gpuMapping(stored, onto: indexes, processes: processes) }
        let transition = GPUTransition(processes, to: .running(devices: mapping), timeouts: gpuTimeouts(stored))
        let resumedCount = try await helper.perform(transition, isMember: { try group.processes().contains($0) }) {
            request in
            // Restoring onto a device without enough free memory would corrupt the process.
            if case .restore = request { _ = try await gpuMapping(stored, onto: indexes, processes: processes) }
        }
        // Check how many processes were resumed. The driver gives the same answer for a process that does not use CUDA
        // and for a suspended process that it cannot reach, and such a suspended process would hang forever.
        let survivorCount: Int = Set(processes).intersection(try group.processes()).count
        guard resumedCount >= (stored.processes == nil ? min(1, survivorCount) : survivorCount) else {
            throw CUDAError("the driver does not find the suspended processes")
        }
        try FileSystem.removeAll(gpuSuspensionFile(key))
    }

    private func startedHelper() async throws -> CUDAHelper {
        do {
            let helper = try CUDAHelper()
            try await helper.call(.initialize, within: max(gpus.configuration.checkpointTimeout, .seconds(30)))
            return helper
        } catch { throw GPUsUnavailable(description: "\(error)") }
    }

    private func gpuMapping(
        _ suspension: GPUSuspension,
        onto indexes: [Int],
        processes: [Int32]
    ) async throws -> [String: String] {
        do {
            let samples = try await gpuSamples(indexes)
            return try suspension.snapshot.mapping(
                onto: samples,
                driver: gpus.inventory.driverVersion,
                processes: processes
            )
        } catch { throw GPUsUnavailable(description: "\(error)") }
    }

    private func gpuSamples(_ indexes: [Int]) async throws -> [DeviceSample] {
        let samples: [DeviceSample] = try await gpus.inventory.devices().filter {
            indexes.contains($0.index) && $0.problem == nil
        }
        guard samples.count == indexes.count else {
            throw CUDAError("the driver cannot read one of the job's GPUs; see `godwit node show`")
        }
        return samples
    }

    private func gpuTimeouts(_ suspension: GPUSuspension) -> GPUTimeouts {
        GPUTimeouts(call: gpus.configuration.checkpointTimeout, memory: suspension.snapshot.memory)
    }

    /// Throws unless host memory can hold the GPU memory twice: in the process, and in its dump.
    private func requireHostMemory(for suspension: GPUSuspension) throws {
        let needed = suspension.hostMemory + suspension.snapshot.memory
        let free = try Machine.memory().available
        guard needed > free else { return }
        throw CUDAError(
            "saving \(suspension.snapshot.memory) of GPU memory needs \(needed) of host memory, and \(free) are free"
        )
    }

    private func requireThawed(_ group: any ProcessGroup) throws {
        if try group.isFrozen() { throw GPUsUnavailable(description: "the container is frozen", isFrozen: true) }
    }
}
