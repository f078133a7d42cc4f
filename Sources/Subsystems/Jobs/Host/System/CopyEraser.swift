package import ClusterState
import Containers
import FileJournal
package import JobModel
import LinuxSystem

/// Deletes the copies of withdrawn data that jobs leave outside a node's dataset store.
package protocol CopyEraser: Sendable {
    /// Returns false if a copy is still in use, so that the call must be repeated.
    ///
    /// `isAffected` says whether one of some versions is withdrawn or invalid.
    func eraseCopies(
        of withdrawals: [UnfinishedWithdrawal],
        isAffected: @Sendable ([DatasetReference]) async throws -> Bool
    ) async throws -> Bool
}

extension SystemContainerHost: CopyEraser {
    /// Deletes the files that rollbacks have set aside.
    package func eraseCopies(
        of withdrawals: [UnfinishedWithdrawal],
        isAffected: @Sendable ([DatasetReference]) async throws -> Bool
    ) async throws -> Bool {
        let journals = journals
        for (job, sources) in journals.backupSources {
            guard try await isAffected(sources.compactMap(DatasetReference.init(text:))) else { continue }
            try await tryOnThread { try journals.removeBackups(of: job) }
        }
        return true
    }
}
