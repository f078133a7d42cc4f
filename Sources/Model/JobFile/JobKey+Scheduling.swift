import JobModel

extension JobKey {
    static let resources: [JobKey] = [
        JobKey("resources.cpus", "vCPUs, 0.01 to 4096", default: "1")
            .help("how many vCPUs the job can use in parallel; the policy plans with this number")
            .field(\.resources.cpus, .vcpus, writtenIf: { _ in true }),
        JobKey("resources.requireCpus", "`true` or `false`", default: "`false`")
            .help(
                "the job runs only on a node with that many vCPUs, and without a deadline it waits until they are free"
            )
            .field(\.container.requiresCPUs, .flag),
        JobKey("resources.cpuLimit", "vCPUs, 0.01 to 4096", default: "none")
            .help("a hard limit that applies even on an idle node")
            .optionalField(\.resources.cpuLimit, .vcpus),
        JobKey("resources.memory", "memory, at least `1MiB`", default: "no limit")
            .help("the memory limit; a container that exceeds it is killed (OOM)")
            .optionalField(\.resources.memory, .memory),
        JobKey("resources.maxMemory", "memory", default: "none")
            .help("instead of killing the job, raises its limit up to this; `memory` defaults to `256MiB`")
            .optionalField(\.resources.maxMemory, .memory),
        JobKey.check("checkMaxMemory") { $0.checkMaxMemory($1) },
        JobKey(
            "resources.sharedMemory",
            "memory, at least `1MiB`",
            default: "`resources.memory`, or half of the node's"
        )
        .help("the size of `/dev/shm`; its contents count towards the job's memory")
        .optionalField(\.container.sharedMemory, .memory),
        JobKey("resources.disk", "disk size, at least `1MiB`", default: "none")
            .help(
                "disk space reserved on the node; a limit too if the job is isolated"
            )
            .optionalField(\.container.disk, .memory),
        JobKey("resources.gpus", "0 to 64, or the keys below", default: "0").help("whole GPU devices")
            .field(\.resources, read: { $0.resourcesWithGPUs($1) }, write: { $0.gpusDocument }),
        JobKey("resources.gpus.count", "1 to 64", default: "1").help("the number of GPUs"),
        JobKey("resources.gpus.model", "a text", default: "any")
            .help("matches whole words in the GPU's model name: `A100`"),
        JobKey("resources.gpus.memory", "memory", default: "any")
            .help("the minimum memory of each device; with `shared`, the job's share"),
        JobKey("resources.gpus.shared", "`true` or `false`", default: "`false`")
            .help("takes only `memory` of one device, and leaves the rest to other jobs"),
        JobKey("resources.gpus.checkpoint", "`true` or `false`", default: "`false`")
            .help("allows checkpoints, preemption and migration; experimental: it has never run on a real GPU"),
        JobKey("resources.gpus.optional", "`true` or `false`", default: "`false`")
            .help("takes the GPUs if they are free, and otherwise runs without"),
        JobKey("resources.gpus.remote", "`allowed`, or the name of a profile", default: "none")
            .help("without a free local GPU, uses one on another node of its site; such a job has no checkpoints"),
        JobKey("resources.licences", "names, each with a count: `{solver: 2}`", default: "none")
            .help("the job waits until these software licences are free; `godwit licence list` shows them")
            .field(\.resources.licences, .licences),
        JobKey("resources.processes", "1 to 4194304", default: "4096").help(
            "the maximum number of processes and threads"
        )
        .field(\.resources.processLimit, .integer(1...4_194_304)),
        JobKey("ulimits", "names, each with a number, `unlimited` or `\"SOFT:HARD\"`", default: "the agent's")
            .help(
                "per-process resource limits, up to the agent's hard limits: `core`, `data`, `fsize`, "
                    + "`memlock`, `msgqueue`, `rss` and `stack` in bytes or as memory; `cpu`, `locks`, `nice`, "
                    + "`nofile`, `nproc`, `rtprio`, `rttime` and `sigpending` as in setrlimit(2)"
            )
            .field(\.container.ulimits, read: { $0.ulimits($1) }, write: { $0.document }),
    ]

    static let network: [JobKey] = [
        JobKey.mapping("network").field(\.network, read: { $0.network($1) }, write: { $0?.document }),
        JobKey(
            "network.address",
            "`automatic`, an IPv4 address, or one with its prefix: `10.42.0.7/16`",
            default: "`automatic` if isolated"
        )
        .help(
            "gives the container its own address, in the overlay network or on its node's bridge; `automatic` "
                + "picks a free address in the range of the node where the job first starts"
        ),
    ]

