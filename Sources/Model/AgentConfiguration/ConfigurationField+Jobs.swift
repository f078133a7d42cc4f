import ClusterModel

// The keys that say how jobs are run, kept and ended.
extension ConfigurationField {
    static let decisions: [ConfigurationField] = [
        .duration(
            .sampling,
            "period",
            \.sampling.period,
            .milliseconds(100) ... .seconds(60),
            "Time between two readings of a container; shorter reacts sooner and costs more CPU."
        ),
        .duration(
            .sampling,
            "recordPeriod",
            \.sampling.recordPeriod,
            .milliseconds(100) ... .seconds(3600),
            "Time between two samples that are kept for `job explain`; they thin out with age."
        ),
        .duration(
            .qos,
            "controlPeriod",
            \.qos.controlPeriod,
            .milliseconds(100) ... .seconds(3600),
            "Time between two decisions about all jobs; a start, an end or a resize is decided at once."
        ),
        .vcpus(
            .qos,
            "capacity",
            \.qos.capacity,
            0...4096,
            "vCPUs that jobs may be given; 0 means every one of the node, less the reserve."
        ),
        .vcpus(.qos, "reserve", \.qos.reserve, 0...4096, "vCPUs kept for the system and the agent."),
        .number(
            .qos,
            "workUncertainty",
            \.qos.workUncertainty,
            0...0.95,
            "fraction of the declared work",
            "How wrong declared work may be; more keeps more deadlines and promises fewer."
        ),
        .duration(
            .qos,
            "deadlineGuard",
            \.qos.deadlineGuard,
            .zero ... .seconds(3600),
            "How much earlier than its deadline a job is planned to end."
        ),
        .vcpus(
            .qos,
            "minimumAllocation",
            \.qos.minimumAllocation,
            0.01...64,
            "What every running job is guaranteed, so that it can answer, flush and end."
        ),
        .duration(
            .qos,
            "paperInterval",
            \.qos.paperInterval,
            .seconds(1) ... .seconds(3600),
            "Time between two evaluations of a job with `policy: paper`."
        ),
    ]

    static let keeping: [ConfigurationField] = [
        .path(
            .checkpoints,
            "tmpfs",
            \.checkpoints.tmpfs,
            "Where images are dumped before they are compressed; in memory, so that the container is frozen briefly."
        ),
        .bytes(
            .checkpoints,
            "spaceLimit",
            \.checkpoints.spaceLimit,
            disk,
            "Compressed images that may be kept. From nine tenths on the oldest that nobody needs go; a checkpoint over it is refused."
        ),
        .bytes(
            .checkpoints,
            "minimumFree",
            \.checkpoints.minimumFree,
            disk,
            "Free space that a checkpoint leaves on the disk of the state folder."
        ),
        .integer(
            .checkpoints,
            "compressionThreads",
            \.checkpoints.compressionThreads,
            0...256,
            "threads",
            "Threads that compress one checkpoint; 0 means one per vCPU."
        ),
        .integer(
            .checkpoints,
            "concurrency",
            \.checkpoints.concurrency,
            1...64,
            "checkpoints",
            "Checkpoints that may be taken at once; others wait."
        ),
        .bytes(
            .checkpoints,
            "copyRate",
            \.checkpoints.copyRate,
            disk,
            "Sent to other nodes that keep copies of checkpoints, each second and all together; 0 means no bound. A job that waits for one is not held back."
        ),
        .bytes(
            .checkpoints,
            "migrationRate",
            \.checkpoints.migrationRate,
            disk,
            "Sent for jobs that move to other nodes while they run, each second and all together; 0 means no bound."
        ),
        .duration(
            .checkpoints,
            "scrubPeriod",
            \.checkpoints.scrubPeriod,
            .zero ... .seconds(366 * 86400),
            "In which every checkpoint is read once, so that one that a disk has damaged is found and fetched anew; 0s means never."
        ),
        .bytes(
            .checkpoints,
            "scrubRate",
            \.checkpoints.scrubRate,
            disk,
            "Read for that each second; 0 means no bound."
        ),
        .bytes(
            .images,
            "cacheLimit",
            \.images.cacheLimit,
            disk,
            "Unpacked images that may be kept; the longest unused go first."
        ),
        .duration(
            .images,
            "pullTimeout",
            \.images.pullTimeout,
            .seconds(1)...day,
            "Longest that fetching and unpacking one image may take."
        ),
        .bytes(
            .containerLogs,
            "fileSize",
            \.containerLogs.fileSize,
            .kibibytes(64) ... .gibibytes(16),
            "Size at which a log file is rotated."
        ),
        .integer(
            .containerLogs,
            "fileCount",
            \.containerLogs.fileCount,
            1...100,
            "files",
            "Log files kept for each container, the present one included."
        ),
    ]

