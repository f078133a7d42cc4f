import JobModel
import ClusterState

/// Decrypts the job's environment, and adds the variables of its array, schedule, workflow or service.
struct SecretsHook: JobHook {
    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in runner: JobRunner) async throws {
        var environment = try await runner.controller.unsealed(record).environment
        if let port = record.specification.service?.port, !environment.contains(where: { $0.name == "PORT" }) {
            environment.append(JobSpecification.EnvironmentVariable(name: "PORT", value: "\(port)"))
        }
        try plan.specification.start(with: environment + (record.flow?.variables ?? []))
    }
}

/// Fetches the job's image; the tasks of an array share theirs.
struct ImageHook: JobHook {
    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in runner: JobRunner) async throws {
        guard record.specification.hasContainer else { return }
        plan.array = record.isTask ? record.parent : nil
        plan.image = runner.blockRun?.image
        if plan.image == nil { plan.image = try await runner.host.image(for: plan) }
    }
}

/// Fetches the job's input files and the stored secrets that it names.
struct FilesHook: JobHook {
    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in runner: JobRunner) async throws {
        guard plan.specification.hasFiles else { return }
        let supplies = try await runner.host.supplies(for: plan)
        (plan.files, plan.specification.environment) = supplies
    }
}
