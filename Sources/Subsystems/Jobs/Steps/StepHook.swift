import ClusterState
import Containers
import JobModel
import LinuxSystem
import ResourceSamples

/// Passes the shared files of a job from each of its steps to the next.
struct StepHook: JobHook {
    /// Nil if containers are simulated, and so have no files.
    let host: (any FileHost)?

    func applies(to record: JobRecord) -> Bool { record.specification.steps != nil }

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        guard let host, record.stepIndex > 0 else { return }
        let files = StepFiles(after: record.stepIndex - 1, of: record, in: host.nodeFiles.stepsFolder)
        let target = "\(host.nodeFiles.callsFolder)/\(record.id)/shared"
        let shared = try await tryOnThread { try files.take(to: target) }
        plan.files = shared + plan.files
    }

    func exited(
        _ key: ContainerKey,
        with exit: ClusterModel.ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] {
        guard let host, let record = await context.newestState.job(key.job), record.incarnation == key.incarnation,
            record.continuesWithNextStep(after: exit)
        else { return [] }
        let files = StepFiles(after: record.stepIndex, of: record, in: host.nodeFiles.stepsFolder)
        var warnings: [String]
        do {
            warnings = try await tryOnThread {
                try files.save { try host.moveSharedFiles(of: key, for: record, to: $0) }.warnings
            }
        } catch {
            let reason = (error as? SystemError)?.reason ?? "some are missing"
            warnings = ["The files of step \(record.stepIndex + 1) cannot be passed on: \(reason)."]
        }
        return warnings.map { .recordEvent(JobEvent(.warned, $0), of: key.job, at: context.now()) }
    }
}
