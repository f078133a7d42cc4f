/// Debian's servers, with entry points that take the same steps as those of the usual images.
struct ServerImages: PythonScenario {
    static let name = "ServerImages"
    static let promise = "PostgreSQL, MariaDB, Redis and nginx start for an ordinary user, and keep their data"
    static let module = "servers"
    static let nodes = ["north3"]
    static let isLong = true
}

/// Mistakes and bad requests, each of which is refused, contained or explained.
struct ServiceGuards: PythonScenario {
    static let name = "ServiceGuards"
    static let promise =
        "no login, secret or service of another project is lost in silence, and a dead route is reported"
    static let module = "guards"
    static let nodes = ["north3"]
    static let isLong = true
}
