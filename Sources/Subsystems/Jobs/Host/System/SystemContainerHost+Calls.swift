package import ClusterState
import Containers
package import JobModel
package import LinuxSystem

extension SystemContainerHost: CallHost {
    /// Has a folder for each call that is active here, with its inputs and how far its result is stored.
    ///
    /// Other jobs' inputs from folders of the node pass through it too.
    package var callsFolder: String { "\(runtime.configuration.stateFolder)/calls" }

    package func storeResult(of key: ContainerKey, for call: JobRecord) async throws -> [String] {
        let folder = outputFolder(of: key)
        let files = call.specification.files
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
        return try await supplier.storeResult(result, of: call.id)
    }

    package func callService(for call: JobRecord) async throws -> [String] {
        try await supplier.callService(for: call.id)
    }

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
    ) async throws { try await runtime.userFiles.copyIn(name, from: folder, to: target, under: securityContext) }

    /// What the folder of a call's result holds so far, read with the same rights.
    package func earlierResult(
        _ name: String,
        in path: String,
        under securityContext: SecurityContext?
    ) async throws -> [FileSystem.TreeEntry] { try await runtime.userFiles.content(of: name, in: path, under: securityContext) }

    /// Copies a call's result into a folder of this node, with the same rights; returns how many files it overwrote.
    package func deliverResult(
        _ source: String,
        to path: String,
        below names: [String],
        modified: Timestamp?,
        asWhole: Bool,
        under securityContext: SecurityContext?
    ) async throws -> Int {
        try await runtime.userFiles.deliver(
            source,
            to: path,
            below: names,
            hidesNames: true,
            modified: modified,
            asWhole: asWhole,
            under: securityContext
        )
    }
}
