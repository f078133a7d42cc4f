internal import CCUDA

/// A call to the CUDA driver, as sent to a ``CUDAHelper``.
package enum CUDARequest: Sendable, Equatable, Codable {
    case initialize
    /// Queries the checkpoint state of the process.
    case inspect(process: Int32)
    /// Waits for submitted work, and blocks further CUDA calls of the process.
    case lock(process: Int32, timeout: Duration)
    /// Copies device memory into the host memory of the process, and releases its GPUs.
    case checkpoint(process: Int32)
    /// Copies device memory back to the GPUs.
    ///
    /// `devices` maps each old GPU's UUID to the new one, and is empty if the GPUs are unchanged.
    case restore(process: Int32, devices: [String: String])
    case unlock(process: Int32)

    /// Loads the test kernel on the GPU with this UUID, in the helper itself.
    case loadKernel(device: String)
    /// Runs the test kernel repeatedly, and verifies its accumulated result.
    case runKernel(duration: Duration)
    case allocate(bytes: Int)

    /// The driver function's name, for messages.
    var name: String {
        switch self {
        case .initialize: "cuInit"
        case .inspect: "cuCheckpointProcessGetState"
        case .lock: "cuCheckpointProcessLock"
        case .checkpoint: "cuCheckpointProcessCheckpoint"
        case .restore: "cuCheckpointProcessRestore"
        case .unlock: "cuCheckpointProcessUnlock"
        case .loadKernel: "cuModuleLoadData"
        case .runKernel: "cuLaunchKernel"
        case .allocate: "cuMemAlloc"
        }
    }
}

/// The checkpoint state of a CUDA process.
package enum CUDAProcessState: String, Sendable, Codable {
    case running, locked, checkpointed
    /// The process can no longer use its GPUs.
    case failed
}

/// Why a request to the CUDA driver failed.
package struct CUDAError: Error, Sendable, Codable, CustomStringConvertible {
    /// The error message, as a phrase without a full stop.
    package var description: String
    /// The driver's CUresult, if it gave one.
    var code: Int?

    package init(_ description: String, code: Int? = nil) {
        self.description = description
        self.code = code
    }

    /// Whether the driver refused an allocation.
    package var isOutOfMemory: Bool { code == Int(GODWIT_CUDA_OUT_OF_MEMORY) }
}

/// The interface to the CUDA driver: ``CUDAHelper``, or a fake in tests.
package protocol CUDADriver: Sendable {
    /// Carries out a request.
    ///
    /// Only `inspect` returns a state; it returns nil for a process that does not use CUDA.
    @discardableResult
    func call(_ request: CUDARequest, within timeout: Duration) async throws -> CUDAProcessState?
}
