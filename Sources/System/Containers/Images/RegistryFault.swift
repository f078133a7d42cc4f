internal import JobModel

/// Why a registry was unavailable, as opposed to rejecting a request; read from skopeo's error output.
enum RegistryFault: String {
    case rateLimit = "rate limit"
    case serverError = "server error"
    case interrupted = "broken connection"
    case stalled = "no data"
    case unreachable = "no connection"

    init?(_ error: ContainerError) {
        // skopeo's versions word a status differently.
        let statuses = ["HTTP status: ", "status code from registry ", "StatusCode: ", "error parsing HTTP "]
        let signs: [(fault: Self, texts: [String])] = [
            (.rateLimit, ["toomanyrequests: ", "too many requests"] + statuses.map { $0 + "429" }),
            (.serverError, statuses.map { $0 + "5" }),
            (.unreachable, ["pinging container registry", "dial tcp"]),
            (.interrupted, ["happened during read", " EOF", "read tcp", "write tcp", "http2: ", "stream error"]),
            (.interrupted, ["TLS handshake timeout", "server closed idle connection"]),
        ]
        guard error.code == .imageMissing, let output = error.details else { return nil }
        let found = signs.first { sign in sign.texts.contains { output.contains($0) } }
        guard let fault = found?.fault ?? Self(rawValue: output) else { return nil }
        self = fault
    }

    /// Whether another attempt may succeed soon; skopeo has already repeated a request that met a rate limit.
    var isTransient: Bool { self != .rateLimit && self != .unreachable }

    var isOverload: Bool { self == .rateLimit || self == .serverError }

    var remedy: String {
        switch self {
        case .rateLimit, .serverError:
            "The registry is overloaded or limits the rate of pulls. Try again later, or name a secret in "
                + "`registryLogin` for a higher limit."
        case .interrupted: "The connection broke repeatedly. Try again; the node keeps the finished layers."
        case .stalled:
            "Try again; the node keeps the finished layers. For a registry that pauses longer, an administrator can "
                + "raise `images.pullTimeout`."
        case .unreachable: "Behind a proxy, the agent needs HTTPS_PROXY in its environment."
        }
    }

    /// The error for a registry that has stopped sending.
    static func stallError(of reference: String, for duration: Duration) -> ContainerError {
        ContainerError(
            .imageMissing,
            "The image \(reference) could not be fetched: no data arrived for \(duration.text).",
            remedy: stalled.remedy,
            details: stalled.rawValue
        )
    }
}
