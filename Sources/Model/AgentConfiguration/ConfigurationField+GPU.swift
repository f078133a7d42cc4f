import ClusterModel

/// A node's GPU settings.
package struct GPUConfiguration: Sendable, Equatable {
    /// Whether jobs of different accounts may share one device.
    package var shareAcrossAccounts = false
    /// The folders with Container Device Interface (CDI) specifications.
    ///
    /// Later folders take precedence.
    package var cdiFolders = ["/etc/cdi", "/var/run/cdi"]
    /// The programs of CDI hooks that may run, for jobs that are neither isolated nor bound to a Unix user.
    package var trustedHooks: [String] = []
    /// The folder with a subfolder for each GPU's NVIDIA Multi-Process Service (MPS) daemon; nil disables MPS.
    package var mpsFolder: String?
    /// The time after which an unused GPU is reported; zero means never.
    package var idleTime: Duration = .seconds(3600)
    /// How long a device takes no jobs after its first critical error.
    package var recoveryTime: Duration = .seconds(300)
    /// How long a checkpoint waits for a job's submitted GPU work, and for each driver call.
    package var checkpointTimeout: Duration = .seconds(30)
    /// The files that describe how jobs use the GPUs of other nodes; the leader's setting applies.
    package var remoteProfiles: [String] = []
}

extension ConfigurationField {
    static let gpus: [ConfigurationField] = [
        .flag(
            .gpus,
            "shareAcrossAccounts",
            \.gpus.shareAcrossAccounts,
            "Whether jobs of different accounts may share one device on this node."
        ),
        .texts(
            .gpus,
            "cdiFolders",
            \.gpus.cdiFolders,
            like: "/etc/cdi",
            "Folders with CDI specifications, also of other devices; a later one wins."
        ) { $0.hasPrefix("/") ? $0 : nil },
        .texts(
            .gpus,
            "trustedHooks",
            \.gpus.trustedHooks,
            like: "/usr/bin/vendor-hook",
            "Programs of CDI hooks that may run as root, for jobs that are neither isolated nor bound to a Unix user."
        ) { $0.hasPrefix("/") ? $0 : nil },
        .optional(
            .gpus,
            "mpsFolder",
            \.gpus.mpsFolder,
            unit: "absolute path",
            example: "/run/nvidia-mps",
            "Enables MPS. It has UUID/pipe and UUID/shm of each device's MPS daemon."
        ) { $0.hasPrefix("/") ? $0 : nil },
        .duration(
            .gpus,
            "idleTime",
            \.gpus.idleTime,
            .zero ... .seconds(2_592_000),
            "A job that has not used one of its GPUs for this long is reported to its owner; 0s means never."
        ),
        .duration(
            .gpus,
            "recoveryTime",
            \.gpus.recoveryTime,
            .seconds(1)...day,
            "How long a device takes no jobs after a critical error; each repeat doubles it."
        ),
        .duration(
            .gpus,
            "checkpointTimeout",
            \.gpus.checkpointTimeout,
            .seconds(1) ... .seconds(600),
            "How long a GPU checkpoint waits for a job's submitted work, and for each driver call."
        ),
        .texts(
            .gpus,
            "remoteProfiles",
            \.gpus.remoteProfiles,
            like: "/etc/godwit/pocl.yaml",
            "Profiles with which jobs use the GPUs of other nodes; the first is the default. Set it on all voters."
        ) { $0.hasPrefix("/") ? $0 : nil },
    ]
}
