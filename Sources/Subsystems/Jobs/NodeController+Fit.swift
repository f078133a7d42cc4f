package import JobModel
package import ClusterState
import Placement

// Whether this node is what a job asks for.
extension NodeController {
    /// Says so when a job gets less than its owner may expect: fewer vCPUs, no network, or no checkpoints.
    package nonisolated func sizeWarning(_ job: JobSpecification, _ state: ClusterState) -> String? {
        let network = job.hasOnlyLoopback ? "\(job.name) gets \(JobEvent.onlyLoopbackText)" : nil
        let checkpoints = job.checkpointObstacle.map { "\(job.name) cannot be checkpointed or migrated: \($0)" }
        let savesSeveralGPUs = job.resources.gpus > 1 && !job.resources.hasUnsavableGPUs
        let gpus = savesSeveralGPUs ? "\(job.name) has several GPUs, and may not survive a restore; try one early" : nil
        let warnings = [cpuWarning(job, state), network, gpus, job.needsHostAccess ? checkpoints : nil].compactMap(
            \.self
        )
        return warnings.isEmpty ? nil : warnings.joined(separator: "; ")
    }

    /// Says so when every node that may run a job, and every machine class, has fewer vCPUs than it asks for.
    private nonisolated func cpuWarning(_ job: JobSpecification, _ state: ClusterState) -> String? {
        var anySize = job
        anySize.container.requiresCPUs = nil
        anySize.gang = nil
        let usable = state.nodes.filter {
            $0.state.isLive && UnschedulableReason.constraint(of: anySize, on: $0) == nil
                && !UnschedulableReason.isRefused(job, by: $0)
        }
        let wanted = job.resources.cpus
        let isRequired = job.requiredCPUs != nil
        // A job that names no number has 1, which says nothing about its needs.
        guard isRequired || wanted > 1, !state.machines.classes.contains(where: { $0.vcpus >= wanted }),
            let largest = usable.map(\.vcpus).max(), wanted > largest
        else { return nil }
        return "\(job.name) asks for \(wanted) vCPUs, but the largest node that may run it has \(largest); "
            + (isRequired ? "it cannot start until a larger node joins" : "it runs with fewer")
    }

    /// Tells the leader which GPUs this node chose for jobs before state version 10; it gives out none until it knows.
    func reportOwnChoiceOfGPUs(_ records: [JobRecord], _ state: ClusterState) {
        for record in records where record.specification.resources.gpus > 0 && record.assignment?.gpus == nil {
            guard record.state == .running, record.node == node, state.node(node)?.gpuDevices != nil,
                let runner = runners[record.id], runner.operation == nil, let indexes = runner.claim?.devices
            else { continue }
            runner.operate(.report) { [self] in
                await runner.report([.job(.reportGPUs(job: record.id, indexes: indexes, time: now()))])
            }
        }
    }

    /// The smallest first, so that larger ones stay for who needs them.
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
    /// What the devices are, as the node's record has it.
    package var gpus: [GPUKind]? { devices.isEmpty ? nil : devices.map { deviceKinds[$0] ?? GPUKind() } }
}
