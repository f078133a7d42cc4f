import ClusterState
import JobModel

/// Gives a container the names of its queue and its user, and on the host network the name of its node.
struct NamesHook: JobHook {
    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        let job = record.specification
        guard job.hasContainer else { return }
        if let queue = job.scheduling.queue {
            plan.specification.environment.add(defaults: ["GODWIT_QUEUE": queue.rawValue])
        }
        // Such a job never migrates, so the name stays correct.
        guard job.usesHostNetwork, job.container.hostname == nil, record.member == nil else { return }
        plan.specification.container.hostname = context.node.rawValue
        if let address = await context.newestState.hostAddress(of: context.node) {
            plan.hosts = "\(address)\t\(context.node)\n"
        }
    }
}
