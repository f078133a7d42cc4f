/// Services that keep their data on a volume.
struct ServiceState: PythonScenario {
    static let name = "ServiceState"
    static let promise =
        "a service's volume has one writer, a sleeping instance gets its stop signal, and instances spread out again"
    static let module = "state"
    static let nodes = ServiceFailures.nodes
    static let settings = ServiceFailures.settings
    static let ownSettings = ServiceFailures.ownSettings
    static let isLong = true
}

/// PostgreSQL takes writes through random operations; `GODWIT_OPERATIONS` sets their number.
struct DatabaseFaults: PythonScenario {
    static let name = "DatabaseFaults"
    static let promise =
        "PostgreSQL loses no acknowledged row in 100 random updates, sleeps, drains, kills and partitions"
    static let module = "database_faults"
    static let nodes = ServiceFailures.nodes
    static let settings = ServiceFailures.settings
    static let ownSettings = ServiceFailures.ownSettings
    static let timeLimit = Duration.seconds(5400)
    static let isLong = true
}
