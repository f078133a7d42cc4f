import JobModel

extension JobSpecification {
    fileprivate var hasCheckpointRules: Bool { checkpoint != CheckpointRules() }
}

extension JobKey {
    static let failure: [JobKey] = [
        JobKey.mapping("retries").field(\.retries, read: { $0.retries($1) }, write: { $0.document }),
        JobKey("retries.limit", "0 to 100", default: "0").help("starts after the first, when the command failed"),
        JobKey("retries.backoff", "length of time, at most `1d`", default: "`1s`")
            .help("wait before the first retry; doubles each time"),
        JobKey("retries.maximumBackoff", "length of time, `backoff` to `1d`", default: "`5m`, or `backoff` if longer")
            .help("the longest wait"),
        JobKey("retries.finalExitCodes", "a list of 1 to 255", default: "none").since(9)
            .help("exit codes after which the job is not tried again"),
        JobKey("checkpoint.interval", "length of time, at least `1s`", default: "by cost")
            .help(
                "time between automatic checkpoints; without it the interval that loses least, by what a "
                    + "checkpoint of the job costs and how often its containers are lost (Daly 2006), between 1 minute "
                    + "and 6 hours; `godwit job explain --all` says which holds and why. Jobs with `recovery` other than "
                    + "`restore` take none by themselves"
            )
            .optionalField(\.checkpoint.interval, .duration(.seconds(1) ... .seconds(365 * 86400))),
        JobKey("checkpoint.generations", "1 to 16", default: "2").help("complete checkpoints that are kept")
            .field(\.checkpoint.generations, .integer(1...16), writtenIf: \.hasCheckpointRules),
        JobKey("checkpoint.recovery", "`restore`, `restart` or `fail`", default: "`restore`")
            .help(
                "what a job does when its container is lost in a crash or killed: go on from the newest good "
                    + "checkpoint, start from the beginning, or fail"
            )
            .field(\.checkpoint.recovery, .choice, writtenIf: \.hasCheckpointRules),
        JobKey("checkpoint.tcpEstablished", "`true` or `false`", default: "`false`")
            .help("whether established TCP connections are kept in the images")
            .field(\.checkpoint.tcpEstablished, .flag),
        JobKey("checkpoint.replicas", "0 to 8", default: "1")
            .help(
                "other nodes that keep each checkpoint too, as far as there are any with room; the job outlives "
                    + "its node when a majority of all copies is durable"
            )
            .field(\.checkpoint.replicas, .integer(0...JobSpecification.CheckpointRules.replicaLimit)),
        JobKey(
            "checkpoint.otherSite",
            "`true` or `false`",
            default: "`true` once a further site has joined, unless the job names sites or nodes"
        )
        .help("whether one of them is to be at another site; with `false` copies stay at the site of the job")
        .field(\.checkpoint.otherSite, read: { $0.otherSite($1) }, write: { $0.map(DocumentNode.flag) }),
        JobKey("checkpoint.spaceLimit", "storage, at least `1MiB`", default: "none").since(6)
            .help(
                "what its checkpoints may take on each node that keeps them: the oldest go first, the newest good one stays whatever it takes"
            )
            .optionalField(\.checkpoint.spaceLimit, .storage),
        JobKey("onPartition", "`stop` or `continue`", default: "`stop`")
            .help(
                "what happens to its container on a node that hears from no leader for `cluster.partitionTimeout`: "
                    + "`stop` freezes it, so that the job never runs twice, and thaws it if the node is back before the "
                    + "job is started elsewhere; with `continue` it runs on beside the one that is started elsewhere, "
                    + "until the node is back"
            )
            .field(\.onPartition, .choice),
    ]

    static let flow: [JobKey] = [
        JobKey("array", "a number up to 100000, indices, or the keys below", default: "none").since(9)
            .help("runs the job as tasks `NAME[0]`, `NAME[1]`, ...; each finds its index in `GODWIT_TASK_INDEX`")
            .field(\.array, read: { $0.array($1) }, write: { $0?.document }),
        JobKey("array.indices", "indices and ranges: `1-100`, `3,7,10-50:10`").help("which tasks there are"),
        JobKey("array.atOnce", "1 to 100000", default: "as there is room").help("the most tasks that run at once"),
        JobKey("schedule", "a text as for `when`, or the keys below", default: "none").since(9)
            .help("runs the job in turns `NAME[1]`, `NAME[2]` and so on")
            .field(\.schedule, read: { $0.schedule($1) }, write: { $0?.document }),
        JobKey("schedule.when", "a cron line, or ISO 8601 `R[count]/[start]/period`")
            .help("when the turns are: `\"30 2 * * mon-fri\"`, `R/2027-01-01T02:30/P1D`, `R10//PT5M`"),
        JobKey("schedule.zone", "a time zone: `Europe/Berlin`", default: "`UTC`")
            .help("whose clocks count; a time of day that they skip or show twice has one turn"),
        JobKey("schedule.missed", "`skip`, `once` or `all`", default: "`once`")
            .help("how many of the turns that were missed are made up for"),
        JobKey("schedule.missedAfter", "length of time, `1s` to `365d`", default: "`1m`")
            .help("how late a turn may be before it counts as missed"),
        JobKey("schedule.overlap", "`skip`, `wait`, `allow` or `replace`", default: "`skip`")
            .help("what a turn does when the one before has not ended; `replace` cancels that one"),
        JobKey("after", "a list of at most 1000 jobs, each a name or the keys below", default: "none").since(9)
            .help("what must have ended before the job starts")
            .field(\.after, read: { $0.dependencies($1) }, write: { $0.map { .list($0.map(\.document)) } }),
        JobKey("after[].job", "a name or ID; `\"NAME[17]\"` for a task")
            .help("a job, array, task or workflow that exists"),
        JobKey("after[].on", "`success`, `failure` or `end`", default: "`success`")
            .help("how it must end; being cancelled counts as failure"),
        JobKey("ifNever", "`cancel` or `wait`", default: "`cancel`").since(9)
            .help("what the job does when one of `after` ended otherwise; `wait` waits for that one to be restarted")
            .field(\.ifNever, read: { $0.ifNever($1) }, write: { $0.map { .text($0.rawValue) } }),
        JobKey.check("checkAddress") { $0.checkAddress($1) },
    ]

    static let notify: [JobKey] = [
        JobKey.mapping("notify").since(9).field(\.notify, read: { $0.notify($1) }, write: { $0?.document }),
        JobKey("notify.url", "an http or https URL", default: "none").private()
            .help("gets a POST with JSON about the job"),
        JobKey("notify.mail", "one address", default: "none").help("gets a mail"),
        JobKey("notify.on", "`end`, `success` or `failure`", default: "`end`")
            .help("which ends are told; a job that was cancelled did not succeed"),
    ]
}
