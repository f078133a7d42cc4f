package import ClusterState
import Containers
package import JobModel
import LinuxSystem

extension SystemContainerHost: CallHost {
    /// Has a folder for each call that is active here, with its inputs and how far its result is stored.
    ///
    /// Other jobs' inputs from folders of the node pass through it too.
    package var callsFolder: String { "\(runtime.configuration.stateFolder)/calls" }

    package func storeResult(of key: ContainerKey, for call: JobRecord) async throws {
        let (folder, files) = (outputFolder(of: key), call.specification.files)
        let paths = files.output?.paths ?? []
        let plan: OutputPlan
        do {
            try FileSystem.createFolder(folder, mode: 0o700)
            plan = try await takeOut(paths.isEmpty ? [FunctionCall.outputFolder] : paths, of: key, for: call)
        } catch let error as SystemError {
            throw ContainerError(
                .settingInvalid,
                "It cannot be taken out of the container: \(error.reason).",
                remedy: ""
            )
        }
        if let path = plan.missing.first(where: { files.output?.requiredPaths?.contains($0) == true }) {
            throw ContainerError(.settingInvalid, "It wrote nothing at \(path), which is required.", remedy: "")
        }
        let result = paths.isEmpty ? "\(folder)/\(FunctionCall.outputFolder.split(separator: "/").last ?? "")" : folder
        try await supplier.storeResult(result, of: call.id)
    }

    package func callService(for call: JobRecord) async throws { try await supplier.callService(for: call.id) }

    package func discardInputs(of call: JobID) async {
        let folder = "\(callsFolder)/\(call)"
        if FileSystem.exists(folder) { await onThread { try? FileSystem.removeAll(folder) } }
    }

    /// Copies an input of a call from the folder of its trigger, with the rights of the function's owner.
    package func copyInput(
        _ name: String,
        from folder: String,
        to target: String,
        under securityContext: SecurityContext?
    ) async throws { try await runtime.copyIn(name, from: folder, to: target, under: securityContext) }

    /// Copies a call's result into a folder of this node, with the same rights.
    package func deliverResult(
        _ source: String,
        to path: String,
        below names: [String],
        modified: Timestamp?,
        under securityContext: SecurityContext?
    ) async throws {
        try await runtime.deliver(
            source,
            to: path,
            below: names,
            hidesNames: true,
            modified: modified,
            under: securityContext
        )
    }
}
