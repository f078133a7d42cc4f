import JobModel
import NodeRules
import StateCore

extension JobChange {
    /// Stops a job whose GPU has failed.
    ///
    /// This runs after every change of a job, so it also catches a job that starts on a GPU that has already failed.
    mutating func stopIfGPUFailed() {
        guard let gpus = record.assignment?.gpus, let node = record.node, time != .epoch,
            [.starting, .restoring, .running, .checkpointing].contains(record.state),
            record.checkpoints.open?.stops != true, record.migrations.current?.isHandedOver != true
        else { return }
        for device in nodes[node]?.gpuDevices ?? [] where gpus.ids.contains(device.id) {
            guard let fault = device.fault, !fault.keepsJobs else { continue }
            let failure = "GPU \(device.index) of node \(node) has failed: \(Self.clause(fault.error))."
            let grace = min(record.specification.stopGrace, ContainerSetup.defaultGracePeriod)
            abandonMigration(because: failure)
            record.assignment?.gpus?.failure = failure
            record.request = .move(grace: grace, requested: time, by: record.submitter)
            record.checkpoints.open = nil
            let reason = Reason(.gpuFault, node: node, names: ["gpu": device.id])
            return enter(.stopping, .reported(.warned, "\(failure) The job is being stopped.", reason: reason))
        }
    }

    /// Clears and returns the GPU failure for which the job was stopped, if any.
    ///
    /// The container then counts as lost, whatever its exit code.
    mutating func takeGPUFailure(_ exit: ContainerExit) -> String? {
        guard let failure = record.assignment?.gpus?.failure else { return nil }
        record.assignment?.gpus?.failure = nil
        guard case .move(_, let requested, _) = record.request else { return nil }
        record.request = nil
        // The job completed before the GPU failed, and only its report came later.
        if exit.isSuccess, time < requested { return nil }
        trigger = trigger ?? Reason(.gpuFault, node: record.node)
        return failure
    }

    /// Records the GPUs that the job's node, rather than the scheduler, chose for the job.
    mutating func reportGPUs(_ indexes: [Int]) throws(Refusal) {
        guard record.state.mayHaveContainer, record.assignment?.gpus == nil, let request = record.gpuRequest,
            let node = record.node, let devices = nodes[node]?.gpuDevices
        else { throw Refusal(.stale, "The GPUs of job \(record.id) are already recorded, or it has none.") }
        // In earlier releases, a single-node cluster started jobs without an assignment, so create one if needed.
        var assignment = record.assignment ?? JobAssignment(node: node, time: record.submitted, reason: "")
        assignment.gpus = GPUAllocation(devices.filter { indexes.contains($0.index) }, for: request)
        record.assignment = assignment
    }
}

extension Reason.Code {
    /// A GPU of the job has failed.
    static let gpuFault = Self(rawValue: "gpuFault")
}
