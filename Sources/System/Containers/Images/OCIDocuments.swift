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

            enum CodingKeys: String, CodingKey {
                case user = "User"
                case environment = "Env"
                case entryPoint = "Entrypoint"
                case command = "Cmd"
                case workingDirectory = "WorkingDir"
                case stopSignal = "StopSignal"
            }
        }
        var architecture: String?
        var os: String?
        var config: Execution?
    }

    static let manifestType = "application/vnd.oci.image.manifest.v1+json"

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
