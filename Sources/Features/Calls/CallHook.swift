import ClusterState
import JobModel
import Jobs
import ResourceSamples

/// Stores the result of a function call that has run in a container.
struct CallHook: JobHook {
    let host: any FileHost
    let results: CallResults

    func applies(to record: JobRecord) -> Bool { record.role.returnsResult }

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] {
        await results.store(of: key, after: exit, in: context) { try await host.extractFiles($0, of: key, for: $1) }
    }
}
