import ClusterState
import Copies
import ImageStore
import JobModel
import LinuxSystem
import Logging

/// When and how much memory is sent before the freeze, in a migration that cannot use post-copy.
enum PreCopy {
    /// Below this, a full copy is short anyway.
    private static let minimum = ByteCount.mebibytes(128)
    /// Bounds the source's memory for fingerprints.
    static let maximum = ByteCount.gibibytes(16)
    static let timeLimit: Duration = .seconds(60)

    /// Whether to use it; the leader's own migrations race a deadline or a machine's end, and must not start later.
    static func isUseful(_ facts: MigrationFacts, isRequestedByUser: Bool) -> Bool {
        isRequestedByUser && !facts.isLazy && facts.memory >= minimum
    }

    /// The most bytes to accept: half of the space that the dump leaves, since other jobs need it too.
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
            // An older source ignores the limit, and answers the inquiry without pages.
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

    /// Hands over the pre-copied pages, so that their only holder can free them before the restore.
    func takePreCopy(of migration: UInt64) -> PreCopiedPages? {
        defer { runner.preCopy = nil }
        return runner.preCopy?.migration == migration ? runner.preCopy?.pages : nil
    }
}
