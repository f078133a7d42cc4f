import JobModel

extension JobKey {
    static let program = nameAndImage + imageBuild + command

    private static let nameAndImage: [JobKey] = [
        JobKey("name", "1 to 63 of `a-z`, `0-9` and `-`")
            .help("the job's name, unique among your jobs that have not ended")
            .custom(read: { $0.name($1) }, write: { $0.type.isDeclarative ? nil : .text($0.name) }),
        JobKey("kind", "`batch` or `iterative`", default: "from the objective")
            .help(
                "`batch` runs once; `iterative` runs its command `objective.iterations` times, each time in a new container"
            )
            .custom(read: { $0.job.kind = $0.kind($1) }, write: { .text($0.kind.rawValue) }),
        JobKey("image", "a text, or one of the keys below")
            .help(
                "the image to run: `python:3.12-slim` from a registry, `./folder` or `./image.tar` on a node or "
                    + "on the submitting machine"
            )
            .custom(read: { $0.image($1) }, write: { $0.imageDocument }),
        JobKey("image.ociLayout", "path of a folder")
            .help("an OCI image layout; short form: `./folder` or `./folder:tag`"),
        JobKey("image.ociArchive", "path of a tar")
            .help("an OCI archive, or the output of `docker save`; short form: `./image.tar` or `./image.tar:tag`"),
        JobKey("image.rootfs", "path of a folder")
            .help(
                "a root file system on the node, never modified; `/` uses the node's own software, if "
                    + "administrators allow that"
            ),
        JobKey("image.rootfsArchive", "path of a tar or SIF file")
            .help("a tar archive of a root file system, or an Apptainer image; short form: `./image.sif`"),
        JobKey("image.registry", "a reference")
            .help(
                "a registry image, as Docker or skopeo name it; short form: `python:3.12-slim` or "
                    + "`docker://alpine:3.20`"
            ),
        JobKey("image.dataset", "`NAME` or `NAME@VERSION`")
            .help("an image that is stored in the cluster, as a dataset; short form: `dataset://NAME`"),
        JobKey("image.reference", "a tag or manifest", default: "the only one")
            .help("which image to use when an OCI layout holds several"),
        JobKey("image.sha256", "64 hexadecimal digits", default: "none")
            .help("marks an archive that was uploaded from the submitting machine; `godwit` fills it in"),
    ]

    private static let command: [JobKey] = [
        JobKey("command", "a list of texts", default: "the image's")
            .help("program and arguments; write `[sh, -c, \"...\"]` for a shell")
            .field(\.command, read: { $0.command($1) ?? [] }, write: { .texts($0) }),
        JobKey("arguments", "a list of texts", default: "the image's command")
            .help("arguments for the image's entry point, or for `command` if that is set, like `args` in Kubernetes")
            .field(\.arguments, read: { $0.arguments($1) }, write: { .texts($0) }),
        JobKey("env", "names without `=`, and values", default: "none").private()
            .help("environment variables, added to those of the image")
            .field(
                \.environment,
                read: { $0.environment($1) },
                write: { .mapping($0.map { ($0.name, .text($0.value)) }) }
            ),
        JobKey("workingDirectory", "absolute path in the container", default: "the image's")
            .help("the command's working directory")
            .optionalField(\.workingDirectory, .text { $0.containerPath($1, $2) }),
        JobKey("user", "`uid`, `uid:gid`, or a user name in the image", default: "the image's")
            .help("the user that runs the command")
            .optionalField(\.user, .text { $0.user($1, $2) }),
        JobKey("mounts", "a list", default: "none").help("bind mounts of folders or files on the node")
            .field(\.mounts, read: { $0.mounts($1) }, write: { .list($0.map(\.document)) }),
        JobKey("mounts[].source", "path on the node")
            .help("the path to mount; a relative path is resolved from the job file's folder"),
        JobKey("mounts[].target", "absolute path in the container, not `/`").help("the mount point; it must be unique"),
        JobKey("mounts[].readOnly", "`true` or `false`", default: "`false`")
            .help("whether the mount is read-only"),
        JobKey("labels", "keys of 1 to 63 characters, values of at most 1024", default: "none")
            .help("metadata for selecting jobs, for example with `job list --label`")
            .field(\.labels, .labels(example: "labels: {project: climate}")),
        JobKey("annotation", "a text", default: "none")
            .help("kept with the job for the program that submitted it; everybody who sees the job can read it")
            .extra(since: 10, .text { $0.reader.text($1, path: $2) }),
        JobKey("hostname", "1 to 63 letters, digits, `-`, `_` and `.`", default: "the job's name")
            .help("the container's host name, by default the node's with `hostNetwork`; it is not registered in DNS")
            .optionalField(\.container.hostname, .text { $0.hostname($1, $2) }),
        JobKey("attended", "`true` or `false`", default: "`false`")
            .help(
                "makes the job interactive, as `godwit run -it IMAGE` does: the program starts when a client "
                    + "attaches, and the job fails if none does within a minute"
            )
            .field(\.container.isAttended, .flag),
        JobKey("capabilities.add", "a list such as `[IPC_LOCK]`", default: "none")
            .help(
                "Linux capabilities to add, if the node's `limits.capabilities` allows them"
            )
            .field(\.container.addedCapabilities, .capabilities(allowsAll: false)),
        JobKey("capabilities.drop", "a list, or `ALL`", default: "none")
            .help("default capabilities to drop, unless they are also added")
            .field(\.container.droppedCapabilities, .capabilities(allowsAll: true)),
        JobKey("stop.signal", "a name such as `INT`, or 1 to 64", default: "the image's, or `TERM`")
            .help("the signal that stops the program on cancellation, on a drain, or when the next run replaces it")
            .optionalField(\.container.stopSignal, .signal),
        JobKey("stop.grace", "duration, at most `1h`", default: "`10s`")
            .help(
                "the grace period before SIGKILL, unless `job cancel --grace` overrides it; at most `10s` when "
                    + "a reservation begins"
            )
            .optionalField(\.container.stopGrace, .duration(ContainerSetup.gracePeriodRange)),
        JobKey("stop.allProcesses", "`true` or `false`", default: "`false`")
            .help("signals every process, and waits out the grace period even after the main program has exited")
            .field(\.container.stopsAllProcesses, .flag),
        JobKey("stop.atTimeLimit", "`true` or `false`", default: "`false`")
            .help(
                "at the time limit, sends the stop signal and kills after the grace period (at most `5min`); "
                    + "the job fails regardless of its exit code"
            )
            .field(\.container.stopsAtTimeLimit, .flag),
        JobKey("failOnOOM", "`true` or `false`", default: "`true`, but `false` for services and workspaces")
            .help(
                "stops the job and fails it as out of memory if the kernel kills any of its processes; with `false`, "
                    + "only the program's exit code counts"
            )
            .optionalField(\.givenFailOnOOM, .flag),
        JobKey("logFile", "absolute path", default: "none")
            .help(
                "the file to which the program writes its own output; failure messages name it, with "
                    + "`$GODWIT_TASK_INDEX` filled in"
            )
            .optionalField(\.container.logFile, .text { $0.logFile($1, $2) }),
    ]
}
