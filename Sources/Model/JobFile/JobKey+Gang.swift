import JobModel

extension JobKey {
    static let gang: [JobKey] = [
        JobKey("nodes", "1 to 1024, or the keys below", default: "one ordinary container")
            .help("how many members the job has; all start together, each with the job's `resources`")
            .field(\.gang, read: { $0.gang($1) }, write: { $0?.document }),
        JobKey("nodes.count", "1 to 1024").help("the number of members"),
        JobKey("nodes.ranks", "1 to 4096", default: "derived from the member's resources")
            .help("how many processes `mpirun` or `torchrun` starts on each member"),
        JobKey("nodes.severalSites", "`true` or `false`", default: "`false`")
            .help("allows members in different sites when no single site has the capacity"),
        JobKey("nodes.startTimeout", "duration, `1s` to `1d`", default: "`30m`")
            .help("the attempt fails unless all members have their image, files and address within this time"),
        JobKey("launch", "`all` or `mpi`", default: "`all`")
            .help(
                "`all` runs the command on every member, and the job completes when all have; `mpi` runs it on "
                    + "member 0, and the job ends with it"
            )
            .custom(read: { $0.launch(in: $1) }, write: { $0.gang.map { .text($0.launch.rawValue) } }),
        JobKey("exclusive", "`true` or `false`", default: "`false`")
            .help("the job waits for empty nodes, and no other job starts on them")
            .field(\.container.isExclusive, .flag),
        JobKey("hostNetwork", "`true` or `false`", default: "`false`")
            .help("members use their nodes' own network; the job then cannot be checkpointed")
            .field(\.container.usesHostNetwork, .flag),
        JobKey("devices", "a list of at most 64 CDI names", default: "none")
            .help("devices on the node that administrators allow; the job then cannot be checkpointed")
            .field(\.container.devices, read: { $0.devices($1) }, write: DocumentNode.texts),
        JobKey("nestedContainers", "`true` or `false`", default: "`false`")
            .help("lets the job run Apptainer, where administrators allow it; rules out checkpoints and `job exec`")
            .field(\.container.nestsContainers, .flag),
        JobKey.check("checkGang") { $0.checkGang($1) },
    ]
}

extension GangSettings {
    fileprivate var document: DocumentNode {
        let options: [(String, DocumentNode?)] = [
            ("ranks", ranks.map { .plain("\($0)") }), ("severalSites", spansSites ? .flag(true) : nil),
            ("startTimeout", startTimeout == GangSettings(count: count).startTimeout ? nil : .duration(startTimeout)),
        ]
        let number = DocumentNode.plain("\(count)")
        return options.contains { $0.1 != nil } ? .mapping([("count", number)] + options) : number
    }
}

extension JobSpecification {
    /// The `objective` of a job that declares a run time; nil for other jobs.
    var runTimeObjectiveDocument: DocumentNode? {
        guard let runTime = declaredRunTime, case .cpuTime(_, let frame) = objective else { return nil }
        return .mapping([("runTime", .duration(runTime)), ("deadline", .duration(frame))])
    }
}
