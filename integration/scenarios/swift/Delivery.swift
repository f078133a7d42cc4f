/// Services and functions follow a branch on a real git server.
struct Delivery: PythonScenario {
    static let name = "Delivery"
    static let promise = "each new commit is built once, and only one whose test passes reaches a service or function"
    static let folder = "delivery"
    static let module = "branches"
    static let nodes = ["north1", "north2", "north3"]
    static let isLong = true
}

/// Build jobs fetch from a real git server.
struct GitSources: PythonScenario {
    static let name = "GitSources"
    static let promise = "a build fetches the commit that it names, with no more access than its user has"
    static let folder = "delivery"
    static let module = "sources"
    static let nodes = ["north1", "north3"]
    static let isLong = true
}
