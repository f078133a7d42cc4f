/// The declaration of a job file key: its help text, and how it is read and written.
///
/// The parser, the written document, `godwit help job-file`, the manual page and `agents/docs/reference/job-file.md`
/// are derived from the declarations; <doc:JobFile> says how to add one.
package struct JobKey: Sendable {
    /// A section of the help on job keys, in the order in which they are shown.
    package enum Topic: String, Sendable, CaseIterable {
        case program = "Image and command"
        case files = "Input files, output and secrets"
        case resources = "Resources"
        case network = "Network"
        case objective = "Deadline"
        case scheduling = "Queueing and time limit"
        case place = "Placement"
        case gang = "Jobs on several nodes"
        case containers = "Init containers and sidecars"
        case failure = "Retries and checkpoints"
        case flow = "Arrays, schedules and dependencies"
        case notify = "Notifications"
        case service = "Services"
        case function = "Functions"
        case mirrored = "Mirrored jobs"

        fileprivate var declarations: [JobKey] {
            switch self {
            case .program: JobKey.program + JobKey.build
            case .files: JobKey.files + JobKey.staging + JobKey.datasets + JobKey.volumes
            case .resources: JobKey.resources
            case .network: JobKey.network
            case .objective: JobKey.objective + JobKey.progress
            case .scheduling: JobKey.scheduling + JobKey.start
            case .place: JobKey.placement
            case .gang: JobKey.gang
            case .containers: JobKey.containers
            case .failure: JobKey.failureHandling
            case .flow: JobKey.flow + JobKey.steps
            case .notify: JobKey.notify
            case .service: JobKey.service + JobKey.delivery
            case .function: JobKey.function
            case .mirrored: JobKey.mirrored
            }
        }

        /// Its keys, in the order of the help.
        package var keys: [JobKey] { declarations.filter { !$0.value.isEmpty } }

        /// The topic's introduction; may be empty.
        package var summary: String {
            switch self {
            case .program, .files, .resources, .failure: ""
            case .flow:
                "A file with `workflow: NAME` and a list of `jobs` submits them atomically, each named `NAME.JOB`."
            case .gang:
                "The members `NAME[0]`, `NAME[1]` and so on are placed together, on different nodes where there are "
                    + "enough. Each has its own address and fixed vCPUs."
            case .containers:
                "All containers of a job share its network and its `resources`. They inherit none of its variables, "
                    + "files, secrets and mounts. Such a job has no checkpoints."
            case .notify:
                "Administrators configure the allowed destinations. An array notifies once, and a schedule "
                    + "after each run."
            case .service:
                "A file with `service: NAME` is a service, for `godwit service apply`. Its instances are jobs with the "
                    + "file's other keys, each with its own address; `checkpoint.recovery` defaults to `restart` unless "
                    + "`checkpoint.interval` is set, and `checkpoint.tcpEstablished` to `true`."
            case .function:
                "A file with `function: NAME` is a function, for `godwit function apply`. Each call is a job with the "
                    + "file's other keys; `retries.limit` defaults to 2, and a deadline counts from the file's arrival."
            case .mirrored:
                "Slurm runs a mirrored job, without a container. The paths in `files[].to` and `output.paths` are "
                    + "relative to its working folder, and #SBATCH lines take the place of `resources`."
            case .scheduling: "`godwit account list` and `godwit queue list` show what administrators have set."
            case .network:
                "An isolated container, as users have by default, gets an address if the cluster network is on, and "
                    + "otherwise only a loopback interface. Other containers share their node's network by default."
            case .objective:
                "Without an `objective`, a job is best effort: it uses the CPU that jobs with deadlines leave free."
            case .place:
                "An omitted key allows every node, and all given keys must match. A job that fits no node "
                    + "waits, and `godwit job explain` says why."
            }
        }
    }

    /// Dotted path; `[]` stands for any entry of a list: `mounts[].source`.
    package let path: String
    /// The allowed values, with their unit and bounds.
    package let value: String
    /// The default, as the help describes it; empty if there is none.
    package let defaultText: String
    /// The help text, without a final full stop.
    package private(set) var helpText = ""
    /// Whether its value, or a part of it, is encrypted and hidden from other users.
    package private(set) var isPrivate = false
    /// How the key is read and written; nil if its parent key's binding covers it.
    var binding: Binding?

    init(_ path: String, _ value: String, default defaultText: String = "") {
        self.path = path
        self.value = value
        self.defaultText = defaultText
    }

    /// Declares a mapping whose child keys are parsed together; the help lists the children but not the mapping itself.
    static func mapping(_ path: String) -> JobKey { JobKey(path, "") }

    func help(_ helpText: String) -> JobKey { with { $0.helpText = helpText } }

    func `private`() -> JobKey { with { $0.isPrivate = true } }

    func with(_ change: (inout JobKey) -> Void) -> JobKey {
        var key = self
        change(&key)
        return key
    }

    /// The syntax of each kind of value, for the help.
    package static let valueSyntaxHelp = [
        (
            "duration",
            "`500ms`, `90s`, `1h30m`, `2d`, `48:00:00`, ISO 8601 `PT2M`, or a plain number of seconds; exact to the nanosecond"
        ),
        (
            "point in time",
            "`2027-12-19 18:00` in the user's time zone, or with an offset: `2027-12-19 18:00 +01:00`, "
                + "`2027-12-19T17:00:00Z`"
        ),
        ("memory", "`512MiB`, `2GiB` (powers of 1024); `512M`, `2GB` (powers of 1000); a plain number of bytes"),
        ("vCPUs", "`2`, `0.5`, or thousandths: `500m`"),
    ]

    /// A complete job file, for the help.
    package static let example = """
        name: hello
        image: docker://debian:12-slim
        command: [sh, -c, "echo hello; sleep 60"]
        resources: {cpus: 1, memory: 256MiB}
        objective: {cpuTime: 10s, deadline: 5m}
        """

    /// Every key, in the order of the help.
    package static let all = Topic.allCases.flatMap(\.keys)

    static let declarations = Topic.allCases.flatMap(\.declarations)

    /// Other spellings and keys of earlier releases, by their paths, with their current names.
    static let aliases = ["longestRun": "timeLimit", "objective.frame": "deadline", "resources.licenses": "licences"]

    /// The name of a top-level key that agents of earlier releases understand too.
    package static func compatibleName(of name: String) -> String { name == "timeLimit" ? "longestRun" : name }

    /// Maps other systems' key names to Godwit's keys, for "did you mean" suggestions.
    package static let synonyms = [
        "args": "arguments", "entrypoint": "command", "cmd": "command", "script": "command",
        "binds": "mounts", "workdir": "workingDirectory", "cwd": "workingDirectory", "ram": "resources.memory",
        "cpu": "resources.cpus", "cores": "resources.cpus", "threads": "resources.cpus", "ntasks": "resources.cpus",
        "pids": "resources.processes",
        "frame": "objective.deadline", "time": "timeLimit", "timeout": "timeLimit", "walltime": "timeLimit",
        "partition": "queue",
        "nodeselector": "constraints.labels", "nodelist": "constraints.node",
        "backofflimit": "retries.limit", "retry": "retries", "count": "retries.limit",
        "attempts": "retries.limit", "limits": "resources.memory", "requests": "resources.cpus",
        "destination": "mounts[].target", "dst": "mounts[].target", "mountpath": "mounts[].target",
        "src": "mounts[].source", "hostpath": "mounts[].source",
        "cron": "schedule", "timezone": "schedule.zone", "parallelism": "array.atOnce", "needs": "after",
        "dependson": "after", "dependency": "after", "parents": "after",
        "shmsize": "resources.sharedMemory", "shm_size": "resources.sharedMemory", "rlimits": "ulimits",
        "cap_add": "capabilities.add", "cap_drop": "capabilities.drop", "stop_signal": "stop.signal",
        "stop_grace_period": "stop.grace", "env_file": "envFile", "imagepullpolicy": "pull", "pull_policy": "pull",
        "healthcheck": "health", "readinessprobe": "health", "livenessprobe": "liveness", "ingress": "route",
        "initcontainers": "init", "containers": "sidecars", "emptydir": "sharedFolders",
        "artifacts": "files", "fetch": "files", "uris": "files", "checksum": "files[].sha256",
    ]
}
