/// A job on several nodes in the queue and in the commands.
struct GangIsOneJob: GangScenario {
    static let name = "GangIsOneJob"
    static let promise = "members wait, start, pause, fail and end together, and their output is merged"
    static let module = "one_job"
}

/// The same together with other features.
struct GangCombinations: GangScenario {
    static let name = "GangCombinations"
    static let promise = "gangs work in arrays, schedules and workflows, under privacy, and after the leader is lost"
    static let module = "one_job_features"
    static let isLong = true
}
