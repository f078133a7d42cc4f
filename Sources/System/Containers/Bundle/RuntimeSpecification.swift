/// The parts of the OCI runtime specification, version 1.0.2, that are written here and read again at a restore.
struct RuntimeSpecification: Codable, Equatable {
    struct Process: Codable, Equatable {
        struct User: Codable, Equatable {
            var uid: UInt32
            var gid: UInt32
            var additionalGids: [UInt32]?
        }
        struct Capabilities: Codable, Equatable {
            var bounding: [String]
            var effective: [String]
            var permitted: [String]
            var inheritable: [String]
            var ambient: [String]
        }
        struct Rlimit: Codable, Equatable {
            var type: String
            var soft: UInt64
            var hard: UInt64
        }
        var terminal = false
        var user: User
        var args: [String]
        var env: [String]
        var cwd: String
        var capabilities: Capabilities
        var noNewPrivileges = true
        var oomScoreAdj: Int?
        var rlimits: [Rlimit]?
    }

    struct Root: Codable, Equatable {
        var path: String
        var readonly = false
    }

    struct Mount: Codable, Equatable {
        var destination: String
        var type: String
        var source: String
        var options: [String]
    }

    struct Hook: Codable, Equatable {
        var path: String
        var args: [String]?
        var env: [String]?
        var timeout: Int?
    }

    struct Hooks: Codable, Equatable {
        var prestart: [Hook]?
        var createRuntime: [Hook]?
        var createContainer: [Hook]?
        var startContainer: [Hook]?
        var poststart: [Hook]?
        var poststop: [Hook]?
    }

    struct Device: Codable, Equatable {
        var path: String
        var type: String
        var major: Int64
        var minor: Int64
        var fileMode: UInt32?
        var uid: UInt32?
        var gid: UInt32?
    }

    struct DeviceRule: Codable, Equatable {
        var allow: Bool
        var type: String?
        var major: Int64?
        var minor: Int64?
        var access: String
    }

    struct Resources: Codable, Equatable {
        struct Memory: Codable, Equatable {
            var limit: Int64?
            /// Memory and swap together.
            var swap: Int64?
        }
        struct CPU: Codable, Equatable {
            var shares: UInt64?
            var quota: Int64?
            var period: UInt64?
        }
        struct Pids: Codable, Equatable { var limit: Int64 }
        var devices: [DeviceRule]
        var memory: Memory?
        var cpu: CPU?
        var pids: Pids?
    }

    struct Namespace: Codable, Equatable {
        var type: String
        /// The existing namespace to join; nil creates a new one.
        var path: String?
    }

    struct IDMapping: Codable, Equatable {
        var containerID: UInt32
        var hostID: UInt32
        var size: UInt32
    }

    struct Linux: Codable, Equatable {
        var namespaces: [Namespace]
        var cgroupsPath: String
        var resources: Resources
        var devices: [Device]?
        var seccomp: SeccompProfile?
        var maskedPaths: [String]
        var readonlyPaths: [String]
        var uidMappings: [IDMapping]?
        var gidMappings: [IDMapping]?
        var sysctl: [String: String]?
        var rootfsPropagation: String?
    }

    var ociVersion = "1.0.2"
    var process: Process
    var root: Root
    var hostname: String
    var mounts: [Mount]
    var hooks: Hooks?
    var annotations: [String: String]?
    var linux: Linux
    /// The mounts that were added for file systems nested in the job's mounts; runc ignores this field.
    var submounts: Submounts?
}
