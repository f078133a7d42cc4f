import ClusterState
import JobModel
import Logging

/// Runs the readiness and liveness checks of a service's instance, for as long as its container runs here.
struct HealthHook: JobHook {
    let host: (any InstanceHost)?

    /// The minimum time between reports of a failure whose text keeps changing, so that it cannot fill the log.
    private static let reasonPeriod = Duration.seconds(30)
    /// The wait for further ports is bounded, because files often publish one that stays closed, such as a debugger's.
    private static let routePortWait = Duration.seconds(30)

    func applies(to record: JobRecord) -> Bool { record.instance != nil }

    func update(_ record: JobRecord, in context: RunContext) {
        guard let instance = record.instance, let settings = record.specification.service,
            let key = context.container?.key
        else { return }
        // Stop based on the job's record, so that a failed liveness check still takes effect after an agent restart or
        // a checkpoint.
        if instance.isNotAlive, context.isRunning, !context.hasOperation, record.task == .run(key.incarnation) {
            return context.stop(key, grace: record.specification.stopGrace)
        }
        guard context.container?.hasStartedHealthChecks == false, context.mayCheck(key, record) else { return }
        context.container?.hasStartedHealthChecks = true
        if let command = settings.workspace?.busyCommand {
            Task(name: "workspace.busy") {
                await pollBusyCommand(command, idleTime: settings.sleep.after, of: key, in: context)
            }
        }
        let wasReady = instance.readySince != nil
        for (check, purpose) in [
            (settings.readiness ?? HealthCheck(.tcp), HealthCheckTracker.Purpose.readiness),
            (settings.liveness, .liveness),
        ] {
            guard let check = check?.addressed(to: settings.routes) else { continue }
            Task(name: "health.check") {
                var imageCheck: HealthCheck?
                if purpose == .readiness, settings.usesImageHealthCheck {
                    imageCheck = await host?.imageHealthCheck(of: key.job, from: record.specification.image)
                }
                let progress = HealthCheckTracker(imageCheck ?? check, for: purpose, hasPassed: wasReady)
                let port = check.port ?? settings.port
                await runChecks(progress, isFromImage: imageCheck != nil, port: port, of: key, in: context)
            }
        }
    }

    private func runChecks(
        _ initialProgress: HealthCheckTracker,
        isFromImage: Bool,
        port: Int?,
        of key: ContainerKey,
        in context: RunContext
    ) async {
        var progress = initialProgress
        var lastReport: (reason: String, at: ContinuousClock.Instant)?
        var hasAwaitedRoutes = progress.purpose != .readiness
        let began = ContinuousClock.now
        while context.container?.key == key, context.isRunning, !context.isAgentStopping {
            let age = ContinuousClock.now - began
            let explains = progress.reportsFailure(age: age)
            var outcome = await result(of: progress.check, port: port, explains: explains, key, context)
            if isFromImage, let failure = outcome?.failure {
                outcome?.failure = "\(failure) (the image's HEALTHCHECK, which `health` replaces)"
            } else if isFromImage, outcome != nil {
                // The image's command does not know the service's port.
                outcome = await result(of: HealthCheck(.tcp), port: port, explains: explains, key, context)
            }
            if !hasAwaitedRoutes, let (failure, record) = outcome, failure == nil {
                hasAwaitedRoutes = true
                if await awaitRoutePorts(of: record, key, context) { continue }
            }
            if let (failure, record) = outcome {
                progress.recordResult(failure, age: age)
                // Compared with the record, not with the last report, so that a refused report is repeated.
                let isReady = record.instance?.readySince != nil
                switch (progress.purpose, progress.verdict) {
                case (.readiness, .passing) where !isReady && failure == nil: await report(.ready, key, context)
                case (.readiness, .failing(let reason)):
                    guard isReady || lastReport.map({ $0.reason != reason && $0.at + Self.reasonPeriod < .now }) ?? true
                    else { break }
                    lastReport = (reason, .now)
                    await report(.notReady(reason), key, context)
                case (.liveness, .failing(let reason)): await report(.notAlive(reason), key, context)
                default: break
                }
            }
            try? await Task.sleep(for: progress.nextDelay(age: .now - began))
        }
    }

