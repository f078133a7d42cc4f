import ClusterState
import JobModel
import ResourceSamples

import class Containers.WritePermit

/// Stores the result of a function's call that has succeeded; if that fails, the attempt has failed.
struct CallHook: JobHook {
    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in runner: JobRunner
    ) async -> [Command] {
        guard exit.isSuccess, let host = runner.host as? any CallHost,
            let record = await call(of: key, in: runner)
        else { return [] }
        let permit = runner.writePermit(for: key)
        let storing = Task(name: "call.result") {
            try await permit.run {
                // It may have been cancelled during the wait for a lease.
                await call(of: key, in: runner) == nil ? [] : try await host.storeResult(of: key, for: record)
            }
        }
        runner.container?.abandonOutput = { storing.cancel() }
        do {
            let warnings = try await withTaskCancellationHandler(
                operation: { try await storing.value },
                onCancel: { storing.cancel() }
            )
            return runner.commands(warningOf: warnings ?? [], aboutResultOf: key)
        } catch {
            let reason = error is CancellationError ? "it was cancelled meanwhile" : "\(error)"
            let sentence = "Its result was not stored: \(reason)\(reason.hasSuffix(".") ? "" : ".")"
            return [
                .flow(.keepOutput(job: key.job, incarnation: key.incarnation, sentence: sentence, time: runner.now()))
            ]
        }
    }

    func cleanup(_ key: ContainerKey, in runner: JobRunner) async {
        await (runner.host as? any CallHost)?.discardInputs(of: key.job)
    }

    /// The record of a call that still waits for this container's result.
    private func call(of key: ContainerKey, in runner: JobRunner) async -> JobRecord? {
        guard let record = await runner.newestState.job(key.job), record.call != nil,
            record.incarnation == key.incarnation, record.node == runner.node, record.state.mayHaveContainer,
            record.state != .stopping
        else { return nil }
        return record
    }
}

extension JobRunner {
    /// Gives a call the warnings about its result.
    func commands(warningOf warnings: [String], aboutResultOf key: ContainerKey) -> [Command] {
        guard !warnings.isEmpty else { return [] }
        let sentence = warnings.joined(separator: " ")
        return [.flow(.warnOfOutput(job: key.job, incarnation: key.incarnation, sentence: sentence, time: now()))]
    }
}
