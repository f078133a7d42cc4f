package import ClusterState
import Containers
import Glibc
package import JobModel
import LinuxSystem

extension SystemContainerHost: CallHost {
    package func storeResult(of key: ContainerKey, for call: JobRecord) async throws -> [String] {
        let folder = outputFolder(of: key)
        let files = call.specification.files
        let paths = files.output?.paths ?? []
        let plan: OutputPlan
        do {
            try FileSystem.createFolder(folder, mode: 0o700)
            plan = try await extractFiles(paths.isEmpty ? [FunctionCall.outputFolder] : paths, of: key, for: call)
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
        guard plan.omissions == nil else {
            throw ContainerError(.settingInvalid, "Not all files of `output.paths` could be collected.", remedy: "")
        }
        let result = paths.isEmpty ? "\(folder)/\(FunctionCall.outputFolder.split(separator: "/").last ?? "")" : folder
        var report = OutputReport()
        report.warnings = plan.warnings
        return try await report.redactingPaths.warnings + supplier.storeResult(result, of: call.id)
    }

    package func failureMessage(of key: ContainerKey, for call: JobRecord) async throws -> String {
        let folder = outputFolder(of: key)
        try FileSystem.createFolder(folder, mode: 0o700)
        _ = try await extractFiles([FunctionCall.failureMessageFile], of: key, for: call)
        let file = "\(folder)/\(FunctionCall.failureMessageFile.split(separator: "/").last ?? "")"
        guard FileSystem.status(file)?.kind == .file else { return "" }
        let descriptor = try OwnedDescriptor(opening: file, O_RDONLY | O_NOFOLLOW)
        let bytes = try descriptor.read(upTo: 4096)
        return String(decoding: bytes, as: UTF8.self)
    }

    package func callService(for call: JobRecord) async throws -> [String] {
        try await supplier.callService(for: call.id)
    }

    package func discardInputs(of call: JobID) async { await nodeFiles.discardInputs(of: call) }
}
