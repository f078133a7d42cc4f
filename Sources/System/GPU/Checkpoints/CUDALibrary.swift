internal import CCUDA
internal import ClusterModel
internal import Glibc

/// NVIDIA's CUDA driver, opened at run time.
///
/// Its calls can hang or crash, so only a ``CUDAHelper`` uses it.
@safe struct CUDALibrary {
    private let handle: UnsafeMutableRawPointer

    init() throws {
        guard let handle = unsafe dlopen("libcuda.so.1", RTLD_NOW | RTLD_LOCAL) else {
            let reason = unsafe dlerror().map { unsafe String(cString: $0) } ?? "libcuda.so.1"
            throw CUDAError("NVIDIA's driver cannot be loaded: \(reason)")
        }
        unsafe self.handle = handle
        try call("cuInit") { (start: godwit_cuInit) in start(0) }
    }

    /// Returns a process's checkpoint state, or nil if it does not use CUDA.
    func state(of process: Int32) throws -> CUDAProcessState? {
        var thread: Int32 = 0
        var state: Int32 = 0
        // Look for the restore thread first, because the state query also succeeds for some processes without CUDA.
        let find: godwit_cuCheckpointProcessGetRestoreThreadId =
            unsafe try symbol("cuCheckpointProcessGetRestoreThreadId")
        guard unsafe find(process, &thread) == 0 else { return nil }
        unsafe try call("cuCheckpointProcessGetState") { (query: godwit_cuCheckpointProcessGetState) in
            unsafe query(process, &state)
        }
        switch Int(state) {
        case Int(GODWIT_CUDA_RUNNING): return .running
        case Int(GODWIT_CUDA_LOCKED): return .locked
        case Int(GODWIT_CUDA_CHECKPOINTED): return .checkpointed
        case Int(GODWIT_CUDA_FAILED): return .failed
        default: throw CUDAError("the driver is still working on process \(process) (state \(state))")
        }
    }

    func lock(_ process: Int32, timeout: Duration) throws {
        var arguments = godwit_cuda_lock_arguments()
        arguments.timeout_ms = max(1, UInt32(clamping: timeout.nanoseconds / 1_000_000))
        do {
            unsafe try call("cuCheckpointProcessLock") { (lock: godwit_cuCheckpointProcessLock) in
                unsafe lock(process, &arguments)
            }
        } catch let error as CUDAError where error.code == Int(GODWIT_CUDA_NOT_READY) {
            throw CUDAError(
                "its work on the GPU did not finish within \(timeout.text); use shorter kernels, or raise "
                    + "gpus.checkpointTimeout on the node"
            )
        }
    }

    func checkpoint(_ process: Int32) throws {
        var arguments = godwit_cuda_no_arguments()
        unsafe try call("cuCheckpointProcessCheckpoint") { (checkpoint: godwit_cuCheckpointProcessCheckpoint) in
            unsafe checkpoint(process, &arguments)
        }
    }

    func restore(_ process: Int32, devices: [String: String]) throws {
        var pairs: [godwit_cuda_pair] = try devices.map {
            godwit_cuda_pair(old_uuid: try Self.uuid($0.key), new_uuid: try Self.uuid($0.value))
        }
        unsafe try pairs.withUnsafeMutableBufferPointer { buffer in
            var arguments = unsafe godwit_cuda_restore_arguments()
            if !devices.isEmpty { unsafe arguments.pairs = buffer.baseAddress }
            unsafe arguments.pair_count = UInt32(devices.count)
            unsafe try call("cuCheckpointProcessRestore") { (restore: godwit_cuCheckpointProcessRestore) in
                unsafe restore(process, &arguments)
            }
        }
    }

    func unlock(_ process: Int32) throws {
        var arguments = godwit_cuda_no_arguments()
        unsafe try call("cuCheckpointProcessUnlock") { (unlock: godwit_cuCheckpointProcessUnlock) in
            unsafe unlock(process, &arguments)
        }
    }

    /// Reads `GPU-` or `MIG-` followed by a UUID.
    static func uuid(_ text: String) throws -> godwit_cuda_uuid {
        let digits: String = text.dropFirst(4).filter { $0 != "-" }
        guard digits.count == 32, let number = UInt128(digits, radix: 16) else {
            throw CUDAError("'\(text.prefix(80))' is not the UUID of an NVIDIA GPU")
        }
        return unsafe unsafeBitCast(number.bigEndian, to: godwit_cuda_uuid.self)
    }

    /// Calls a driver function by name.
    ///
    /// The closure's parameter must have the function's type from `CCUDA`.
    func call<Function>(_ name: String, _ body: (Function) -> Int32) throws {
        let code = body(try symbol(name))
        if code == 0 { return }
        var text: UnsafePointer<CChar>? = nil
        let describe: godwit_cuGetErrorName = unsafe try symbol("cuGetErrorName")
        _ = unsafe describe(code, &text)
        let reason: String = unsafe text.map { unsafe String(cString: $0) } ?? "an unknown error"
        throw CUDAError("\(name) failed with \(reason) (\(code))", code: Int(code))
    }

    private func symbol<Function>(_ name: String) throws -> Function {
        guard let address = unsafe dlsym(handle, name) else {
            throw CUDAError("NVIDIA's driver has no \(name); install version 580 or newer")
        }
        return unsafe unsafeBitCast(address, to: Function.self)
    }
}
