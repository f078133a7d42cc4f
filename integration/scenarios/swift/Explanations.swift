/// What users are told about work that waits or fails.
struct Explanations: PythonScenario {
    static let name = "Explanations"
    static let promise = "waiting jobs and failing services give their true cause, and disturb nobody else"
    static let folder = "everyday"
    static let module = "explanations"
    static let layout = ["north:public"]
    static let nodes = ["north1", "north2"]
    static let settings = ["limits.schedulesJobs=true", "qos.capacity=2"]
    static let isLong = true
}

/// Mistakes with jobs, data and credentials.
struct ExplanationsOfJobs: PythonScenario {
    static let name = "ExplanationsOfJobs"
    static let promise = "a job that waits, fails or is refused gives its user the cause, and a remedy that works"
    static let folder = "explanations"
    static let module = "jobs"
    static let layout = Explanations.layout
    static let nodes = Explanations.nodes
    static let settings = Explanations.settings
    static let isLong = true
}

/// Mistakes with services, stacks, routes and functions.
struct ExplanationsOfServices: PythonScenario {
    static let name = "ExplanationsOfServices"
    static let promise = "a service, stack or function that fails gives its user the cause, and a remedy that works"
    static let folder = "explanations"
    static let module = "services"
    static let layout = Explanations.layout
    static let nodes = Explanations.nodes
    static let settings = Explanations.settings
    static let isLong = true
}