    static let objective: [JobKey] = [
        JobKey.mapping("objective")
            .custom(
                read: { $0.objective(in: $1) },
                write: { $0.runTimeObjectiveDocument ?? $0.objective?.document ?? $0.service?.target?.document }
            ),
        JobKey("objective.cpuTime", "duration; at most `cpus` (or the CPU limit) times the time to the deadline")
            .help("CPU time (user and system) that the job must get by its deadline"),
        JobKey("objective.iterations", "1 to 1000000").help("how many times the command runs"),
        JobKey("objective.iterationTime", "duration, `1ms` to `365d`")
            .help("the estimated time of one iteration on one vCPU; measurements correct it"),
        JobKey("objective.startOverhead", "duration, at most `1d`", default: "`0s`")
            .help("the maximum overhead of starting each iteration"),
        JobKey("objective.runTime", "duration, `1s` to `365d`")
            .help("how long the job runs on its `resources.cpus`, which it then holds; in place of a CPU time"),
        JobKey("objective.deadline", "duration from the submission, or a point in time: `07:00`, `2027-12-19 18:00`")
            .help(
                "when the job must be done (its work is estimated unless declared), at most 10 years ahead; "
                    + "a time without a zone is in the user's time zone"
            ),
        JobKey("objective.latency", "duration, `1ms` to `10m`")
            .help("for a service: the target response time, met first with more CPU and then with more instances"),
        JobKey("objective.percentile", "50 to 99.9", default: "95")
            .help("the percentage of requests that must be answered within `latency`"),
        JobKey("objective.cpu", "fraction, 0.05 to 1")
            .help("for a service: scales so that each instance uses this fraction of its `resources.cpus`"),
        JobKey("objective.requests", "0.1 to 100000")
            .help("for a service: scales so that each instance has this many requests in flight"),
        JobKey("policy", "`deadline` or `paper`", default: "`deadline`").help(
            "the policy that sets the job's CPU allocation"
        )
        .field(\.policy, .choice),
        JobKey("maxOverprogress", "fraction, 0 to 10", default: "0.2")
            .help("how far ahead of its plan a job may be before it counts as overprogress")
            .field(\.maxOverprogress, .number(0...10)),
        JobKey("weight", "0.01 to 100", default: "1")
            .help("which deadlines are missed first when not all can be met, and how spare CPU is divided")
            .field(\.weight, .number(0.01...100)),
    ]

    static let scheduling: [JobKey] = [
        JobKey("account", "a name", default: "the user's").help(
            "the account whose fair share and quotas the job uses"
        )
        .optionalField(\.scheduling.account, .identifier),
        JobKey("queue", "a name", default: "the default queue, if any")
            .help("the queue (partition) on whose nodes the job runs")
            .optionalField(\.scheduling.queue, .identifier),
        JobKey("reservation", "a name", default: "none").help("the reservation whose capacity the job uses")
            .optionalField(\.scheduling.reservation, .identifier),
        JobKey("priority", "-1000 to 1000", default: "0")
            .help("higher priorities start first; the account limits values above 0")
            .field(\.scheduling.priority, .integer(SchedulingOptions.priorityRange)),
        JobKey("timeLimit", "duration, or the keys below", default: "the maximum that account and queue allow")
            .help("the job is killed and fails after running this long; time spent waiting or paused does not count")
            .field(\.scheduling, read: { $0.schedulingWithTimeLimit($1) }, write: { $0.timeLimitDocument }),
        JobKey("timeLimit.time", "duration, `1s` to 10 years").help("the time limit"),
        JobKey(
            "timeLimit.signal",
            "`TERM`, `USR1`, `USR2`, `INT`, `HUP`, `QUIT`, `ALRM`, `URG` or `XCPU`",
            default: "none; `TERM` if `grace` is set"
        )
        .help("a signal that warns the program before the limit"),
        JobKey("timeLimit.grace", "duration, at most `1d`", default: "`30s`, or half the time")
            .help("how long before the limit the signal is sent"),
    ]

    static let placement: [JobKey] = [
        JobKey("constraints.site", "a site or a list of at most 64", default: "any").help("the sites it may run on")
            .field(\.constraints.sites, .names(example: "north")),
        JobKey("constraints.role", "`worker`, `gateway`, or both", default: "any that takes jobs")
            .help("the roles it may run on; a gateway runs jobs only with `limits.schedulesJobs`")
            .field(\.constraints.roles, read: { $0.roles($1) }, write: { .oneOrSeveral($0.map(\.rawValue)) }),
        JobKey("constraints.node", "a node or a list of at most 64", default: "any").help("the nodes it may run on")
            .field(\.constraints.nodes, .names(example: "node1")),
        JobKey("constraints.excludeNode", "a node or a list of at most 1024", default: "none")
            .help("the nodes it must not run on")
            .field(
                \.constraints.excludedNodes,
                read: { $0.excludedNodes($1) },
                write: { .oneOrSeveral($0.map(\.rawValue)) }
            ),
        JobKey("constraints.labels", "keys and values", default: "none")
            .help("labels that the node must have, with these values")
            .field(\.constraints.labels, .labels(example: "constraints: {labels: {disk: ssd}}")),
        JobKey("constraints.anyLabels", "a list of at most 64 of the same", default: "none")
            .help("alternatives: the node must have all labels of at least one entry")
            .field(
                \.constraints.labelAlternatives,
                read: { $0.labelAlternatives($1) },
                write: { .list($0.map { .mapping($0.map { ($0.key, .text($0.value)) }) }) }
            ),
        JobKey("spread", "`nodes`, `sites` or `pack`", default: "`nodes`")
            .help(
                "how to choose among suitable nodes: `nodes` prefers the least allocated node, away from jobs "
                    + "with the same `labels`; `sites` first prefers the site with the fewest such jobs; `pack` "
                    + "prefers the fullest node"
            )
            .field(\.spread, .choice),
    ]
}
