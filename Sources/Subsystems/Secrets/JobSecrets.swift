import JobModel

/// The values of a job that are encrypted in the replicated state.
///
/// They are stored as one list. The specification names the variables, and `SealedEnvironment.layout` the rest.
struct JobSecrets {
    /// The values of the environment variables, in the specification's order.
    var environment: [String]
    /// The specification's other confidential values, such as inline files and the query strings of URLs.
    var sensitiveFields: [String]
    /// The Base64 seed from which a gang's secret is derived for each attempt; nil for other jobs.
    var gangSeed: String?

    /// All values as one list, in the order in which they are stored.
    var values: [String] { environment + sensitiveFields + (gangSeed.map { [$0] } ?? []) }

    /// Whether a job's secrets include a gang seed.
    static func hasGangSeed(_ job: JobSpecification) -> Bool { job.type.isCoscheduled }
}

extension JobSecrets {
    /// Splits the stored list of values; the caller checks that the counts match the job.
    init(values: [String], of job: JobSpecification) {
        let seed = Self.hasGangSeed(job) ? values.last : nil
        let rest = values.dropLast(seed == nil ? 0 : 1)
        environment = Array(rest.prefix(job.environment.count))
        sensitiveFields = Array(rest.dropFirst(job.environment.count))
        gangSeed = seed
    }
}
