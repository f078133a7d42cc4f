import JobModel

/// The notifications that a job has sent or still owes.
struct JobNotifications: Sendable, Codable, Equatable {
    /// The notifications about the job's latest end that were sent or given up.
    @OmitEmpty var settled: [JobNotification] = []
    /// A warning that has not been mailed yet.
    @BoxedOptional var owedWarning: JobNotification?

    private enum CodingKeys: String, CodingKey {
        case owedWarning
        case settled = "settledNotifications"
    }
}
