package import AccessRules
package import JobModel
internal import FoundationEssentials

/// The credentials, sources and restrictions with which one job obtains its image.
package struct ImageAccess: Sendable {
    /// A registry's answer to a query for a reference's digest.
    package enum DigestLookup: Sendable, Equatable {
        case digest(String)
        /// The registry is rate-limiting, or has a server error.
        case unavailable
        /// The digest cannot be queried this way.
        case unknown
    }

    package var pull = JobFiles.PullPolicy.newer
    /// The job's owner; the cache does not share uploaded or authenticated images between users.
    package var user: UserID?
    /// The name of the secret with the registry credentials, and a function that reads it.
    package var login: (name: String, value: @Sendable () async throws -> [UInt8])?
    /// The reference whose registry gets a login of the form `USER:PASSWORD`; nil is that of the image.
    package var loginReference: String?
    /// The digest of an uploaded archive, and a function that returns its local path.
    package var upload: (digest: String, file: @Sendable () async throws -> String)?
    /// The image, if it is stored as a dataset.
    package var dataset: DatasetImage?
    /// Fetches the image, or its pinned version, from another node; rethrows the given error if no node has it.
    package var fetchFromPeer: (@Sendable (PinnedImage?, ContainerError) async throws -> PreparedImage)?
    /// Queries a reference's digest more cheaply than skopeo; the second argument is the content of the auth file.
    package var probe: (@Sendable (String, [UInt8]?) async -> DigestLookup)?
    /// Says why the node may not connect to an IP address and port for this job, or nil.
    package var connectionRefusal: (@Sendable (String, UInt16) -> String?)?
    /// Throws if the job's owner has exhausted their disk space on this node.
    package var requireSpace: (@Sendable () async throws -> Void)?
    /// The image rule that allows the image; nil when none is needed.
    package var rule: ImageRule?
    /// Why the image rules reject the image; nil if they allow it.
    package var denial: AccessDenial?
    /// Tells the job's owner how a pull is going, as in "1 GiB downloaded".
    package var reportProgress: (@Sendable (String) async -> Void)?
    /// Whether the job uses the image's `HEALTHCHECK`, which costs a request to the registry.
    package var needsHealthCheck = false

    package init() {}

    /// Whether the exact image version recorded in a checkpoint (its pin) may be forged.
    ///
    /// If so, the pin must not select another user's cached image.
    package var distrustsPin = false

    /// Whether the image must be signed, in which case only a copy that this node has verified is acceptable.
    package var needsSignature: Bool { rule?.key != nil }

    /// The cache partition: images are shared only between jobs with the same credentials and signing key.
    var cacheScope: String { (loginScope ?? "") + (rule?.key ?? "") }

    /// Identifies the job's credentials; nil if it has none.
    var loginScope: String? { login.map { "\(user?.rawValue ?? "") \($0.name)" } }

    /// Builds skopeo's auth file from `USER:PASSWORD` or from Docker's `config.json`.
    static func authFile(_ secret: [UInt8], for reference: String) throws -> [UInt8] {
        struct Logins: Codable {
            var auths: [String: [String: String]]
        }
        // Only `auths` is passed on, because other keys can name credential helpers, which skopeo would run as root.
        if let given = try? JSONDecoder().decode(Logins.self, from: Data(secret)) {
            return Array(try JSONEncoder().encode(given))
        }
        let text = secret.prefix { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") }
        guard text.contains(UInt8(ascii: ":")) else {
            throw ContainerError(
                .settingInvalid,
                "The secret of `registryLogin` holds neither USER:PASSWORD nor Docker's config.json.",
                remedy: "Store it again with `godwit secret set`."
            )
        }
        let parts = reference.trimmingPrefix("docker://").split(separator: "/")
        let isHost = parts.count > 1 && (parts[0] == "localhost" || parts[0].contains { $0 == "." || $0 == ":" })
        let entry = ["auth": Data(text).base64EncodedString()]
        return Array(try JSONEncoder().encode(Logins(auths: [isHost ? String(parts[0]) : "docker.io": entry])))
    }
}
