import JobModel

extension JobKey {
    static let program: [JobKey] = [
        JobKey("name", "1 to 63 of `a-z`, `0-9` and `-`")
            .help("the job's name, unique among the jobs that have not ended")
            .custom(read: { $0.name($1) }, write: { .text($0.name) }),
        JobKey("kind", "`batch` or `iterative`", default: "from the objective")
            .help(
                "`batch` runs once; `iterative` runs its command `objective.iterations` times, each time in a new container"
            )
            .custom(read: { $0.job.kind = $0.kind($1) }, write: { .text($0.kind.rawValue) }),
        JobKey("image", "a text, or one of the keys below")
            .help(
                "the image to run: `python:3.12-slim` from a registry, `./folder` or `./image.tar` of a node or of the submitting machine"
            )
            .custom(read: { $0.image($1) }, write: { $0.imageDocument }),
        JobKey("image.ociLayout", "path of a folder")
            .help("an OCI image layout; as a text `./folder` or `./folder:tag`"),
        JobKey("image.ociArchive", "path of a tar")
            .help("the same, packed, or a tar of `docker save`; as a text `./image.tar` or `./image.tar:tag`"),
        JobKey("image.rootfs", "path of a folder")
            .help(
                "a root file system of the node, used as it is and never written; `/` gives the node's own "
                    + "programs, where administrators allow that"
            ),
        JobKey("image.rootfsArchive", "path of a tar").help("a root file system, packed"),
        JobKey("image.registry", "a reference")
            .help(
                "an image of a registry, as Docker or skopeo name it; as a text `python:3.12-slim` or `docker://alpine:3.20`"
            ),
        JobKey("image.reference", "a tag or manifest", default: "the only one")
            .help("which image to take when an OCI layout holds several"),
        JobKey("image.sha256", "64 hexadecimal digits", default: "none").since(9)
            .help("says that the archive was sent from the submitting machine; `godwit` fills it in"),
        JobKey("command", "a list of texts", default: "the image's")
            .help("program and arguments; write `[sh, -c, \"...\"]` for a shell")
            .field(\.command, read: { $0.command($1) ?? [] }, write: { .texts($0) }),
        JobKey("arguments", "a list of texts", default: "the image's command").since(7)
            .help("what follows the image's entry point, or `command` where that is given, as `args` in Kubernetes")
            .field(\.arguments, read: { $0.arguments($1) }, write: { .texts($0) }),
        JobKey("env", "names without `=`, and texts", default: "none").private()
            .help("variables that are added to the image's environment")
            .field(
                \.environment,
                read: { $0.environment($1) },
                write: { .mapping($0.map { ($0.name, .text($0.value)) }) }
            ),
        JobKey("workingDirectory", "absolute path in the container", default: "the image's")
            .help("where the command starts")
            .optionalField(\.workingDirectory, .text { $0.containerPath($1, $2) }),
        JobKey("user", "`uid`, `uid:gid`, or a name that the image knows", default: "the image's")
            .help("who the command runs as")
            .optionalField(\.user, .text { $0.user($1, $2) }),
        JobKey("mounts", "a list", default: "none").help("folders or files of the node, seen inside the container")
            .field(\.mounts, read: { $0.mounts($1) }, write: { .list($0.map(\.document)) }),
        JobKey("mounts[].source", "path on the node")
            .help("what is mounted; a relative path starts at the folder of the job file"),
        JobKey("mounts[].target", "absolute path in the container, not `/`").help("where it is seen; each once"),
        JobKey("mounts[].readOnly", "`true` or `false`", default: "`false`")
            .help("whether the container may only read it"),
        JobKey("labels", "keys of 1 to 63 characters, texts of at most 1024", default: "none")
            .help("kept with the job for people and programs")
            .field(\.labels, .labels(example: "labels: {project: climate}")),
        JobKey("hostname", "1 to 63 letters, digits, `-`, `_` and `.`", default: "the job's name").since(9)
            .help("what the container calls itself; others do not find it by this name")
            .optionalField(\.container.hostname, .text { $0.hostname($1, $2) }),
        JobKey("attended", "`true` or `false`", default: "`false`").since(9)
            .help(
                "set by `godwit run -it IMAGE`: the program starts when that connects, and the job fails after a minute without"
            )
            .optionalField(\.container.isAttended, .trueOrNil),
        JobKey("capabilities.add", "a list such as `[IPC_LOCK]`", default: "none").since(9)
            .help(
                "Linux capabilities for root in the container, as far as the node's `limits.capabilities` allows them"
            )
            .optionalField(\.container.addedCapabilities, .capabilities(takesAll: false)),
        JobKey("capabilities.drop", "a list, or `ALL`", default: "none").since(9)
            .help("usual capabilities that it goes without, unless they are added")
            .optionalField(\.container.droppedCapabilities, .capabilities(takesAll: true)),
        JobKey("stop.signal", "a name such as `INT`, or 1 to 64", default: "the image's, or `TERM`").since(9)
            .help("asks the program to end: at a cancellation, a drain, or when the next turn replaces it")
            .optionalField(\.container.stopSignal, .signal),
        JobKey("stop.grace", "length of time, at most `1h`", default: "`10s`").since(9)
            .help(
                "how long after that it is killed, unless `job cancel --grace` says otherwise; a reservation waits `10s` at most"
            )
            .optionalField(\.container.stopGrace, .duration(ContainerSetup.graces)),
        JobKey("stop.allProcesses", "`true` or `false`", default: "`false`").since(10)
            .help("every process gets the signal and may use the grace, also when the program itself has ended")
            .optionalField(\.container.stopsAllProcesses, .trueOrNil),
        JobKey("stop.atTimeLimit", "`true` or `false`", default: "`false`").since(10)
            .help(
                "the time limit sends the signal, and the kill follows after the grace, `5min` at most; the job fails whatever its exit code"
            )
            .optionalField(\.container.stopsAtTimeLimit, .trueOrNil),
        JobKey("logFile", "absolute path", default: "none").since(10)
            .help(
                "the file to which the program sends its own output; a failure names it, with `$GODWIT_TASK_INDEX` filled in"
            )
            .optionalField(\.container.logFile, .text { $0.logFile($1, $2) }),
    ]
}
