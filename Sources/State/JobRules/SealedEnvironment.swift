package import JobModel
package import StateCore

/// The values of a job's environment variables, sealed; their names stay in its specification.
package struct SealedEnvironment: Sendable, Codable, Equatable {
    /// The number of the checkpoint key that its key is derived from.
    package var key: UInt64
    /// In base64.
    package var box: String
    /// The job that it was sealed for, where a task or turn has it from its parent.
    package internal(set) var job: JobID?
    /// Set when the specification's private parts follow the values in the box; version 10.
    private var withParts: Bool?

    /// Takes the values as they are.
    package init(key: UInt64, box: String, hasParts: Bool = false) {
        self.key = key
        self.box = box
        withParts = hasParts ? true : nil
    }

    /// Whether it also holds `JobSpecification.privateParts`.
    package var hasParts: Bool { withParts == true }
}

extension JobSpecification {
    /// The same with one text in place of the value of every environment variable, and of every private part.
    package func withoutValues(_ text: String = "", andParts: Bool = true) -> JobSpecification {
        var result = self
        for index in environment.indices { result.environment[index].value = text }
        if andParts { result.privateParts = privateParts.map { _ in text } }
        return result
    }
}

extension JobRecord {
    /// Whether its specification lacks the private parts, which are encrypted with the environment.
    package var hasSealedParts: Bool { sealedEnvironment?.hasParts == true }

    /// Whether a submission asks for this job; sealed values are left to the leader, which can open them.
    func isRepeated(by submission: Submission) -> Bool {
        // The leader settles the terms, and users update them.
        var specification = specification
        specification.scheduling = submission.specification.scheduling
        specification.allowedSites = submission.specification.allowedSites
        let parts = hasSealedParts || submission.sealedEnvironment?.hasParts == true
        return sealedEnvironment == nil && submission.sealedEnvironment == nil
            ? specification == submission.specification
            : specification.withoutValues(andParts: parts) == submission.specification.withoutValues(andParts: parts)
    }
}

extension JobTable {
    /// Replaces the values of a job's environment; says whether they stood there as they are.
    package mutating func seal(_ environment: SealedEnvironment, of job: JobID) throws(Refusal) -> Bool {
        guard var record = records[job] else { throw Refusal(.stale, "Job \(job) is forgotten.") }
        guard environment.hasParts || !record.hasSealedParts else {
            throw Refusal(.stale, "The files of job \(job) were encrypted meanwhile.")
        }
        let wasPlain = record.sealedEnvironment == nil || environment.hasParts && !record.hasSealedParts
        record.specification = record.specification.withoutValues(andParts: environment.hasParts)
        record.sealedEnvironment = environment
        records[job] = record
        return wasPlain
    }

    /// Up to a thousand jobs for each other key whose environment is not sealed under this one, by identity.
    package func jobs(notSealedUnder key: UInt64) -> [JobRecord] {
        records.environmentKeys.filter { $0 != key }.flatMap { jobs(in: .environment(key: $0)).prefix(1000) }
            .sorted { $0.id < $1.id }
    }
}
