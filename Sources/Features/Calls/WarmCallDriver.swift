import ClusterState
import Containers
import Files
import JobModel
import Jobs

/// Runs a function call by posting its inputs to an already running (warm) service, without starting a container.
///
/// The job stays `starting` until its start and end are reported together, so nothing tries to checkpoint or migrate
/// it. An agent that restarts meanwhile posts the call again, unless the responses were already stored.
struct WarmCallDriver: FeatureDriver {
    let files: FileService
    let nodeFiles: NodeFiles

    /// The time limit of a call without a time limit of its own.
    private static let defaultTimeLimit = Duration.seconds(3600)

    private struct Superseded: Error, CustomStringConvertible {
        var description: String { "the call no longer belongs to this node" }
    }

    func run(_ record: JobRecord, _ key: ContainerKey, in context: RunContext) async {
        let began = context.now()
        let limit = record.specification.scheduling.timeLimit ?? Self.defaultTimeLimit
        let callTask = Task(name: "call.warm") {
            let warnings = try await context.writePermit(for: key).run { try await files.callService(for: key.job) }
            guard let warnings else { throw Superseded() }
            return warnings
        }
        let timer = Task(name: "call.warm.limit") {
            try await Task.sleep(for: limit)
            callTask.cancel()
        }
        await context.onAbort { callTask.cancel() }
        let outcome = await callTask.result
        timer.cancel()
        var commands: [Command] = [.job(.started(job: key.job, incarnation: key.incarnation, time: began))]
        var exit = ClusterModel.ContainerExit.exited(code: 0)
        switch outcome {
        case .success(let warnings): commands += Command.resultWarnings(warnings, of: key, at: context.now())
        case .failure(let error):
            let hasTimedOut = (try? await timer.value) != nil
            let reason = callTask.isCancelled ? "it was being stopped" : "\(error)"
            let text = (error as? ServiceCallFailure)?.messageForCaller ?? ""
            commands = Command.failureMessage(text, of: key, in: await context.newestState, at: context.now())
            exit = .notStarted(reason: hasTimedOut ? "there was none within \(limit.text); raise `timeLimit`" : reason)
        }
        commands.append(
            .job(.exited(job: key.job, incarnation: key.incarnation, exit: exit, consumed: nil, time: context.now()))
        )
        // No outcome means that the agent is stopping. Keep the call's folder, which it needs after its restart.
        guard await !context.report(commands).isEmpty else { return }
        await nodeFiles.discardInputs(of: key.job)
    }
}
