/// One key of a job document: where it stands, what it takes, and what it changes.
///
/// This is the only list of them. The parser refuses what is not here, and `godwit help job-file`, the manual page and
/// the article <doc:JobDocuments> are made from it.
package struct JobKey: Sendable {
    /// What a key is about, in the order in which people are told.
    package enum Topic: String, Sendable, CaseIterable {
        case program = "What runs"
        case files = "Files in and out, and secrets"
        case resources = "What it may use"
        case network = "Its network"
        case objective = "What must be reached"
        case terms = "Its place in the queue"
        case place = "Where it may run"
        case failure = "When something goes wrong"
        case flow = "In numbers, in turns, after others"
        case notify = "Who is told of its end"

        /// What holds for the whole topic; may be empty.
        package var summary: String {
            switch self {
            case .program, .files, .resources, .failure: ""
            case .flow: "A file with `workflow: NAME` and a list of `jobs` submits them all or none, as `NAME.JOB`."
            case .notify: "Administrators say where that may go. An array tells once, a schedule of each turn."
            case .terms: "`godwit account list` and `godwit queue list` show what administrators have set."
            case .network: "Without `network` a container uses the network of its node, as any process there does."
            case .objective: "Without an `objective` a job has no deadline: it gets what the jobs with deadlines leave."
            case .place:
                "A key that is left out allows every node; all that are written must hold. A job that no node can take waits, and "
                    + "`godwit job explain` says why."
            }
        }
    }

    package let topic: Topic
    /// Dotted path; `[]` stands for any entry of a list: `mounts[].source`.
    package let path: String
    /// What a value is, with its unit and bounds.
    package let value: String
    /// What holds without the key; empty when nothing does.
    package let standard: String
    /// What the value changes: sentences without a full stop at the end.
    package let effect: String

    init(_ topic: Topic, _ path: String, _ value: String, _ standard: String, _ effect: String) {
        self.topic = topic
        self.path = path
        self.value = value
        self.standard = standard
        self.effect = effect
    }

    /// How the kinds of value are written.
    package static let values = [
        (
            "length of time",
            "`500ms`, `90s`, `1h30m`, `2d`, `48:00:00`, ISO 8601 `PT2M`, or a plain number of seconds; exact to the nanosecond"
        ),
        (
            "moment",
            "`2027-12-19 18:00` in the user's time zone, or with its own: `2027-12-19 18:00 +01:00`, `2027-12-19T17:00:00Z`"
        ),
        ("memory", "`512MiB`, `2GiB` (powers of 1024); `512M`, `2GB` (powers of 1000); a plain number of bytes"),
        ("vCPUs", "`2`, `0.5`, or thousandths: `500m`"),
    ]

    /// A job that runs as it is written here.
    package static let example = """
        name: hello
        image: docker://debian:12-slim
        command: [sh, -c, "echo hello; sleep 60"]
        resources: {cpus: 1, memory: 256MiB}
        objective: {cpuTime: 10s, frame: 5m}
        """

    /// Every key, in the order of the document.
    package static let all = [
        program, container, files, resources, network, objective, terms, place, failure, flow, notify,
    ].flatMap(\.self)

    /// What other systems call some of them.
    package static let otherWords = [
        "args": "arguments", "entrypoint": "command", "cmd": "command", "script": "command", "volumes": "mounts",
        "binds": "mounts", "workdir": "workingDirectory", "cwd": "workingDirectory", "ram": "resources.memory",
        "cores": "resources.cpus", "threads": "resources.cpus", "ntasks": "resources.cpus",
        "pids": "resources.processes",
        "time": "longestRun", "timeout": "longestRun", "walltime": "longestRun", "partition": "queue",
        "nodeselector": "constraints.labels", "nodelist": "constraints.node",
        "backofflimit": "retries.limit", "restart": "retries", "retry": "retries", "count": "retries.limit",
        "attempts": "retries.limit", "limits": "resources.memory", "requests": "resources.cpus",
        "destination": "mounts[].target", "dst": "mounts[].target", "mountpath": "mounts[].target",
        "src": "mounts[].source", "hostpath": "mounts[].source",
        "cron": "schedule", "timezone": "schedule.zone", "parallelism": "array.atOnce", "needs": "after",
        "dependson": "after", "dependency": "after", "parents": "after",
        "shmsize": "resources.sharedMemory", "shm_size": "resources.sharedMemory", "rlimits": "ulimits",
        "cap_add": "capabilities.add", "cap_drop": "capabilities.drop", "stop_signal": "stop.signal",
        "stop_grace_period": "stop.grace", "env_file": "envFile", "imagepullpolicy": "pull", "pull_policy": "pull",
        "artifacts": "files", "fetch": "files", "uris": "files", "checksum": "files[].sha256",
    ]

    private static let program: [JobKey] = [
        JobKey(
            .program,
            "name",
            "1 to 63 of `a-z`, `0-9` and `-`",
            "",
            "the job's name, unique among the jobs that have not ended"
        ),
        JobKey(
            .program,
            "kind",
            "`batch` or `iterative`",
            "from the objective",
            "`batch` runs once; `iterative` runs its command `objective.iterations` times, each time in a new container"
        ),
        JobKey(
            .program,
            "image",
            "a text, or one of the keys below",
            "",
            "the image to run: `python:3.12-slim` from a registry, `./folder` or `./image.tar` of a node or of the submitting machine"
        ),
        JobKey(
            .program,
            "image.ociLayout",
            "path of a folder",
            "",
            "an OCI image layout; as a text `./folder` or `./folder:tag`"
        ),
        JobKey(
            .program,
            "image.ociArchive",
            "path of a tar",
            "",
            "the same, packed, or a tar of `docker save`; as a text `./image.tar` or `./image.tar:tag`"
        ),
        JobKey(
            .program,
            "image.rootfs",
            "path of a folder",
            "",
            "a root file system of the node, used as it is and never written; `/` gives the node's own programs, where administrators allow that"
        ),
        JobKey(.program, "image.rootfsArchive", "path of a tar", "", "a root file system, packed"),
        JobKey(
            .program,
            "image.registry",
            "a reference",
            "",
            "an image of a registry, as Docker or skopeo name it; as a text `python:3.12-slim` or `docker://alpine:3.20`"
        ),
        JobKey(
            .program,
            "image.reference",
            "a tag or manifest",
            "the only one",
            "which image to take when an OCI layout holds several"
        ),
        JobKey(
            .program,
            "image.sha256",
            "64 hexadecimal digits",
            "none",
            "says that the archive was sent from the submitting machine; `godwit` fills it in"
        ),
        JobKey(
            .program,
            "command",
            "a list of texts",
            "the image's",
            "program and arguments; write `[sh, -c, \"...\"]` for a shell"
        ),
        JobKey(
            .program,
            "arguments",
            "a list of texts",
            "the image's command",
            "what follows the image's entry point, or `command` where that is given, as `args` in Kubernetes"
        ),
        JobKey(
            .program,
            "env",
            "names without `=`, and texts",
            "none",
            "variables that are added to the image's environment"
        ),
        JobKey(
            .program,
            "workingDirectory",
            "absolute path in the container",
            "the image's",
            "where the command starts"
        ),
        JobKey(
            .program,
            "user",
            "`uid`, `uid:gid`, or a name that the image knows",
            "the image's",
            "who the command runs as"
        ),
        JobKey(.program, "mounts", "a list", "none", "folders or files of the node, seen inside the container"),
        JobKey(
            .program,
            "mounts[].source",
            "path on the node",
            "",
            "what is mounted; a relative path starts at the folder of the job file"
        ),
        JobKey(
            .program,
            "mounts[].target",
            "absolute path in the container, not `/`",
            "",
            "where it is seen; each once"
        ),
        JobKey(.program, "mounts[].readOnly", "`true` or `false`", "`false`", "whether the container may only read it"),
        JobKey(
            .program,
            "labels",
            "keys of 1 to 63 characters, texts of at most 1024",
            "none",
            "kept with the job for people and programs"
        ),
    ]

    private static let resources: [JobKey] = [
        JobKey(
            .resources,
            "resources.cpus",
            "vCPUs, 0.01 to 4096",
            "1",
            "the most the job can use at once (its threads); what the policy plans with"
        ),
        JobKey(
            .resources,
            "resources.requireCpus",
            "`true` or `false`",
            "`false`",
            "the job runs only on a node with that many vCPUs, and without a deadline it waits until they are free"
        ),
        JobKey(
            .resources,
            "resources.cpuLimit",
            "vCPUs, 0.01 to 4096",
            "none",
            "a hard ceiling that holds even on an idle node"
        ),
        JobKey(
            .resources,
            "resources.memory",
            "memory, at least `1MiB`",
            "no limit",
            "a container that uses more is ended by the kernel"
        ),
        JobKey(
            .resources,
            "resources.sharedMemory",
            "memory, at least `1MiB`",
            "`resources.memory`, or half of the node's",
            "the size of `/dev/shm`; what lies there counts as the job's memory"
        ),
        JobKey(
            .resources,
            "resources.disk",
            "storage, at least `1MiB`",
            "none",
            "room on the node's disk that no other job is promised meanwhile; the job is not kept from writing more"
        ),
        JobKey(.resources, "resources.gpus", "0 to 64, or the keys below", "0", "whole GPU devices"),
        JobKey(.resources, "resources.gpus.count", "1 to 64", "1", "how many"),
        JobKey(.resources, "resources.gpus.model", "a text", "any", "whole words of the device's name: `A100`"),
        JobKey(.resources, "resources.gpus.memory", "memory", "any", "the least that each device has"),
        JobKey(.resources, "resources.processes", "1 to 4194304", "4096", "the most processes and threads"),
        JobKey(
            .resources,
            "ulimits",
            "names, each with a number, `unlimited` or `\"SOFT:HARD\"`",
            "the agent's",
            "limits of each process, up to the agent's hard ones: `core`, `data`, `fsize`, `memlock`, `msgqueue`, `rss` and `stack` in "
                + "bytes or as memory; `cpu`, `locks`, `nice`, `nofile`, `nproc`, `rtprio`, `rttime` and `sigpending` as in setrlimit(2)"
        ),
    ]

    private static let network: [JobKey] = [
        JobKey(
            .network,
            "network.address",
            "`automatic`, an IPv4 address, or one with its prefix: `10.42.0.7/16`",
            "the node's network",
            "gives the container an address of its own, in the cluster's network or on the bridge of its node; `automatic` takes the lowest free one of the "
                + "range of the node that begins the job"
        )
    ]

    private static let objective: [JobKey] = [
        JobKey(
            .objective,
            "objective.cpuTime",
            "length of time; at most `cpus` (or the CPU limit) times `frame`",
            "",
            "CPU time (user and system) that the job is to get within `frame`"
        ),
        JobKey(
            .objective,
            "objective.frame",
            "length of time, `1s` to 10 years",
            "",
            "how long after the submission it must have that; `objective.deadline` may be written instead"
        ),
        JobKey(.objective, "objective.iterations", "1 to 1000000", "", "how often the command runs"),
        JobKey(
            .objective,
            "objective.iterationTime",
            "length of time, `1ms` to `365d`",
            "",
            "how long one iteration takes on one vCPU; a guess, corrected by what is measured"
        ),
        JobKey(
            .objective,
            "objective.startOverhead",
            "length of time, at most `1d`",
            "`0s`",
            "the most that each start costs on top"
        ),
        JobKey(
            .objective,
            "objective.deadline",
            "length of time from the submission, or a moment: `2027-12-19 18:00`",
            "",
            "when all must be done, at most 10 years ahead; a moment without a time zone is one of the user's"
        ),
        JobKey(.objective, "policy", "`deadline` or `paper`", "`deadline`", "which rules set the job's allocation"),
        JobKey(
            .objective,
            "maxOverprogress",
            "fraction, 0 to 10",
            "0.2",
            "how far ahead of its plan a job may be before it counts as overprogress"
        ),
        JobKey(
            .objective,
            "weight",
            "0.01 to 100",
            "1",
            "which deadlines are missed first when not all can be met, and how spare CPU is divided"
        ),
    ]

    private static let place: [JobKey] = [
        JobKey(.place, "constraints.site", "a site or a list of at most 64", "any", "the sites it may run on"),
        JobKey(
            .place,
            "constraints.role",
            "`worker`, `gateway`, or both",
            "any that takes jobs",
            "the roles it may run on; `gateway` also allows gateways that take no jobs otherwise"
        ),
        JobKey(.place, "constraints.node", "a node or a list of at most 64", "any", "the nodes it may run on"),
        JobKey(
            .place,
            "constraints.labels",
            "keys and texts",
            "none",
            "labels that the node must have, all with these texts"
        ),
        JobKey(
            .place,
            "spread",
            "`nodes`, `sites` or `pack`",
            "`nodes`",
            "among the nodes that can take it and keep its deadline: `nodes` the one with the least promised, away from jobs with the "
                + "same `labels`; `sites` first the site with the fewest of those; `pack` the fullest"
        ),
    ]

    private static let failure: [JobKey] = [
        JobKey(.failure, "retries.limit", "0 to 100", "0", "starts after the first, when the command failed"),
        JobKey(
            .failure,
            "retries.backoff",
            "length of time, at most `1d`",
            "`1s`",
            "wait before the first retry; doubles each time"
        ),
        JobKey(
            .failure,
            "retries.maximumBackoff",
            "length of time, `backoff` to `1d`",
            "`5m`, or `backoff` if longer",
            "the longest wait"
        ),
        JobKey(
            .failure,
            "retries.finalExitCodes",
            "a list of 1 to 255",
            "none",
            "exit codes after which the job is not tried again"
        ),
        JobKey(
            .failure,
            "checkpoint.interval",
            "length of time, at least `1s`",
            "by cost",
            "time between automatic checkpoints; without it the interval that loses least, by what a checkpoint of the job costs and "
                + "how often its containers are lost (Daly 2006), between 1 minute and 6 hours; `godwit job explain --all` says which holds "
                + "and why. Jobs with `recovery` other than `restore` take none by themselves"
        ),
        JobKey(.failure, "checkpoint.generations", "1 to 16", "2", "complete checkpoints that are kept"),
        JobKey(
            .failure,
            "checkpoint.recovery",
            "`restore`, `restart` or `fail`",
            "`restore`",
            "what a job does when its container is lost in a crash or killed: go on from the newest good checkpoint, start from the "
                + "beginning, or fail"
        ),
        JobKey(
            .failure,
            "checkpoint.tcpEstablished",
            "`true` or `false`",
            "`false`",
            "whether established TCP connections are kept in the images"
        ),
        JobKey(
            .failure,
            "checkpoint.replicas",
            "0 to 8",
            "1",
            "other nodes that keep each checkpoint too, as far as there are any with room; the job outlives its node when a majority "
                + "of all copies is durable"
        ),
        JobKey(
            .failure,
            "checkpoint.otherSite",
            "`true` or `false`",
            "`true` once a further site has joined, unless the job names sites or nodes",
            "whether one of them is to be at another site; with `false` copies stay at the site of the job"
        ),
        JobKey(
            .failure,
            "checkpoint.spaceLimit",
            "storage, at least `1MiB`",
            "none",
            "what its checkpoints may take on each node that keeps them: the oldest go first, the newest good one stays whatever it takes"
        ),
        JobKey(
            .failure,
            "onPartition",
            "`stop` or `continue`",
            "`stop`",
            "what happens to its container on a node that hears from no leader for `cluster.partitionTimeout`: `stop` freezes it, so that "
                + "the job never runs twice, and thaws it if the node is back before the job is started elsewhere; "
                + "with `continue` it runs on beside the one that is started elsewhere, until the node is back"
        ),
    ]
}
