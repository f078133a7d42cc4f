/// MiniStack and moto stand in for AWS, and the pushed images run under runc.
struct FunctionsInAWS: PythonScenario {
    static let name = "FunctionsInAWS"
    static let promise = "a call that would be late or runs out of time moves on to AWS, and gives one result as usual"
    static let folder = "aws"
    static let module = "overflow"
    static let nodes = TriggerFolders.nodes
    static let timeLimit = Duration.seconds(900)
    static let isLong = true
}
