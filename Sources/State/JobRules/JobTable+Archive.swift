package import JobModel
import StateCore

// Archiving and deleting ended jobs.
extension JobTable {
    /// The maximum number of jobs that one command archives, so that it does not delay other commands.
    package static let archiveLimit = 100

    /// The number of ended jobs that are due to be archived.
    package var surplusJobCount: Int { max(0, count(of: .archivable) - limits.endedJobs) + count(of: .archivableTasks) }

    /// Stores and removes records directly; this is for a copy of the job table that does not apply commands itself.
    package mutating func applyViewChanges(_ changed: [JobRecord], removing removed: [JobID], limits: StateLimits) {
        for id in removed { records[id] = nil }
        for record in changed { records[record.id] = record }
        self.limits = limits
    }

    /// Replaces all records.
    package mutating func replaceJobs(by jobs: [JobRecord]) { records = JobTable(jobs).records }

    /// Stores records as they are, while a snapshot is read.
    package mutating func load(_ jobs: [JobRecord]) {
        for record in jobs { records[record.id] = record }
    }

    mutating func archiveSurplus() -> Acceptance {
        var acceptance = Acceptance()
        let oldest = [jobs(in: .archivableTasks), jobs(in: .archivable)].joined()
        for id in oldest.prefix(min(surplusJobCount, Self.archiveLimit)).map(\.id) {
            archive(id, into: &acceptance)
        }
        acceptance.changed.sort()
        return acceptance
    }

    /// Takes an ended job out of the state, unless something needs its record.
    mutating func archive(_ id: JobID, into acceptance: inout Acceptance) {
        guard var record = records[id], record.isArchivable else { return }
        records[id] = nil
        // Archived records are not re-encrypted when keys are rotated, so remove all secrets, even encrypted ones.
        record.specification = record.specification.withoutValues(
            JobRecord.redactedValue,
            includingSensitiveFields: record.hasEncryptedFields
        )
        record.sealedEnvironment = nil
        lastArchived += 1
        acceptance.archived.append(ArchivedRecord(number: lastArchived, record: record))
        if !acceptance.changed.contains(id) { acceptance.changed.append(id) }
    }

    mutating func prune(at time: Timestamp, in cluster: JobContext) -> Acceptance {
        var expiredIDs = jobs(in: .archivable).prefix { ($0.ended ?? time) + limits.endedRetention <= time }.map(\.id)
        if !cluster.archivesJobs {
            let ended = jobs(in: .all).compactMap { job in job.ended.map { JobSortKey(time: $0, id: job.id) } }
            expiredIDs += ended.sorted().dropLast(limits.endedJobs).map(\.id).filter {
                records[$0]?.isArchivable == true
            }
        }
        var acceptance = Acceptance()
        acceptance.pruned = Set(expiredIDs).sorted()
        for id in acceptance.pruned { records[id] = nil }
        expireKeptCheckpoints(at: time, in: cluster, into: &acceptance)
        expireDoubts(at: time, into: &acceptance)
        return acceptance
    }
}

extension JobRecord {
    /// The placeholder for each environment value in an archived record.
    static let redactedValue = "(not kept)"

    /// Whether archiving has removed the job's environment values, so that it cannot be run again.
    package var hasRedactedEnvironment: Bool { specification.environment.first?.value == Self.redactedValue }

    /// Whether archiving has removed the job's `sensitiveFields`.
    package var hasRedactedFields: Bool { specification.sensitiveFields.first == Self.redactedValue }
}