    static let ending: [ConfigurationField] = [
        .choice(.log, "level", \.log.level, "The least important messages that are written."),
        .choice(.log, "format", \.log.format, "Lines for people, or one JSON object a line for programs."),
        .path(
            .machines,
            "providers",
            \.machines.providers,
            "Folder with a file NAME.yaml for each provider that this agent may call; read at its start, if it is there."
        ),
        .optional(
            .machines,
            "noticeAddress",
            \.machines.noticeAddress,
            unit: "a URL",
            example: "http://169.254.169.254",
            "On a spot machine of EC2: where it is said that the machine is taken back, so that its jobs leave in time."
        ) { $0.hasPrefix("http://") || $0.hasPrefix("https://") ? $0 : nil },
        .duration(
            .shutdown,
            "grace",
            \.shutdown.grace,
            .zero ... .seconds(600),
            "Longest that requests in flight may take to end."
        ),
        .duration(
            .shutdown,
            "checkpointTime",
            \.shutdown.checkpointTime,
            .zero ... .seconds(1500),
            "Longest that a shutdown or reboot of the machine waits for the checkpoints of its jobs; 0s takes none."
        ),
        .flag(.limits, "schedulesJobs", \.limits.schedulesJobs, "Whether containers are started on this node."),
        .integer(
            .limits,
            "jobs",
            \.limits.jobs,
            1...250_000,
            "jobs",
            "Jobs that have not ended; a submission over it is refused."
        ),
        .integer(
            .limits,
            "containers",
            \.limits.containers,
            1...100_000,
            "jobs",
            "Jobs that have a container on this node at once; more wait."
        ),
        .bytes(
            .limits,
            "disk",
            \.limits.disk,
            disk,
            "What `resources.disk` of all jobs may add up to; 0 is what is free when the agent starts."
        ),
        .bytes(
            .limits,
            "fileCache",
            \.limits.fileCache,
            disk,
            "Files of jobs that are kept for the next that wants them; the longest unused go first."
        ),
        Self(
            section: .limits,
            key: "capabilities",
            unit: "list of names such as IPC_LOCK",
            range: "",
            effect: "Linux capabilities that any user's job may add on this node. Many make its root the node's root."
        ) {
            "[" + $0.limits.capabilities.joined(separator: ", ") + "]"
        } read: { node, path, configuration, reader in
            configuration.limits.capabilities = reader.capabilities(node, path: path)
        },
        .integer(
            .limits,
            "endedJobs",
            \.limits.endedJobs,
            0...1_000_000,
            "jobs",
            "Ended jobs that stay in memory, with their environment; older ones are archived."
        ),
        .integer(
            .limits,
            "archivedJobs",
            \.limits.archivedJobs,
            0...10_000_000,
            "jobs",
            "Archived jobs that this agent keeps on its disk; the oldest are forgotten first."
        ),
        .duration(
            .limits,
            "endedRetention",
            \.limits.endedRetention,
            .zero ... .seconds(3650 * 86400),
            "How long an ended job is remembered, archived or not."
        ),
        .integer(
            .limits,
            "connections",
            \.limits.connections,
            1...65536,
            "connections",
            "Open connections of the control plane; one more is refused."
        ),
        .integer(
            .limits,
            "snapshotEntries",
            \.limits.snapshotEntries,
            16...1_000_000,
            "log entries",
            "Changes after which the whole state is written anew; fewer start faster, more write less."
        ),
    ]
}
