package import AccessRules
package import JobModel
internal import FoundationEssentials

/// By which means, beside the node's own, a job gets its image.
package struct ImageAccess: Sendable {
    /// What a registry says about a reference without sending its manifest.
    package enum DigestAnswer: Sendable, Equatable {
        case digest(String)
        /// It limits the rate of requests, or has a server error.
        case unavailable
        /// It cannot be asked that way.
        case unknown
    }

    package var pull = JobFiles.Pull.newer
    /// Whose job it is: what one user has sent or logged in for, no other gets from the cache.
    package var user: UserID?
    /// The name of the secret for the registry, and what gives its value.
    package var login: (name: String, value: @Sendable () async throws -> [UInt8])?
    /// The digest of the archive that the user has sent, and what gives its path here.
    package var upload: (digest: String, file: @Sendable () async throws -> String)?
    /// Gets it from another node, or this one of several; throws the error that it is given when none has it.
    package var fetchFromPeer: (@Sendable (PinnedImage?, ContainerError) async throws -> PreparedImage)?
    /// Asks for the digest of a reference more cheaply than skopeo does, with the content of the file of logins.
    package var probe: (@Sendable (String, [UInt8]?) async -> DigestAnswer)?
    /// Says why the node may not connect to an IP address and port for this job, or nil.
    package var connectionRefusal: (@Sendable (String, UInt16) -> String?)?
    /// Throws when the job's owner may store no more on this node.
    package var requireSpace: (@Sendable () async throws -> Void)?
    /// The image rule that allows the image; nil when none is needed.
    package var rule: ImageRule?
    /// Why the image rules refuse it.
    package var denial: AccessDenial?

    /// Has no means beside the node's.
    package init() {}

    /// Whether a checkpoint's word on its image may be forged, and so must not select another user's from the cache.
    package var distrustsPin = false

    /// Whether the image must be signed, so that only what this node has checked itself will do.
    package var needsSignature: Bool { rule?.key != nil }

    /// Who shares what was fetched with it; an image that was checked with one key is not trusted for another.
    var circle: String { (login.map { "\(user?.rawValue ?? "") \($0.name)" } ?? "") + (rule?.key ?? "") }

    /// The content of a file of logins for skopeo, from `USER:PASSWORD` or from Docker's `config.json`.
    static func logins(_ secret: [UInt8], for reference: String) throws -> [UInt8] {
        struct Logins: Codable {
            var auths: [String: [String: String]]
        }
        // Only `auths` is passed on: the rest can name programs, which skopeo would run as root.
        if let given = try? JSONDecoder().decode(Logins.self, from: Data(secret)) {
            return Array(try JSONEncoder().encode(given))
        }
        let text = secret.prefix { $0 != 10 && $0 != 13 }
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
