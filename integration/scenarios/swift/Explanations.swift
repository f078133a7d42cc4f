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
