package import ClusterState
import Containers

extension SystemContainerHost {
    /// Copies a file or folder of this node to the agent's `target`; `willCopy` gets the size of each entry.
    package func stageIn(
        _ path: String,
        to target: String,
        under securityContext: SecurityContext?,
        willCopy: @escaping @Sendable (Int64) throws -> Void
    ) async throws { try await runtime.userFiles.stageIn(path, to: target, under: securityContext, willCopy: willCopy) }

    /// Copies a file or folder of the agent's to a path of this node; nil only checks the rights.
    package func stageOut(_ source: String?, to path: String, under securityContext: SecurityContext?) async throws {
        try await runtime.userFiles.stageOut(source, to: path, under: securityContext)
    }
}
