/// How a job uses its GPUs; version 10.
package struct GPUOptions: Sendable, Codable, Equatable {
    /// Whether it takes only the memory that it names.
    package var isShared = false
    /// Whether checkpoints include the state of the devices.
    package var checkpoints = false
    /// How long a job with a deadline holds the devices.
    package var runTime: Duration?

    package init() {}
}

extension JobSpecification.Resources {
    /// The GPU options, which are stored only if they differ from the defaults.
    package var gpuOptions: GPUOptions {
        get { givenGPUOptions ?? GPUOptions() }
        set { givenGPUOptions = newValue == GPUOptions() ? nil : newValue }
    }

    /// The memory that the job takes of a shared device; nil for whole devices.
    package var gpuShare: ByteCount? { gpuOptions.isShared ? gpuKind?.memory : nil }

    /// Asks for a share of one device.
    package mutating func shareGPU(_ memory: ByteCount) {
        gpus = 1
        gpuKind = GPUKind(model: gpuKind?.model, memory: memory)
        gpuOptions.isShared = true
    }

    /// Whether the job has opted in to checkpoints of its GPUs.
    package var checkpointsGPUs: Bool { gpuOptions.checkpoints }

    /// Whether its GPUs keep it from being checkpointed.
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
    /// `objective.runTime`, by which the deadline of a gang or a GPU job is admitted.
    package var declaredRunTime: Duration? { gang?.runTime ?? resources.gpuOptions.runTime }

    /// Whether it waits for its vCPUs and keeps them all, since CPU time does not measure its progress.
    package var hasFixedCPUs: Bool { type.requiresAllCPUs || resources.gpuOptions.runTime != nil }
}
