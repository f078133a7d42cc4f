package import ClusterState
package import Containers
package import Files
import Glibc
package import JobModel
package import Jobs
import LinuxSystem

/// Stores the results of function calls, wherever they have run.
///
/// Its errors never contain a call's file names, which may be sensitive.
@NodeActor package struct CallResults {
    /// Collects the call's files at these paths into the run's output folder.
    package typealias Extraction = @Sendable ([String], JobRecord) async throws -> OutputPlan

    private let files: FileService
    private let nodeFiles: NodeFiles

    package nonisolated init(files: FileService, nodeFiles: NodeFiles) {
        self.files = files
        self.nodeFiles = nodeFiles
    }

    /// Stores the result of a successful call, and returns the commands that precede its exit.
    ///
    /// If storing fails, they fail the attempt. For a failed call, they hold its message for the caller.
    package func store(
        of key: ContainerKey,
        after exit: ClusterModel.ContainerExit,
        in context: RunContext,
        extract: @escaping Extraction
    ) async -> [Command] {
        guard !exit.isInterruption, let record = await call(of: key, in: context) else { return [] }
        let folder = nodeFiles.outputFolder(of: key)
        guard exit.isSuccess else {
            // The call fails anyway, so a message that cannot be read is left out.
            let text = (try? await failureMessage(of: record, in: folder, extract)) ?? ""
            return Command.failureMessage(text, of: key, in: await context.newestState, at: context.now())
        }
        let permit = context.writePermit(for: key)
        let storeTask = Task(name: "call.result") {
            try await permit.run {
                // The call may have been cancelled while this node waited for its lease from the leader.
                await call(of: key, in: context) == nil ? [] : try await storeResult(of: record, in: folder, extract)
            }
        }
        context.onAbandonedOutput { storeTask.cancel() }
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

    /// Takes the result out of the run and stores it, or keeps it for the caller, and returns warnings.
    private func storeResult(of call: JobRecord, in folder: String, _ extract: Extraction) async throws -> [String] {
        let output = call.specification.files.output
        let paths = output?.paths ?? []
        let plan: OutputPlan
        do {
            try FileSystem.createFolder(folder, mode: 0o700)
            plan = try await extract(paths.isEmpty ? [FunctionCall.outputFolder] : paths, call)
        } catch let error as SystemError {
            throw ContainerError(
                .settingInvalid,
                "It cannot be taken out of the container: \(error.reason).",
                remedy: ""
            )
        }
        if let path = plan.missing.first(where: { output?.requiredPaths.contains($0) == true }) {
            throw ContainerError(.settingInvalid, "It wrote nothing at \(path), which is required.", remedy: "")
        }
        guard plan.omissions == nil else {
            throw ContainerError(.settingInvalid, "Not all files of `output.paths` could be collected.", remedy: "")
        }
        let result = paths.isEmpty ? "\(folder)/\(FunctionCall.outputFolder.split(separator: "/").last ?? "")" : folder
        let warnings = plan.warnings.isEmpty ? [] : [OutputReport.redactedWarning]
        return try await warnings + files.storeResult(result, of: call.id)
    }

    /// The beginning of the failure message that the program has left; empty if there is none.
    private func failureMessage(of call: JobRecord, in folder: String, _ extract: Extraction) async throws -> String {
        try FileSystem.createFolder(folder, mode: 0o700)
        _ = try await extract([FunctionCall.failureMessageFile], call)
        let file = "\(folder)/\(FunctionCall.failureMessageFile.split(separator: "/").last ?? "")"
        guard FileSystem.status(file)?.kind == .file else { return "" }
        let descriptor = try OwnedDescriptor(opening: file, O_RDONLY | O_NOFOLLOW)
        return String(decoding: try descriptor.read(upTo: 4096), as: UTF8.self)
    }

    /// The record of a call that still waits for this run's result.
    private func call(of key: ContainerKey, in context: RunContext) async -> JobRecord? {
        guard let record = await context.currentRecord(of: key), record.state != .stopping, !record.isInDoubt else {
            return nil
        }
        return record
    }
}

extension Command {
    /// The command that records a program's message for its caller, if there is one.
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
