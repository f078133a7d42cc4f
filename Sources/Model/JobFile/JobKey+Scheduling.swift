import JobModel

extension JobKey {
    static let resources: [JobKey] = [
        JobKey("resources.cpus", "vCPUs, 0.01 to 4096", default: "1")
            .help("the most the job can use at once (its threads); what the policy plans with")
            .field(\.resources.cpus, .vcpus, writtenIf: { _ in true }),
        JobKey("resources.requireCpus", "`true` or `false`", default: "`false`").since(10)
            .help(
                "the job runs only on a node with that many vCPUs, and without a deadline it waits until they are free"
            )
            .optionalField(\.container.requiresCPUs, .trueOrNil),
        JobKey("resources.cpuLimit", "vCPUs, 0.01 to 4096", default: "none")
            .help("a hard ceiling that holds even on an idle node")
            .optionalField(\.resources.cpuLimit, .vcpus),
        JobKey("resources.memory", "memory, at least `1MiB`", default: "no limit")
            .help("a container that uses more is ended by the kernel")
            .optionalField(\.resources.memory, .memory),
        JobKey(
            "resources.sharedMemory",
            "memory, at least `1MiB`",
            default: "`resources.memory`, or half of the node's"
        )
        .since(9)
        .help("the size of `/dev/shm`; what lies there counts as the job's memory")
        .optionalField(\.container.sharedMemory, .memory),
        JobKey("resources.disk", "storage, at least `1MiB`", default: "none").since(9)
            .help(
                "room on the node's disk that no other job is promised meanwhile; the job is not kept from writing more"
            )
            .optionalField(\.container.disk, .memory),
        JobKey("resources.gpus", "0 to 64, or the keys below", default: "0").help("whole GPU devices")
            .field(\.resources, read: { $0.resourcesWithGPUs($1) }, write: { $0.gpusDocument }),
        JobKey("resources.gpus.count", "1 to 64", default: "1").help("how many"),
        JobKey("resources.gpus.model", "a text", default: "any").since(9)
            .help("whole words of the device's name: `A100`"),
        JobKey("resources.gpus.memory", "memory", default: "any").since(9).help("the least that each device has"),
        JobKey("resources.processes", "1 to 4194304", default: "4096").help("the most processes and threads")
            .field(\.resources.processLimit, .integer(1...4_194_304)),
        JobKey("ulimits", "names, each with a number, `unlimited` or `\"SOFT:HARD\"`", default: "the agent's").since(9)
            .help(
                "limits of each process, up to the agent's hard ones: `core`, `data`, `fsize`, `memlock`, "
                    + "`msgqueue`, `rss` and `stack` in bytes or as memory; `cpu`, `locks`, `nice`, `nofile`, `nproc`, "
                    + "`rtprio`, `rttime` and `sigpending` as in setrlimit(2)"
            )
            .field(\.container.ulimits, read: { $0.ulimits($1) }, write: { $0?.document }),
    ]

    static let network: [JobKey] = [
        JobKey.mapping("network").since(5).field(\.network, read: { $0.network($1) }, write: { $0?.document }),
        JobKey(
            "network.address",
            "`automatic`, an IPv4 address, or one with its prefix: `10.42.0.7/16`",
            default: "the node's network"
        )
        .help(
            "gives the container an address of its own, in the cluster's network or on the bridge of its node; "
                + "`automatic` takes the lowest free one of the range of the node that begins the job"
        ),
    ]

    static let objective: [JobKey] = [
        JobKey.mapping("objective").field(\.objective, read: { $0.objective($1) }, write: { $0?.document }),
        JobKey("objective.cpuTime", "length of time; at most `cpus` (or the CPU limit) times the time to the deadline")
            .help("CPU time (user and system) that the job must get by its deadline"),
        JobKey("objective.iterations", "1 to 1000000").help("how often the command runs"),
        JobKey("objective.iterationTime", "length of time, `1ms` to `365d`")
            .help("how long one iteration takes on one vCPU; a guess, corrected by what is measured"),
        JobKey("objective.startOverhead", "length of time, at most `1d`", default: "`0s`")
            .help("the most that each start costs on top"),
        JobKey("objective.deadline", "length of time from the submission, or a moment: `2027-12-19 18:00`")
            .help("when all must be done, at most 10 years ahead; a moment without a time zone is one of the user's"),
        JobKey("policy", "`deadline` or `paper`", default: "`deadline`").help("which rules set the job's allocation")
            .field(\.policy, .choice),
        JobKey("maxOverprogress", "fraction, 0 to 10", default: "0.2")
            .help("how far ahead of its plan a job may be before it counts as overprogress")
            .field(\.maxOverprogress, .number(0...10)),
        JobKey("weight", "0.01 to 100", default: "1")
            .help("which deadlines are missed first when not all can be met, and how spare CPU is divided")
            .field(\.weight, .number(0.01...100)),
    ]

    static let terms: [JobKey] = [
        JobKey("account", "a name", default: "the user's").since(9).help("whose share and quotas the job uses")
            .optionalField(\.terms.account, .identifier),
        JobKey("queue", "a name", default: "the default queue, if any").since(9)
            .help("it runs on the nodes of that queue")
            .optionalField(\.terms.queue, .identifier),
        JobKey("reservation", "a name", default: "none").since(9).help("it runs in the room that is reserved")
            .optionalField(\.terms.reservation, .identifier),
        JobKey("priority", "-1000 to 1000", default: "0").since(9)
            .help("higher ones start first; above 0 as far as the account allows")
            .field(\.terms.priority, .integer(SchedulingOptions.priorities)),
        JobKey("timeLimit", "length of time, or the keys below", default: "the most that account and queue allow")
            .since(9)
            .help("the job is killed and fails when it has run so long; waiting and pauses do not count")
            .field(\.terms, read: { $0.termsWithTimeLimit($1) }, write: { $0.timeLimitDocument }),
        JobKey("timeLimit.time", "length of time, `1s` to 10 years").help("the same"),
        JobKey(
            "timeLimit.signal",
            "`TERM`, `USR1`, `USR2`, `INT`, `HUP`, `QUIT`, `ALRM`, `URG` or `XCPU`",
            default: "none; `TERM` with a grace"
        )
        .help("tells the program that its time is nearly over"),
        JobKey("timeLimit.grace", "length of time, at most `1d`", default: "`30s`, or half the time")
            .help("how long before the end the signal is sent"),
    ]

    static let place: [JobKey] = [
        JobKey("constraints.site", "a site or a list of at most 64", default: "any").help("the sites it may run on")
            .field(\.constraints.sites, .names(example: "north")),
        JobKey("constraints.role", "`worker`, `gateway`, or both", default: "any that takes jobs")
            .help("the roles it may run on; `gateway` also allows gateways that take no jobs otherwise")
            .field(\.constraints.roles, read: { $0.roles($1) }, write: { .oneOrSeveral($0.map(\.rawValue)) }),
        JobKey("constraints.node", "a node or a list of at most 64", default: "any").help("the nodes it may run on")
            .field(\.constraints.nodes, .names(example: "node1")),
        JobKey("constraints.labels", "keys and texts", default: "none")
            .help("labels that the node must have, all with these texts")
            .field(\.constraints.labels, .labels(example: "constraints: {labels: {disk: ssd}}")),
        JobKey("spread", "`nodes`, `sites` or `pack`", default: "`nodes`")
            .help(
                "among the nodes that can take it and keep its deadline: `nodes` the one with the least promised, "
                    + "away from jobs with the same `labels`; `sites` first the site with the fewest of those; `pack` "
                    + "the fullest"
            )
            .field(\.spread, .choice),
    ]
}
