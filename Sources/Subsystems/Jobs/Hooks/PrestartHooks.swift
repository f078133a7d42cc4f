import JobModel
import ClusterState
import Containers
import Replication

/// Decrypts the job's environment, and adds the variables of its array, schedule, workflow or service.
struct EnvironmentHook: JobHook {
    let decrypt: @Sendable (JobRecord) async throws -> JobSpecification

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        let specification = try await decrypt(record)
        var environment = specification.environment
        if let step = specification.steps?.dropFirst(record.stepIndex).first {
            let names = Set(step.environment.map(\.name))
            environment = environment.filter { !names.contains($0.name) } + step.environment
        }
        if let port = record.specification.service?.port, !environment.contains(where: { $0.name == "PORT" }) {
            environment.append(JobSpecification.EnvironmentVariable(name: "PORT", value: "\(port)"))
        }
        if let member = record.member {
            let port = record.address == nil ? nil : GangLaunch.standardPort
            environment.add(defaults: GangLaunch.variables(of: member.number, in: record.specification, port: port))
        }
        try plan.specification.applyEnvironment(with: environment + record.identityVariables)
    }
}

/// Sets `GODWIT_AGENT` for a job that has an API token.
struct AgentAddressHook: JobHook {
    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        guard record.token != nil else { return }
        let state = await context.newestState
        let name = "GODWIT_AGENT"
        guard let node = state.node(context.node) else { return }
        // Other agents are listed too, because the job may migrate away from this node.
        var agents = await [node.address] + context.replica.bestAnswer(SiteAgentsQuery(), for: node.node)
        agents += plan.specification.environment.filter { $0.name == name }.map(\.value)
        if let port = record.agentPort { agents = ["127.0.0.1:\(port)"] + (node.owner == nil ? [] : agents) }
        plan.specification.environment.append(.init(name: name, value: agents.joined(separator: ",")))
    }
}

/// Fetches the job's image; the tasks of an array share one image.
struct ImageHook: JobHook {
    let host: any ContainerHost

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        guard record.specification.execution.hasImage else { return }
        plan.array = record.arrayID
        plan.image = try await host.image(for: plan)
    }
}

/// Fetches the job's input files, its datasets and the stored secrets that it names.
struct FilesHook: JobHook {
    let host: any ContainerHost

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        guard plan.specification.hasFiles || plan.specification.usesDatasets else { return }
        let supplies = try await host.fetchInputs(for: plan)
        plan.files = supplies.files
        plan.specification.environment = supplies.environment
    }

    func cleanup(_ key: ContainerKey, in context: RunContext) async {
        await host.abilities.files?.nodeFiles.discardInputs(of: key.job)
    }
}
