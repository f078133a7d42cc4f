import ClusterState
import JobModel

import class Containers.WritePermit

/// Runs a function call by posting its inputs to an already running (warm) service, without starting a container.
///
/// The job stays `starting` until its start and end are reported together, so nothing tries to checkpoint or migrate
/// it. An agent that restarts meanwhile posts the call again, unless the responses were already stored.
@NodeActor struct WarmCallDriver: JobDriver {
    let runner: JobRunner

    /// The time limit of a call without a time limit of its own.
    private static let defaultTimeLimit = Duration.seconds(3600)

    private struct WarmCallFailure: Error, CustomStringConvertible {
        let description: String
    }

    func start(_ record: JobRecord, _ key: ContainerKey) {
        runner.runOperation(.start) { [self] in
            let began = now()
            let limit = record.specification.scheduling.timeLimit ?? Self.defaultTimeLimit
            let host = host as? any CallHost
            let callTask = Task(name: "call.warm") {
                guard let host else { throw WarmCallFailure(description: "this node cannot call services") }
                guard
                    let warnings = try await runner.writePermit(for: key).run({
                        try await host.callService(for: record)
                    })
                else {
                    throw WarmCallFailure(description: "the call no longer belongs to this node")
                }
                return warnings
            }
            let timer = Task(name: "call.warm.limit") {
                try await Task.sleep(for: limit)
                callTask.cancel()
            }
            await runner.onAbort { _ in callTask.cancel() }
            let outcome = await callTask.result
            timer.cancel()
            var commands: [Command] = [.job(.started(job: job, incarnation: key.incarnation, time: began))]
            var exit = ContainerExit.exited(code: 0)
            switch outcome {
            case .success(let warnings): commands += Command.resultWarnings(warnings, of: key, at: now())
            case .failure(let error):
                let hasTimedOut = (try? await timer.value) != nil
                let reason = callTask.isCancelled ? "it was being stopped" : "\(error)"
                let text = (error as? ServiceCallFailure)?.messageForCaller ?? ""
                commands = Command.failureMessage(text, of: key, in: await newestState, at: now())
                exit = .notStarted(
                    reason: hasTimedOut ? "there was none within \(limit.text); raise `timeLimit`" : reason
                )
            }
            commands.append(
                .job(.exited(job: job, incarnation: key.incarnation, exit: exit, consumed: nil, time: now()))
            )
            // No outcome means that the agent is stopping. Keep the call's folder, which it needs after its restart.
            guard await !report(commands).isEmpty else { return }
            await host?.discardInputs(of: job)
        }
    }
}
