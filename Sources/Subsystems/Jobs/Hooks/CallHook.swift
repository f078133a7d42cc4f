import ClusterState
import JobModel
import ResourceSamples

import class Containers.WritePermit

/// Stores the result of a successful function call; if storing fails, the attempt fails.
struct CallHook: JobHook {
    let host: (any CallHost)?

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: HookContext
    ) async -> [Command] {
        guard exit.isSuccess, let host,
            let record = await call(of: key, in: context)
        else { return [] }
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
            record.state != .stopping
        else { return nil }
        return record
    }
}

extension Command {
    /// The command that records the warnings about a call's result, if there are any.
    static func resultWarnings(_ warnings: [String], of key: ContainerKey, at time: Timestamp) -> [Command] {
        guard !warnings.isEmpty else { return [] }
        let sentence = warnings.joined(separator: " ")
        return [.flow(.warnOfOutput(job: key.job, incarnation: key.incarnation, sentence: sentence, time: time))]
    }
}
