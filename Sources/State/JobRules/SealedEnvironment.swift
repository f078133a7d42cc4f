package import JobModel
package import StateCore

/// The encrypted values of a job's environment variables; their names stay in its specification.
package struct SealedEnvironment: Sendable, Codable, Equatable {
    /// The number of the checkpoint key from which the encryption key is derived.
    package var key: UInt64
    /// The ciphertext, in base64.
    package var box: String
    /// The job for which the values were encrypted; set if this is a child's copy of its parent's values.
    package internal(set) var job: JobID?
    /// Set if the ciphertext also contains the specification's `sensitiveFields`, after the values.
    @OmitEmpty private var withParts = false
    /// What the sensitive fields in the ciphertext are; empty if they are those of ``SensitiveKind/unnamed``.
    @OmitEmpty package var layout: [SensitiveGroup] = []

    package init(key: UInt64, box: String, hasSensitiveFields: Bool = false) {
        self.key = key
        self.box = box
        withParts = hasSensitiveFields
    }

    /// Whether it also holds `JobSpecification.sensitiveFields`.
    package var hasSensitiveFields: Bool { withParts }

    /// What the sensitive fields in the ciphertext of a job are.
    package func layout(for job: JobSpecification) -> [SensitiveGroup] {
        layout.isEmpty && withParts ? job.layout(of: SensitiveKind.unnamed) : layout
    }
}

extension JobSpecification {
    /// A copy in which `text` replaces every environment value and, with `includingSensitiveFields`, every other
    /// sensitive field.
    package func withoutValues(_ text: String = "", includingSensitiveFields: Bool = true) -> JobSpecification {
        var result = self
        for index in environment.indices { result.environment[index].value = text }
        if includingSensitiveFields { result.sensitiveFields = sensitiveFields.map { _ in text } }
        return result
    }
}

extension JobRecord {
    /// Whether the `sensitiveFields` were moved from the specification into the encrypted environment.
    package var hasEncryptedFields: Bool { sealedEnvironment?.hasSensitiveFields == true }

    /// Whether a submission has this job's specification; the leader compares the encrypted values itself.
    func isRepeated(by submission: Submission, in cluster: JobContext) -> Bool {
        var submission = submission
        if let step = submission.specification.steps?.dropFirst(stepIndex).first {
            submission.specification.select(step)
        }
        // Scheduling options, sites and the objective are not compared, because admission and updates change them.
        var specification = specification
        specification.scheduling = submission.specification.scheduling
        specification.allowedSites = submission.specification.allowedSites
        specification.resources.copyGPUChoice(from: submission.specification.resources)
        if cluster.has(.sharedDeadlines), specification.objective != nil {
            specification.copyDeadlineAndWork(from: submission.specification)
        }
        let parts = hasEncryptedFields || submission.sealedEnvironment?.hasSensitiveFields == true
        return sealedEnvironment == nil && submission.sealedEnvironment == nil
            ? specification == submission.specification
            : specification.withoutValues(includingSensitiveFields: parts)
                == submission.specification.withoutValues(includingSensitiveFields: parts)
    }
}

extension JobTable {
    /// Replaces a job's environment values by encrypted ones, and returns whether any were in plain text before.
    package mutating func setEncryptedEnvironment(
        _ environment: SealedEnvironment,
        of job: JobID
    ) throws(Refusal) -> Bool {
        guard var record = records[job] else { throw Refusal(.stale, "Job \(job) no longer exists.") }
        guard environment.hasSensitiveFields || !record.hasEncryptedFields else {
            throw Refusal(.stale, "The files of job \(job) were encrypted meanwhile.")
        }
        let wasPlain = record.sealedEnvironment == nil || environment.hasSensitiveFields && !record.hasEncryptedFields
        record.specification = record.specification.withoutValues(
            includingSensitiveFields: environment.hasSensitiveFields
        )
        record.sealedEnvironment = environment
        records[job] = record
        return wasPlain
    }

    /// The jobs whose environment is not encrypted with this key, sorted by ID.
    ///
    /// At most 1,000 jobs are returned per other key.
    package func jobs(notEncryptedWith key: UInt64) -> [JobRecord] {
        records.environmentKeys.filter { $0 != key }.flatMap { jobs(in: .environment(key: $0)).prefix(1000) }
            .sorted { $0.id < $1.id }
    }
}