    /// Waits until a new instance accepts connections on its routes' further ports; false if there are none.
    private func awaitRoutePorts(of record: JobRecord, _ key: ContainerKey, _ context: RunContext) async -> Bool {
        guard let settings = record.specification.service, record.instance?.readySince == nil else { return false }
        let ports = Set(settings.routes.compactMap(\.options.port)).filter { $0 != settings.port }
        let end = ContinuousClock.now + Self.routePortWait
        for port in ports.sorted() {
            while await result(of: HealthCheck(.tcp), port: port, key, context)?.failure != nil {
                guard .now < end else {
                    await context.recordEvent(.routePortClosed(port))
                    break
                }
                try? await Task.sleep(for: .milliseconds(250))
            }
        }
        return !ports.isEmpty
    }

    /// Runs a workspace's busy command several times per idle timeout.
    ///
    /// While that command succeeds, the workspace counts as in use and is not suspended.
    private func pollBusyCommand(
        _ command: [String],
        idleTime: Duration,
        of key: ContainerKey,
        in context: RunContext
    ) async {
        var check = HealthCheck(.command(command))
        check.timeout = .seconds(30)
        while context.container?.key == key, context.isRunning, !context.isAgentStopping {
            try? await Task.sleep(for: min(.seconds(60), max(.seconds(1), idleTime / 4)))
            guard let outcome = await result(of: check, port: nil, key, context) else { continue }
            context.container?.isBusy = outcome.failure == nil
        }
    }

    /// Runs the check; nil if the container was frozen, migrating or stopping before or after it.
    private func result(
        of check: HealthCheck,
        port: Int?,
        explains: Bool = false,
        _ key: ContainerKey,
        _ context: RunContext
    ) async -> (failure: String?, record: JobRecord)? {
        guard let before = await context.newestState.job(key.job), context.mayCheck(key, before) else { return nil }
        var failure: String?
        // Without a port and a check, an instance is ready as soon as it runs.
        if let host, port != nil || check.probe != .tcp {
            let address = before.specification.type.isOwnerOnly ? IPv4Address("127.0.0.1") : before.address?.address
            failure = await host.run(check, port: port, at: address, in: key, explains: explains)
        }
        guard let record = await context.newestState.job(key.job), context.mayCheck(key, record) else { return nil }
        return (failure, record)
    }

    private func report(_ health: ServiceCommand.Health, _ key: ContainerKey, _ context: RunContext) async {
        context.logger.info("instance.health", metadata: ["container": "\(key)", "health": "\(health)"])
        await context.report([
            .service(.reportHealth(job: key.job, incarnation: key.incarnation, health: health, time: context.now()))
        ])
    }
}

extension JobEvent {
    fileprivate static func routePortClosed(_ port: Int) -> Self {
        Self(.warned, code: "routePortClosed", "Nothing listens on port \(port), so its route does not work yet.")
    }
}

extension RunContext {
    /// Whether the container runs undisturbed, so that a failed check is its own fault.
    ///
    /// An instance that is being stopped or suspended (retiring) is not checked, since the process of a running check
    /// would be captured in its checkpoint.
    fileprivate func mayCheck(_ key: ContainerKey, _ record: JobRecord?) -> Bool {
        guard let container, container.key == key, container.exit == nil, !hasOperation, let record else {
            return false
        }
        guard container.hasStartedProgram || !record.specification.hasExtraContainers else { return false }
        return !container.isFrozen && !container.isPaused && container.leaseExpiredAt == nil && record.state == .running
            && record.node == node && record.incarnation == key.incarnation && record.instance?.retirement == nil
            && record.instance?.isNotAlive == false && record.resources.memoryShortage == nil
    }
}
