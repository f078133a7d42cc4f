/// The audit log and the usage records on the disks of three voters.
struct AuditAndUsage: PythonScenario {
    static let name = "AuditAndUsage"
    static let promise = "usage is counted and the audit log is found, also after a voter lost them and the leader died"
    static let folder = "records"
    static let module = "audit_and_usage"
    static let nodes = ServiceFailures.nodes
    // Snapshots soon replace the log, from which a node could derive its records again.
    static let settings = ServiceFailures.settings + ["limits.snapshotEntries=16"]
    static let ownSettings = ServiceFailures.ownSettings
}

/// The figures of the audit log and of usage reports on the page of performance.
struct RecordBenchmark: PythonScenario {
    static let name = "RecordBenchmark"
    static let promise = "none; it measures searches and reports over a year with a million jobs when it is named"
    static let folder = "records"
    static let module = "million_jobs"
    static let nodes = ["north3"]
    static let needsWholeMachine = true
    static let isBenchmark = true
}
