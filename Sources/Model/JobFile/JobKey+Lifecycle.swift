import JobModel

extension JobSpecification {
    fileprivate var hasCheckpointRules: Bool { checkpoint != CheckpointRules() || service != nil }
}

extension JobKey {
    static let failureHandling: [JobKey] = [
        JobKey.mapping("retries")
            .field(\.retries, writtenIf: { $0.function != nil }, read: { $0.retries($1) }, write: { $0.document }),
        JobKey("retries.limit", "0 to 100", default: "0").help("how often the job is retried after its command fails"),
        JobKey("retries.backoff", "duration, at most `1d`", default: "`1s`")
            .help("the delay before the first retry; doubles each time"),
        JobKey("retries.maximumBackoff", "duration, `backoff` to `1d`", default: "`5m`, or `backoff` if longer")
            .help("the maximum delay"),
        JobKey("retries.finalExitCodes", "a list of 1 to 255", default: "none")
            .help("exit codes that are not retried"),
        JobKey("checkpoint.interval", "duration, at least `1s`", default: "adaptive")
            .help(
                "the time between automatic checkpoints. By default it is computed from the checkpoint's cost "
                    + "and the job's failure rate (Daly 2006), between 1 minute and 6 hours; `godwit job explain "
                    + "--all` shows the choice. Only jobs with `recovery: restore` take automatic checkpoints"
            )
            .optionalField(\.checkpoint.interval, .duration(.seconds(1) ... .seconds(365 * 86400))),
        JobKey("checkpoint.generations", "1 to 16", default: "2").help("how many complete checkpoints are kept")
            .field(\.checkpoint.generations, .integer(1...16), writtenIf: \.hasCheckpointRules),
        JobKey("checkpoint.recovery", "`restore`, `restart` or `fail`", default: "`restore`")
            .help(
                "what happens when the container is lost in a crash or killed: resume from the newest good "
                    + "checkpoint, restart from the beginning, or fail"
            )
            .field(\.checkpoint.recovery, .choice, writtenIf: \.hasCheckpointRules),
        JobKey("checkpoint.keepFiles", "`true` or `false`", default: "automatic")
            .help(
                "whether a start from the beginning keeps what the earlier run wrote to mounts and volumes, for a "
                    + "program that resumes from those files. By default they are kept only for the `retries` and the "
                    + "`recovery: restart` that you ask for"
            )
            .optionalField(\.keepsFiles, .flag),
        JobKey("checkpoint.onConflict", "`restart`, `continue` or `wait`", default: "the job fails")
            .help(
                "what happens when files in mounts or volumes cannot be put back after a crash: restart from the "
                    + "beginning or continue, both on the files as they are, or wait for you. `continue` accepts every "
                    + "other doubt about the result too"
            )
            .optionalField(\.checkpoint.onConflict, .choice),
        JobKey("checkpoint.tcpEstablished", "`true` or `false`", default: "`false`")
            .help(
                "whether checkpoints preserve TCP connections to other programs; those with both ends in the "
                    + "container need no setting"
            )
            .field(\.checkpoint.tcpEstablished, .flag, writtenIf: { $0.service != nil }),
        JobKey("checkpoint.portable", "`true` or `false`", default: "`false`")
            .help(
                "whether the job can be checkpointed and restored on nodes without root too. It then runs without a "
                    + "seccomp filter, as root of its own user namespace, and its TCP connections do not survive a restore"
            )
            .field(\.container.isPortable, .flag),
        JobKey("checkpoint.replicas", "0 to 8", default: "1")
            .help(
                "how many other nodes store each checkpoint, if they have space; the job survives the loss of "
                    + "its node once a majority of all copies is durable"
            )
            .field(\.checkpoint.replicas, .integer(0...JobSpecification.CheckpointRules.replicaLimit)),
        JobKey(
            "checkpoint.otherSite",
            "`true` or `false`",
            default: "`true` once a second site has joined, unless the job names sites or nodes"
        )
        .help("whether one replica must be at another site; with `false`, all stay at the job's site")
        .field(\.checkpoint.otherSite, read: { $0.otherSite($1) }, write: { $0.map(DocumentNode.flag) }),
        JobKey("checkpoint.spaceLimit", "disk size, at least `1MiB`", default: "none")
            .help(
                "the disk space for the job's checkpoints on each node; the oldest are deleted first, but the "
                    + "newest good one is always kept"
            )
            .optionalField(\.checkpoint.spaceLimit, .storage),
        JobKey("onPartition", "`stop` or `continue`", default: "`stop`")
            .help(
                "what happens when the job's node has no contact with a leader for `cluster.partitionTimeout`: "
                    + "`stop` freezes the container, so that the job never runs twice, and thaws it if the node "
                    + "returns before the job restarts elsewhere; `continue` keeps it running, alongside the "
                    + "restarted job, until the node returns"
            )
            .field(\.onPartition, .choice),
    ]

