/// Deadlines without declared work.
struct Estimates: PythonScenario {
    static let name = "Estimates"
    static let promise = "a deadline alone is admitted from earlier runs or progress, and met beside greedy jobs"
    static let folder = "everyday"
    static let module = "estimates"
    static let layout = ["north:public"]
    static let nodes = ["north1"]
    static let settings = ["limits.schedulesJobs=true", "qos.capacity=1"]
    static let isLong = true
}
