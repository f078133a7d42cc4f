package import ClusterState
package import JobModel

extension ClusterState {
    /// The vCPUs that an instance of a service is guaranteed; nil for other jobs.
    package func guarantee(of job: JobRecord) -> VCPUCount? {
        guard job.role.hasCPUGuarantee else { return nil }
        return job.parent.flatMap(self.job)?.service?.guarantee ?? .zero
    }

    /// Whether a job is an instance of a service that runs on every node, like a pod of a DaemonSet.
    ///
    /// Such an instance must not keep an otherwise idle machine running.
    func runsOnEveryNode(_ job: JobRecord) -> Bool {
        guard let service = job.serviceID.flatMap(self.job) else { return false }
        return (service.service?.scaledTo ?? service.specification.service?.instances) == .everyNode
    }

    /// The nodes on which a further instance would not help, because its service already lacks CPU there.
    ///
    /// No node is excluded if the instance is needed for the service's minimum, an update or a drain.
    func exhaustedNodes(for job: JobRecord) -> [NodeID] {
        guard job.state == .queued, job.instance?.wasReady == false, let service = job.parent.flatMap(self.service),
            service.status.limit == .noCapacity, service.status.update == nil,
            case .range(let minimum, _) = service.bounds
        else { return [] }
        let nodes = service.instances.filter(\.isServing).compactMap(\.node)
        let isDraining = nodes.contains { node($0)?.isDraining == true }
        return nodes.count >= minimum && !isDraining ? Set(nodes).sorted() : []
    }
}
