package import ClusterModel

/// The timeouts for CUDA driver calls.
package struct GPUTimeouts: Sendable {
    /// The timeout for a process's pending work, and for each call that copies nothing.
    package let call: Duration
    /// The timeout for copying device memory, assuming at least 0.2 GiB/s; this is the longest timeout.
    package let copy: Duration

    package init(call: Duration, memory: ByteCount) {
        self.call = call
        copy = call * 2 + .seconds(5 * (max(0, memory.rawValue) >> 30))
    }

    func limit(of request: CUDARequest) -> Duration {
        switch request {
        case .checkpoint, .restore: copy
        // Allow twice the driver's own lock timeout, which must expire first: only the driver's timeout leaves the
        // process in a known state.
        case .lock: call * 2
        default: call
        }
    }
}

/// Decides the driver calls that suspend or resume the processes of one job.
///
/// It does no I/O. It starts from the states that the driver reports, so resuming also undoes a suspension that failed
/// or was interrupted at any point. Processes may wait for each other on the GPU, so all processes are locked before
/// any is checkpointed, and all are restored before any is unlocked.
package struct GPUTransition: Sendable {
    /// The target state of the processes.
    package enum Goal: Sendable {
        case suspended
        /// The processes run on their GPUs.
        ///
        /// `devices` maps old GPU UUIDs to new ones, as in a `restore` request.
        case running(devices: [String: String])
    }

    let goal: Goal
    let timeouts: GPUTimeouts
    private var uninspected: [Int32]
    /// The processes that use CUDA.
    private(set) var states: [Int32: CUDAProcessState] = [:]

    package init(_ processes: [Int32], to goal: Goal, timeouts: GPUTimeouts) {
        uninspected = processes.sorted(by: >)
        self.goal = goal
        self.timeouts = timeouts
    }

    /// Returns the next call, or nil once the goal is reached.
    ///
    /// Throws when the goal cannot be reached.
    func next() throws -> (process: Int32, request: CUDARequest)? {
        if let process = uninspected.last { return (process, .inspect(process: process)) }
        if let process = first(.failed) { throw CUDAError("the driver reports process \(process) as failed") }
        switch goal {
        case .suspended:
            if let process = first(.running) { return (process, .lock(process: process, timeout: timeouts.call)) }
            return first(.locked).map { ($0, .checkpoint(process: $0)) }
        case .running(let devices):
            if let process = first(.checkpointed) { return (process, .restore(process: process, devices: devices)) }
            return first(.locked).map { ($0, .unlock(process: $0)) }
        }
    }

    mutating func succeeded(_ request: CUDARequest, reply: CUDAProcessState?) {
        switch request {
        case .inspect: states[uninspected.removeLast()] = reply
        case .lock(let process, _), .restore(let process, _): states[process] = .locked
        case .checkpoint(let process): states[process] = .checkpointed
        case .unlock(let process): states[process] = .running
        case .initialize, .loadKernel, .runKernel, .allocate: break
        }
    }

    mutating func exited(_ process: Int32) {
        uninspected.removeAll { $0 == process }
        states[process] = nil
    }

    private func first(_ state: CUDAProcessState) -> Int32? { states.filter { $0.value == state }.keys.min() }
}

extension CUDADriver {
    /// Makes the calls of a transition until one fails, and returns how many processes use CUDA.
    ///
    /// `isMember` tells whether a process still belongs to the job, so that an exit does not count as a failure and a
    /// reused PID is left alone. `prepare` runs before each call, and can throw to prevent it.
    @discardableResult
    package func perform(
        _ transition: GPUTransition,
        isMember: (Int32) throws -> Bool,
        prepare: (CUDARequest) async throws -> Void = { _ in }
    ) async throws -> Int {
        var transition = transition
        while let (process, request) = try transition.next() {
            guard try isMember(process) else {
                transition.exited(process)
                continue
            }
            try await prepare(request)
            do {
                let reply = try await call(request, within: transition.timeouts.limit(of: request))
                transition.succeeded(request, reply: reply)
            } catch let error as CUDAError {
                if try isMember(process) { throw error }
                transition.exited(process)
            }
        }
        return transition.states.count
    }
}
