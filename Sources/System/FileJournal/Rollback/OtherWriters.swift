internal import LinuxSystem

/// The other jobs that have had write access to a mount since a checkpoint.
package enum OtherWriters: Equatable, Sendable {
    case jobs([String])
    /// The jobs are too many to list, or not all of them are known.
    case unknown

    /// The files that these jobs have written in a volume, according to their journals.
    ///
    /// Returns nil if a journal is missing or has a gap.
    func writtenFiles(journaledIn folder: String?) -> Set<FileID>? {
        guard case .jobs(let jobs) = self, let folder, let names = try? FileSystem.list(folder) else { return nil }
        var written = JobFiles()
        for job in jobs {
            let journals = names.filter { $0.hasPrefix("journal-\(job)-") }.map {
                JournalFolder(path: "\(folder)/\($0)")
            }
            let records = journals.flatMap { journal in journal.ids.flatMap { journal.read($0).records } }
            guard !records.isEmpty, !records.contains(.gap) else { return nil }
            for record in records { written.update(from: record) }
        }
        return Set(written.files.keys)
    }
}
