/// Options for a job's use of GPUs.
package struct GPUOptions: Sendable, Codable, Equatable {
    /// Whether the job shares a device with other jobs, and reserves only the GPU memory that it requests.
    package var isShared = false
    /// Whether checkpoints include the state of the devices.
    package var checkpoints = false
    /// The `objective.runTime` of a single-node job.
    ///
    /// It is stored here even for a job without GPUs, because older agents read it from this field.
    package var runTime: Duration?
    /// The job's alternatives to a local GPU.
    @BoxedOptional package var fallback: GPUFallback?
    /// The profile of a job that may use a remote GPU, and of its server.
    ///
    /// This is not a key of the job file.
    @BoxedOptional package var remoteProfile: RemoteGPUProfile?

    package init() {}
}

extension JobSpecification.Resources {
    /// The GPU options, which are stored only if they differ from the defaults.
    package var gpuOptions: GPUOptions {
        get { givenGPUOptions ?? GPUOptions() }
        set { givenGPUOptions = newValue == GPUOptions() ? nil : newValue }
    }

    /// The memory that the job reserves on a shared GPU, or nil if it uses whole GPUs.
    package var gpuShare: ByteCount? { gpus > 0 && gpuOptions.isShared ? gpuKind?.memory : nil }

    /// Asks for a share of one device.
    package mutating func shareGPU(_ memory: ByteCount) {
        gpus = 1
        gpuKind = GPUKind(model: gpuKind?.model, memory: memory)
        gpuOptions.isShared = true
    }

    /// Whether the job has opted in to checkpoints of its GPUs.
    package var checkpointsGPUs: Bool { gpuOptions.checkpoints }

    /// Whether the job uses GPUs without GPU checkpoints, and so cannot be checkpointed.
    package var hasUnsavableGPUs: Bool { gpus > 0 && !checkpointsGPUs }

    /// The request for the scheduler; nil for a job without GPUs.
    package var gpuRequest: GPURequest? {
        guard gpus > 0 else { return nil }
        var request = GPURequest(count: gpus, kind: gpuKind ?? GPUKind(), share: gpuShare)
        request.needsCheckpoints = checkpointsGPUs
        return request
    }
}

extension JobSpecification {
    /// The run time in `objective.runTime`, which admission uses to check the deadline.
    package var declaredRunTime: Duration? { gang?.runTime ?? resources.gpuOptions.runTime ?? estimatedGangRunTime }

    /// Whether the job waits until all its vCPUs are free and then keeps them.
    ///
    /// Such a job's progress cannot be measured in CPU time.
    package var hasFixedCPUs: Bool { type.requiresAllCPUs || resources.gpuOptions.runTime != nil }
}
