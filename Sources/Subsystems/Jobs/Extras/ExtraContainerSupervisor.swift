import ClusterState
import JobModel
import Logging
import Transport

/// Runs the init containers of one main container, starts its program, and keeps its sidecars running.
///
/// It has no state of its own: after a restart of the agent it takes the same steps, and skips those that the host has
/// behind it.
@NodeActor struct ExtraContainerSupervisor {
    /// The exit code of a job whose extra container cannot be started, as with `docker run`.
    static let startFailureCode: Int32 = 125
    private static let backoff = Backoff(first: .seconds(1), maximum: .seconds(300))
    /// The run time after which a sidecar's backoff is reset.
    private static let backoffResetTime = Duration.seconds(600)
    private static let slowInitTime = Duration.seconds(20)
    private static let pollPeriod = Duration.milliseconds(250)

    /// Why the main container's program will not start.
    private struct Failure: Error {
        let exit: ContainerExit
        let event: JobEvent
    }

    let key: ContainerKey
    let host: any ExtraContainerHost
    let decrypt: @Sendable (JobRecord) async throws -> JobSpecification
    let context: RunContext

    /// Returns once the program runs, or the main container has ended.
    func run(_ containers: [ExtraContainer]) async {
        do {
            for extra in containers.inStartOrder {
                let isWaiting = host.isWaiting(key)
                if isWaiting, !host.hasStarted(extra.name, beside: key) {
                    try await firstStart(of: extra.title) { try await start(extra, of: $0) }
                }
                if extra.role != .initial {
                    Task(name: "job.sidecar") { try? await keepRunning(extra) }
                } else if isWaiting {
                    let notice = Task(name: "job.init") { try? await reportIfSlow(extra) }
                    let exit = await host.exit(ofExtra: extra.name, beside: key)
                    notice.cancel()
                    guard exit.isSuccess else {
                        throw Failure(exit: exit, event: .initFailed(extra, of: key.job, exit))
                    }
                }
            }
            try await firstStart(of: "main container") { _ in
                if host.isWaiting(key) { try await host.startProgram(of: key) }
            }
            guard context.container?.key == key else { return }
            context.container?.hasStartedProgram = true
            await context.reconcile()
        } catch let failure as Failure {
            try? await end(with: failure)
        } catch {
            // The main container has ended, or the agent is stopping.
        }
    }

    /// Tells the owner what the job waits for, since its state is `running` already.
    private func reportIfSlow(_ extra: ExtraContainer) async throws {
        try await Task.sleep(for: Self.slowInitTime)
        let event = JobEvent.initRuns(extra, of: key.job)
        guard try await undisturbedRecord().instance != nil else { return await context.recordEvent(event) }
        let health = ServiceCommand.Health.notReady("its \(extra.title) is still running")
        await context.report([
            .service(.reportHealth(job: key.job, incarnation: key.incarnation, health: health, time: context.now()))
        ])
    }

    private func firstStart(of title: String, _ body: (JobRecord) async throws -> Void) async throws {
        guard let problem = try await attempt(body) else { return }
        throw Failure(exit: .exited(code: Self.startFailureCode), event: .containerNotStarted(title, problem))
    }

    /// Ends the waiting main container, which then counts as having had the exit of the container that failed.
    private func end(with failure: Failure) async throws {
        _ = try await undisturbedRecord()
        // Whatever has killed the main container has killed the others too, and is the true cause.
        guard host.isWaiting(key) else { return }
        host.addLogLine(failure.event.message, toWaiting: key)
        await context.recordEvent(failure.event)
        _ = try await undisturbedRecord()
        context.container?.killCause = failure.exit
        context.stop(key, grace: .zero)
    }

    private func keepRunning(_ sidecar: ExtraContainer) async throws {
        var failureCount = 0
        var problem: String?
        while true {
            var event = problem.map { JobEvent.containerNotStarted(sidecar.title, $0) }
            if event == nil, host.hasStarted(sidecar.name, beside: key) {
                let began = ContinuousClock.now
                let exit = await host.exit(ofExtra: sidecar.name, beside: key)
                if began.duration(to: .now) >= Self.backoffResetTime { failureCount = 0 }
                event = .sidecarEnded(sidecar, of: key.job, exit)
            }
            // If the whole job was killed, its main container's exit is known by then.
            try await Task.sleep(for: Self.pollPeriod)
            _ = try await undisturbedRecord()
            // A missing quorum must not delay the restart.
            if let event { Task(name: "job.note") { await context.recordEvent(event) } }
            let restart = ContinuousClock.now + Self.backoff.delay(attempt: failureCount)
            while ContinuousClock.now < restart, context.container?.key == key {
                try await Task.sleep(for: .seconds(1))
            }
            failureCount += 1
            problem = try await attempt { try await start(sidecar, of: $0) }
        }
    }

    private func start(_ extra: ExtraContainer, of record: JobRecord) async throws {
        let job = try await decrypt(record)
        let decrypted = try job.extraContainer(named: extra.name) ?? extra
        var plan = await context.plan(record, key).describing(decrypted, of: job)
        try plan.specification.applyEnvironment(with: decrypted.environment + record.identityVariables)
        try await host.startExtra(plan)
    }

    /// Runs a start, and returns why it failed; a failure that is not the container's fault is repeated.
    private func attempt(_ body: (JobRecord) async throws -> Void) async throws -> String? {
        while true {
            let record = try await undisturbedRecord()
            do {
                try await body(record)
                return nil
            } catch {
                let lacksLeader = error is StartFenced || (error as? RPCFailure)?.code == .unavailable
                let newest = await context.newestState.job(key.job) ?? record
                guard lacksLeader || !context.isUndisturbed(key, newest) else { return "\(error)" }
                context.logger.warning("container.start.postponed", metadata: ["job": "\(key)", "reason": "\(error)"])
                try await Task.sleep(for: .seconds(2))
            }
        }
    }

    /// Waits until the job is neither frozen nor being stopped; throws once its main container has ended.
    private func undisturbedRecord() async throws -> JobRecord {
        while true {
            let record = await context.newestState.job(key.job)
            guard context.container?.key == key, context.isRunning, !context.isAgentStopping else {
                throw CancellationError()
            }
            if let record, context.isUndisturbed(key, record) { return record }
            try await Task.sleep(for: Self.pollPeriod)
        }
    }
}
