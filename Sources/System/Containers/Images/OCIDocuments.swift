internal import JobModel

/// The parts of the OCI image specification, version 1, that are read here.
enum OCIImage {
    struct Platform: Codable {
        var architecture: String?
        var os: String?
        var variant: String?
    }

    struct Descriptor: Codable {
        var mediaType: String?
        var digest: String
        var size: Int64?
        var annotations: [String: String]?
        var platform: Platform?
    }

    /// A layout's `index.json`, or the index of a multi-platform image.
    struct Index: Codable {
        var schemaVersion = 2
        var manifests: [Descriptor]
    }

    struct Manifest: Codable {
        var schemaVersion = 2
        var config: Descriptor
        var layers: [Descriptor]
    }

    struct Configuration: Codable {
        struct Execution: Codable {
            var user: String?
            var environment: [String]?
            var entryPoint: [String]?
            var command: [String]?
            var workingDirectory: String?
            var stopSignal: String?
            var volumes: [String: Empty?]?
            var healthCheck: DockerHealthCheck?

            enum CodingKeys: String, CodingKey {
                case user = "User"
                case environment = "Env"
                case entryPoint = "Entrypoint"
                case command = "Cmd"
                case workingDirectory = "WorkingDir"
                case stopSignal = "StopSignal"
                case volumes = "Volumes"
                case healthCheck = "Healthcheck"
            }
        }

        struct Empty: Codable {}

        struct RootFileSystem: Codable {
            var type: String?
            /// The digests of the uncompressed layers.
            var diffIDs: [String]?

            enum CodingKeys: String, CodingKey {
                case type
                case diffIDs = "diff_ids"
            }
        }

        var architecture: String?
        var os: String?
        var config: Execution?
        var rootfs: RootFileSystem?
    }

    static let manifestType = "application/vnd.oci.image.manifest.v1+json"
    static let configurationType = "application/vnd.oci.image.config.v1+json"
    static let layerType = "application/vnd.oci.image.layer.v1.tar"

    /// The key under which an index names its manifests (image-spec, annotations.md).
    static let nameAnnotation = "org.opencontainers.image.ref.name"
    /// The annotation in which `docker save` writes the full name; ``nameAnnotation`` then has only the tag.
    static let dockerNameAnnotation = "io.containerd.image.name"
}

/// `manifest.json` of a tar that `docker save` wrote.
enum DockerArchive {
    struct Image: Decodable {
        /// The image's tags, each as `NAME:TAG`.
        var tags: [String]?

        enum CodingKeys: String, CodingKey { case tags = "RepoTags" }
    }
}

/// A Dockerfile's `HEALTHCHECK`; times are in nanoseconds, and 0 means Docker's default.
struct DockerHealthCheck: Codable {
    var test: [String]?
    var interval: Int64?
    var timeout: Int64?
    var retries: Int?

    enum CodingKeys: String, CodingKey {
        case test = "Test"
        case interval = "Interval"
        case timeout = "Timeout"
        case retries = "Retries"
    }

    /// The equivalent readiness check, within the ranges of a job file; nil for `NONE`.
    var readiness: HealthCheck? {
        guard let test, test.count > 1, ["CMD", "CMD-SHELL"].contains(test[0]) else { return nil }
        func duration(_ nanoseconds: Int64?) -> Duration {
            guard let nanoseconds, nanoseconds > 0 else { return .seconds(30) }
            return min(max(.nanoseconds(nanoseconds), .milliseconds(100)), .seconds(3600))
        }
        let shell = test[0] == "CMD" ? [] : ["/bin/sh", "-c"]
        var check = HealthCheck(.command(shell + test.dropFirst()))
        check.interval = duration(interval)
        check.timeout = duration(timeout)
        if let retries, retries > 0 { check.failures = min(retries, 100) }
        return check
    }
}
