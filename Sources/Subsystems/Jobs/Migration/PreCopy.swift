import ClusterState
import Copies
import ImageStore
import JobModel
import LinuxSystem
import Logging

/// When and how much memory is sent before the freeze, in a migration that cannot use post-copy.
enum PreCopy {
    /// The memory size below which pre-copy is skipped, because copying everything during the freeze is quick.
    private static let minimum = ByteCount.mebibytes(128)
    /// The most memory to pre-copy, which bounds the memory that the source needs for the pages' fingerprints.
    static let maximum = ByteCount.gibibytes(16)
    static let timeLimit: Duration = .seconds(60)

    /// Whether a migration should use pre-copy.
    ///
    /// Pre-copy delays the move, so it is used only when a user asked for the migration. The leader's automatic
    /// migrations must finish before a deadline or before the machine is removed.
    static func isUseful(_ facts: MigrationFacts, isRequestedByUser: Bool) -> Bool {
        isRequestedByUser && !facts.isLazy && facts.memory >= minimum
    }

    /// The most pre-copied bytes to accept.
    ///
    /// This is half of the space that remains once the dump is stored, because other jobs need that space too.
    static func byteLimit(_ facts: MigrationFacts, space: ByteCount) -> Int {
        Int(max(0, min(maximum.rawValue, (space.rawValue - facts.requiredSpace.rawValue) / 2)))
    }
}

extension IncomingMigration {
    /// Fetches memory while the job still runs on the source; a failure only lengthens the pause.
    func preCopy(_ facts: MigrationFacts, _ migration: Migration, _ host: any MigrationHost) async {
        guard PreCopy.isUseful(facts, isRequestedByUser: migration.by != nil), runner.preCopy == nil else { return }
        var folders: CheckpointFolders?
        do {
            let created = try await host.makeRestoreFolders(ContainerKey(job: job, incarnation: migration.incarnation))
            folders = created
            let limit = PreCopy.byteLimit(facts, space: try FileSystem.space(at: created.root).available)
            let pages = try PreCopiedPages(in: created.root, byteLimit: limit)
            runner.preCopy = (migration.number, pages)
            let request = MigrationRequest(job: job, number: migration.number, isInquiry: true, preCopyLimit: limit)
            try await controller.link.fetchMigration(request, from: migration.source) {
                try await pages.append($0.pieces)
            }
            logger.info("migration.precopy.arrived", metadata: ["job": "\(job)", "pages": "\(pages.count)"])
        } catch {
            logger.warning("migration.precopy.failed", metadata: ["job": "\(job)", "error": "\(error)"])
        }
        if let folders { await host.removeFolders(folders) }
    }

    /// Removes the pre-copied pages from the runner and returns them, so the caller can free them before the restore.
    func takePreCopy(of migration: UInt64) -> PreCopiedPages? {
        defer { runner.preCopy = nil }
        return runner.preCopy?.migration == migration ? runner.preCopy?.pages : nil
    }
}
