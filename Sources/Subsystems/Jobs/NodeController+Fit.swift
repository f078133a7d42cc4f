package import JobModel
package import ClusterState
import Placement

// Comparing a job's requests with the available CPUs and GPUs.
extension NodeController {
    /// A warning if the job gets less than its owner may expect: fewer vCPUs, no network or checkpoints, and more.
    package nonisolated func sizeWarning(_ job: JobSpecification, _ state: ClusterState) -> String? {
        let network = job.hasOnlyLoopback ? "\(job.name) gets \(JobEvent.onlyLoopbackText)" : nil
        let checkpoints = job.checkpointBlocker.map { "\(job.name) cannot be checkpointed or migrated: \($0)" }
        let savesSeveralGPUs = job.resources.gpus > 1 && !job.resources.hasUnsavableGPUs
        let gpus =
            savesSeveralGPUs ? "\(job.name) has several GPUs, and may not survive a restore; test a restore early" : nil
        // Nobody expects checkpoints of a build.
        let losesCheckpoints =
            job.needsHostAccess && job.build == nil || job.hasExtraContainers && !job.type.isDeclarative
        let folders = job.sharedFolders
        let unwritten = folders.first { folder in !folders.contains { $0.name == folder.name && !$0.isReadOnly } }
            .map { "no container writes the shared folder '\($0.name)', so it stays empty" }
        let remoteGPU: String? = job.resources.gpuOptions.remoteProfile?.warning.map {
            "\(job.name) may get a remote GPU: \($0)"
        }
        let warnings = [
            cpuWarning(job, state), network, gpus, losesCheckpoints ? checkpoints : nil, unwritten,
            remoteGPU,
        ]
        .compactMap(\.self)
        return warnings.isEmpty ? nil : warnings.joined(separator: "; ")
    }

    /// A warning if every eligible node and machine class has fewer vCPUs than the job requests.
    private nonisolated func cpuWarning(_ job: JobSpecification, _ state: ClusterState) -> String? {
        let requestedCPUs = job.resources.cpus
        let isRequired = job.requiredCPUs != nil
        // The default is 1 vCPU, which says nothing about the job's needs.
        guard isRequired || requestedCPUs > 1 else { return nil }
        var unsizedJob = job
        unsizedJob.container.requiresCPUs = false
        unsizedJob.gang = nil
        let eligibleNodes = state.nodes.lazy.filter { [unsizedJob] in
            $0.state.isLive && UnschedulableReason.violatedConstraint(of: unsizedJob, on: $0) == nil
                && !UnschedulableReason.isRefused(job, by: $0)
        }
        guard !state.machines.classes.contains(where: { $0.vcpus >= requestedCPUs }),
            !eligibleNodes.contains(where: { $0.vcpus >= requestedCPUs }),
            let largest = eligibleNodes.map(\.vcpus).max()
        else { return nil }
        return "\(job.name) asks for \(requestedCPUs) vCPUs, but the largest node that may run it has \(largest); "
            + (isRequired ? "it cannot start until a larger node joins" : "it runs with fewer")
    }

    /// Reports the GPUs that this node chose itself for jobs started before state format 10.
    ///
    /// The leader assigns no GPUs here until it knows which ones are in use.
    func reportLocallyChosenGPUs(_ records: [JobRecord], _ state: ClusterState) {
        for record in records where record.specification.resources.gpus > 0 && record.assignment?.gpus == nil {
            guard record.state == .running, record.node == node, state.node(node)?.gpuDevices != nil,
                let runner = runners[record.id], runner.operation == nil, let indexes = runner.claim?.devices
            else { continue }
            runner.runOperation(.report) { [self] in
                await runner.report([.job(.reportGPUs(job: record.id, indexes: indexes, time: now()))])
            }
        }
    }

    /// The free GPUs that match a job, smallest first, so that larger ones remain for jobs that need them.
    func freeDevices(for specification: JobSpecification) -> [Int] {
        guard specification.resources.gpus > 0 else { return [] }
        let used = Set(claims.flatMap(\.devices))
        func rank(_ index: Int) -> (ByteCount, Int) { (settings.deviceKinds[index]?.memory ?? .zero, index) }
        return devices(of: specification.resources.gpuKind ?? GPUKind()).filter { !used.contains($0) }.sorted {
            rank($0) < rank($1)
        }
    }

    private nonisolated func devices(of kind: GPUKind) -> [Int] {
        settings.devices.filter { kind.isMet(by: settings.deviceKinds[$0] ?? GPUKind()) }
    }
}

extension NodeControllerSettings {
    /// The kinds of the GPUs, as they appear in the node's record.
    package var gpus: [GPUKind]? { devices.isEmpty ? nil : devices.map { deviceKinds[$0] ?? GPUKind() } }
}
