/// What a route can do beyond leading a host name to a port.
struct RouteOptions: PythonScenario {
    static let name = "RouteOptions"
    static let promise =
        "a route admits only its users and addresses, logs their requests, and carries sticky sessions and gRPC"
    static let module = "routes"
    static let layout = ["north:public"]
    static let nodes = ServiceFailures.nodes
    static let settings = ServiceFailures.settings
    static let ownSettings = ServiceFailures.ownSettings
    static let timeLimit = Duration.seconds(900)
    static let isLong = true
}
