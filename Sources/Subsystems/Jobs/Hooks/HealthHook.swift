import ClusterState
import JobModel
import Logging

/// Runs the readiness and liveness checks of a service's instance, for as long as its container runs here.
struct HealthHook: JobHook {
    /// A failure whose text changes with every check must not fill the log.
    private static let reasonPeriod = Duration.seconds(30)

    func update(_ record: JobRecord, in runner: JobRunner) {
        guard let instance = record.instance, let settings = record.specification.service,
            let key = runner.container?.key
        else { return }
        // From the record, so that it also holds for the next agent, or after a checkpoint that was in the way.
        if instance.isNotAlive, runner.isRunning, runner.operation == nil, record.task == .run(key.incarnation) {
            return runner.end(key, grace: record.specification.stopGrace)
        }
        guard runner.container?.isChecked == false, runner.mayCheck(key, record) else { return }
        runner.container?.isChecked = true
        if let command = settings.workspace?.busyCommand {
            Task(name: "workspace.busy") { await watch(command, idleTime: settings.sleep.after, of: key, in: runner) }
        }
        let wasReady = instance.readySince != nil
        for (check, purpose) in [
            (settings.readiness ?? HealthCheck(.tcp), CheckProgress.Purpose.readiness), (settings.liveness, .liveness),
        ] {
            guard let check = check?.addressed(to: settings.routes) else { continue }
            let progress = CheckProgress(check, for: purpose, hasPassed: wasReady)
            Task(name: "health.check") {
                await follow(progress, port: check.port ?? settings.port, of: key, in: runner)
            }
        }
    }

    private func follow(_ first: CheckProgress, port: Int?, of key: ContainerKey, in runner: JobRunner) async {
        var progress = first
        var told: (reason: String, at: ContinuousClock.Instant)?
        let began = ContinuousClock.now
        while runner.container?.key == key, runner.isRunning, !runner.controller.isStopping {
            let age = ContinuousClock.now - began
            let explains = progress.reportsFailure(age: age)
            if let (failure, record) = await result(of: progress.check, port: port, explains: explains, key, runner) {
                progress.take(failure, age: age)
                // Compared with the record, not with the last report, so that a refused report is repeated.
                let isReady = record.instance?.readySince != nil
                switch (progress.purpose, progress.verdict) {
                case (.readiness, .passing) where !isReady && failure == nil: await report(.ready, key, runner)
                case (.readiness, .failing(let reason)):
                    guard isReady || told.map({ $0.reason != reason && $0.at + Self.reasonPeriod < .now }) ?? true
                    else { break }
                    told = (reason, .now)
                    await report(.notReady(reason), key, runner)
                case (.liveness, .failing(let reason)): await report(.notAlive(reason), key, runner)
                default: break
                }
            }
            try? await Task.sleep(for: progress.pause(age: .now - began))
        }
    }

    /// Asks a work space several times within its idle time whether it is busy.
    private func watch(_ command: [String], idleTime: Duration, of key: ContainerKey, in runner: JobRunner) async {
        var check = HealthCheck(.command(command))
        check.timeout = .seconds(30)
        while runner.container?.key == key, runner.isRunning, !runner.controller.isStopping {
            try? await Task.sleep(for: min(.seconds(60), max(.seconds(1), idleTime / 4)))
            guard let outcome = await result(of: check, port: nil, key, runner) else { continue }
            runner.container?.isBusy = outcome.failure == nil
        }
    }

    /// Runs the check; nil if the container was frozen, migrating or stopping before or after it.
    private func result(
        of check: HealthCheck,
        port: Int?,
        explains: Bool = false,
        _ key: ContainerKey,
        _ runner: JobRunner
    ) async -> (failure: String?, record: JobRecord)? {
        guard let before = await runner.newestState.job(key.job), runner.mayCheck(key, before) else { return nil }
        var failure: String?
        // Without a port and a check, an instance is ready as soon as it runs.
        if let host = runner.host as? any InstanceHost, port != nil || check.probe != .tcp {
            let address = before.specification.isWorkspace ? IPv4Address("127.0.0.1") : before.address?.address
            failure = await host.run(check, port: port, at: address, in: key, explains: explains)
        }
        guard let record = await runner.newestState.job(key.job), runner.mayCheck(key, record) else { return nil }
        return (failure, record)
    }

    private func report(_ health: ServiceCommand.Health, _ key: ContainerKey, _ runner: JobRunner) async {
        runner.logger.info("instance.health", metadata: ["container": "\(key)", "health": "\(health)"])
        await runner.report([
            .service(.reportHealth(job: key.job, incarnation: key.incarnation, health: health, time: runner.now()))
        ])
    }
}

extension JobRunner {
    /// Whether the container runs undisturbed, so that a failed check is its own fault.
    ///
    /// A retiring instance is left alone, since a check would be part of its checkpoint.
    fileprivate func mayCheck(_ key: ContainerKey, _ record: JobRecord?) -> Bool {
        guard let container, container.key == key, container.exit == nil, operation == nil, let record else {
            return false
        }
        return !container.isFrozen && !container.isPaused && container.leaseExpired == nil && record.state == .running
            && record.node == node && record.incarnation == key.incarnation && record.instance?.retirement == nil
            && record.instance?.isNotAlive == false
    }
}