    static let flow: [JobKey] = [
        JobKey("array", "a number up to 100000, indices, or the keys below", default: "none")
            .help("runs the job as tasks `NAME[0]`, `NAME[1]`, ...; each finds its index in `GODWIT_TASK_INDEX`")
            .custom { parser, root in
                guard let node = root["array"] else { return }
                parser.job.array = parser.array(node)
            } write: { job in
                job.array?.document(reuses: job.reusesContainer)
            },
        JobKey("array.indices", "indices and ranges: `1-100`, `3,7,10-50:10`").help("the task indices"),
        JobKey("array.atOnce", "1 to 100000", default: "as many as fit").help(
            "the maximum number of tasks that run at once"
        ),
        JobKey("array.reuse", "`true` or `false`", default: "`false`")
            .help("runs tasks one after another in reused containers; a task sees the files of earlier tasks"),
        JobKey("schedule", "the value of `when`, or the keys below", default: "none")
            .help("runs the job repeatedly, as `NAME[1]`, `NAME[2]` and so on")
            .field(\.schedule, read: { $0.schedule($1) }, write: { $0?.document }),
        JobKey("schedule.when", "a cron line, or ISO 8601 `R[count]/[start]/period`")
            .help("the times of the runs: `\"30 2 * * mon-fri\"`, `R/2027-01-01T02:30/P1D`, `R10//PT5M`"),
        JobKey("schedule.zone", "a time zone: `Europe/Berlin`", default: "`UTC`")
            .help("the schedule's time zone; a time that daylight saving skips or repeats gets one run"),
        JobKey("schedule.missed", "`skip`, `once` or `all`", default: "`once`")
            .help("how many missed runs are started late"),
        JobKey("schedule.missedAfter", "duration, `1s` to `365d`", default: "`1m`")
            .help("how late a run may be before it counts as missed"),
        JobKey("schedule.overlap", "`skip`, `wait`, `allow` or `replace`", default: "`skip`")
            .help("what a run does if the previous one has not ended; `replace` cancels the previous one"),
        JobKey("after", "a list of at most 1000 jobs, each a name or the keys below", default: "none")
            .help("dependencies: jobs that must end before this one starts")
            .field(\.after, read: { $0.dependencies($1) }, write: { .list($0.map(\.document)) }),
        JobKey("after[].job", "a name, number or ID; `\"NAME[17]\"` for a task")
            .help("an existing job, array, task, workflow or service"),
        JobKey("after[].on", "`success`, `failure`, `end`, `start` or `ready`", default: "`success`")
            .help("the required outcome; cancellation counts as failure, and `ready` waits until a service is ready"),
        JobKey("ifNever", "`cancel` or `wait`", default: "`cancel`")
            .help("what the job does when a dependency ends with another outcome; `wait` waits for it to be restarted")
            .field(\.ifNever, read: { $0.unmetDependencyPolicy($1) }, write: { $0.map { .text($0.rawValue) } }),
        JobKey.check("checkAddress") { $0.checkAddress($1) },
        JobKey.check("checkReuse") { $0.checkReuse($1) },
        JobKey.check("checkGPUFallback") { $0.checkGPUFallback($1) },
    ]

    static let notify: [JobKey] = [
        JobKey.mapping("notify").field(\.notify, read: { $0.notify($1) }, write: { $0?.document }),
        JobKey("notify.url", "an http or https URL", default: "none").private()
            .help("a webhook, which receives a POST with JSON about the job"),
        JobKey("notify.mail", "one address", default: "none").help("the recipient of a mail about the job"),
        JobKey("notify.on", "`end`, `success` or `failure`", default: "`end`")
            .help("which outcomes are reported; cancellation counts as failure"),
    ]
}
