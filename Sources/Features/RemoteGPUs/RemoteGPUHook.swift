import ClusterState
import Containers
import JobModel
import Jobs
import SubsystemCore
import Transport

/// Tells a job which kind of GPU it got, and connects the client of a remote GPU with its server.
///
/// The client's container starts only when the server listens, because its program may not try twice.
struct RemoteGPUHook: JobHook {
    let host: any ContainerHost
    let firewall: AppliedFirewall

    func applies(to record: JobRecord) -> Bool {
        record.specification.resources.gpuFallback != nil || record.resources.remoteGPU != nil
    }

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        let resources = record.specification.resources
        if resources.gpuFallback != nil {
            let source = record.resources.remoteGPU != nil ? "remote" : resources.gpus > 0 ? "local" : "none"
            plan.specification.environment.add(defaults: ["GODWIT_GPU": source])
        }
        guard let link = record.resources.remoteGPU, let profile = resources.gpuOptions.remoteProfile else { return }
        if let folder = profile.folder {
            guard await host.firstMissingPath(of: [folder]) == nil else {
                throw RPCFailure(
                    .conflict,
                    "node \(context.node) lacks \(folder), the folder of the remote GPU profile '\(profile.name)'; an "
                        + "administrator must install it there"
                )
            }
            plan.files.append(ContainerFile(.mounted(folder), at: folder))
        }
        if link.isServer {
            plan.specification.environment += profile.environment
            return
        }
        if let warning = profile.warning { await context.recordEvent(JobEvent(.warned, warning)) }
        let server = try await awaitServer(of: record, port: profile.port, in: context)
        plan.specification.environment = profile.environment(
            ofClient: plan.specification.environment,
            imageEnvironment: plan.image?.environment ?? [],
            server: server
        )
    }

    func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in context: RunContext) async {
        guard record.isGPUServer, let port = record.specification.resources.gpuOptions.remoteProfile?.port else {
            return
        }
        Task(name: "gpu.server.check") { await reportReadiness(of: key, port: port, in: context) }
    }

    /// The time until the next check, which grows with the time that has been waited.
    private static func pause(after age: Duration) -> Duration { min(.seconds(1), max(.milliseconds(10), age / 10)) }

    /// Probes a server until it listens; if it never does, its client gives up, which stops the server.
    private func reportReadiness(of key: ContainerKey, port: Int, in context: RunContext) async {
        let began = ContinuousClock.now
        while context.runs(key), !context.isAgentStopping {
            guard let record = await context.newestState.job(key.job), let link = record.resources.remoteGPU,
                !link.isReady
            else { return }
            // Until the firewall knows the client's address, it would drop the client's first packet.
            if let client = link.peerAddress, firewall.closedAddress(of: key.job)?.soleClient == client {
                let address = record.address?.address
                let prober = host.abilities.instances
                if await prober?.run(HealthCheck(.tcp), port: port, at: address, in: key, explains: false) == nil {
                    let ready = JobCommand.gpuServerReady(
                        job: key.job,
                        incarnation: key.incarnation,
                        time: context.now()
                    )
                    if await context.report([.job(ready)]).last?.acceptance != nil { return }
                }
            }
            try? await Task.sleep(for: Self.pause(after: ContinuousClock.now - began))
        }
    }

    /// Waits until the client's record says that its server listens, and returns the server's address.
    private func awaitServer(of record: JobRecord, port: Int, in context: RunContext) async throws -> IPv4Address {
        let (changes, signal) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        context.onRecordChange { _ in signal.yield() }
        signal.yield()
        let timer = Task(name: "gpu.server.timeout") {
            try await Task.sleep(for: RemoteGPUProfile.startTimeout)
            signal.finish()
        }
        defer { timer.cancel() }
        for await _ in changes {
            guard let newest = await context.newestState.job(record.id), newest.incarnation == record.incarnation,
                newest.state == .starting
            else { throw CancellationError() }
            if let link = newest.resources.remoteGPU, link.isReady, let address = link.peerAddress { return address }
        }
        try Task.checkCancellation()
        throw RPCFailure(
            .conflict,
            "its GPU server did not listen on port \(port) within \(RemoteGPUProfile.startTimeout.text); see "
                + "`godwit job logs '\(record.specification.name)@gpu'`"
        )
    }
}
