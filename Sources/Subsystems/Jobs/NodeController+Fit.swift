package import JobModel
package import ClusterState
import Placement

// Whether this node is what a job asks for.
extension NodeController {
    /// What a job's constraints, queue and GPUs say against this node, for an agent that is alone; in a cluster the
    /// leader has asked that.
    package nonisolated func constraintObstacle(_ specification: JobSpecification, _ state: ClusterState) -> String? {
        guard let obstacle = misfit(specification, state.shares) else { return nil }
        let isMeant = specification.constraints.nodes.contains { wanted in
            closestText(to: wanted.rawValue, among: [node.rawValue]) != nil
        }
        let hint = obstacle == .name && isMeant ? " Did you mean '\(node)'?" : ""
        return "Waits for a node: \(node) \(obstacle.text).\(hint)"
    }

    /// Says so when every node that may run a job, and every machine class, has fewer vCPUs than it asks for.
    package nonisolated func sizeWarning(_ job: JobSpecification, _ state: ClusterState) -> String? {
        var anySize = job
        anySize.container.requiresCPUs = nil
        let usable = state.nodes.filter {
            $0.state.isLive && UnschedulableReason.constraint(of: anySize, on: $0) == nil
                && !UnschedulableReason.isRefused(job, by: $0)
        }
        let (wanted, isRequired) = (job.resources.cpus, job.requiredCPUs != nil)
        // A job that names no number has 1, which says nothing about its needs.
        guard isRequired || wanted > 1, !state.machines.classes.contains(where: { $0.vcpus >= wanted }),
            let largest = state.nodes.isEmpty ? settings.capacity : usable.map(\.vcpus).max(), wanted > largest
        else { return nil }
        return "\(job.name) asks for \(wanted) vCPUs, but the largest node that may run it has \(largest); "
            + (isRequired ? "it cannot start until a larger node joins" : "it runs with fewer")
    }

    private nonisolated func misfit(_ job: JobSpecification, _ shares: ShareTable) -> UnschedulableReason? {
        let labels = shares.labels(of: node) + settings.labels
        if let queue = job.terms.queue, shares.queue(queue)?.isServed(by: labels) != true { return .queue(queue) }
        if let kind = job.resources.gpuKind, devices(of: kind).count < job.resources.gpus { return .gpuKind(kind) }
        return UnschedulableReason.constraint(
            of: job.constraints,
            on: node,
            site: settings.site,
            role: settings.role,
            labels: labels
        ) ?? UnschedulableReason.size(of: job, among: settings.capacity)
    }

    /// The smallest first, so that larger ones stay for who needs them.
    func freeDevices(for specification: JobSpecification) -> [Int] {
        guard specification.resources.gpus > 0 else { return [] }
        let used = Set(claims.values.flatMap(\.devices))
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
