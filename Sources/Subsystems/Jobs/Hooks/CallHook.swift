import ClusterState
import JobModel
import ResourceSamples

import class Containers.WritePermit

/// Stores the result of a successful function call; if storing fails, the attempt fails.
///
/// For a failed call, it reports the message that the program has left for its caller.
struct CallHook: JobHook {
    let host: (any CallHost)?

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: HookContext
    ) async -> [Command] {
        guard !exit.isInterruption, let host, let record = await call(of: key, in: context) else { return [] }
        guard exit.isSuccess else {
            // The call fails anyway, so a message that cannot be read is left out.
            let text = (try? await host.failureMessage(of: key, for: record)) ?? ""
            return Command.failureMessage(text, of: key, in: await context.newestState, at: context.now())
        }
        let permit = context.writePermit(for: key)
        let storeTask = Task(name: "call.result") {
            try await permit.run {
                // The call may have been cancelled while this node waited for its lease from the leader.
                await call(of: key, in: context) == nil ? [] : try await host.storeResult(of: key, for: record)
            }
        }
        context.container?.abandonOutput = { storeTask.cancel() }
        do {
            let warnings = try await withTaskCancellationHandler(
                operation: { try await storeTask.value },
                onCancel: { storeTask.cancel() }
            )
            return Command.resultWarnings(warnings ?? [], of: key, at: context.now())
        } catch {
            let reason = error is CancellationError ? "it was cancelled meanwhile" : "\(error)"
            let sentence = "Its result was not stored: \(reason)\(reason.hasSuffix(".") ? "" : ".")"
            return [
                .flow(.keepOutput(job: key.job, incarnation: key.incarnation, sentence: sentence, time: context.now()))
            ]
        }
    }

    func cleanup(_ key: ContainerKey, in context: HookContext) async {
        await host?.discardInputs(of: key.job)
    }

    /// The record of a call that still waits for this container's result.
    private func call(of key: ContainerKey, in context: HookContext) async -> JobRecord? {
        guard let record = await context.newestState.job(key.job), record.role.returnsResult,
            record.incarnation == key.incarnation, record.node == context.node, record.state.mayHaveContainer,
            record.state != .stopping, !record.isInDoubt
        else { return nil }
        return record
    }
}

extension Command {
    /// The command that records a program's message for its caller, if there is one and all agents know the command.
    static func failureMessage(
        _ text: String,
        of key: ContainerKey,
        in state: ClusterState,
        at time: Timestamp
    ) -> [Command] {
        guard let message = state.job(key.job)?.specification.storableFailureMessage(from: text)
        else { return [] }
        return [.function(.explainFailure(job: key.job, incarnation: key.incarnation, message: message, time: time))]
    }

    /// The command that records the warnings about a call's result, if there are any.
    static func resultWarnings(_ warnings: [String], of key: ContainerKey, at time: Timestamp) -> [Command] {
        guard !warnings.isEmpty else { return [] }
        let sentence = warnings.joined(separator: " ")
        return [.flow(.warnOfOutput(job: key.job, incarnation: key.incarnation, sentence: sentence, time: time))]
    }
}
