import AccessRules
import Containers
import FoundationEssentials
import LinuxSystem
import HTTPClient

/// Asks a container registry for the digest of a tag with an HTTP HEAD request.
///
/// Docker Hub does not count a HEAD request as a pull, but skopeo cannot send such a request.
///
/// The probe covers the common case only: HTTPS, anonymously or with the job's login. Everything else is left to
/// skopeo.
struct RegistryProbe: Sendable {
    private static let manifestTypes = [
        "application/vnd.oci.image.index.v1+json", "application/vnd.oci.image.manifest.v1+json",
        "application/vnd.docker.distribution.manifest.list.v2+json",
        "application/vnd.docker.distribution.manifest.v2+json",
    ]

    var http: any HTTPClient = CurlClient(timeLimit: .seconds(10), responseLimitBytes: 1 << 20)
    /// Where skopeo looks for `registries.conf` and `certs.d`.
    var folders = [
        (ProcessRunner.environmentVariable("HOME") ?? "/root") + "/.config/containers", "/etc/containers",
        "/etc/docker",
    ]

    /// `logins` is an authentication file as skopeo reads it.
    func digest(of reference: String, logins: [UInt8]?) async -> ImageAccess.DigestLookup {
        guard let name = RegistryName(reference), !isConfigured(name.domain) else { return .unknown }
        var request = HTTPRequest("HEAD", "https://\(name.host)/v2/\(name.repository)/manifests/\(name.version)")
        request.headers["Accept"] = Self.manifestTypes.joined(separator: ", ")
        request.caFile = files(in: "certs.d/\(name.domain)").first { $0.hasSuffix(".crt") }
        guard var response = try? await http.send(request) else { return .unknown }
        if response.status == 401, let challenge = response.headers["www-authenticate"] {
            let login = logins.flatMap { Self.login(in: $0, for: name.domain) }.map { "Basic \($0)" }
            if var authRequest = Self.tokenRequest(for: challenge, repository: name.repository) {
                authRequest.headers["Authorization"] = login
                authRequest.caFile = request.caFile
                guard let grant = try? await http.send(authRequest) else { return .unknown }
                guard let token = Self.token(in: grant) else { return Self.verdict(on: grant) }
                request.headers["Authorization"] = "Bearer \(token)"
            } else {
                guard let login, challenge.lowercased().hasPrefix("basic") else { return .unknown }
                request.headers["Authorization"] = login
            }
            guard let retryResponse = try? await http.send(request) else { return .unknown }
            response = retryResponse
        }
        guard response.status == 200, let digest = response.headers["docker-content-digest"],
            digest.hasPrefix("sha256:"), digest.utf8.count == 71, digest.dropFirst(7).allSatisfy(\.isHexDigit)
        else { return Self.verdict(on: response) }
        return .digest(digest)
    }

    private static func verdict(on response: HTTPResponse) -> ImageAccess.DigestLookup {
        // Status 501 only means that the registry does not support HEAD.
        response.status == 429 || response.status >= 500 && response.status != 501 ? .unavailable : .unknown
    }

    // MARK: The node's configuration

    private func files(in subfolder: String) -> [String] {
        folders.map { "\($0)/\(subfolder)" }.flatMap { folder in
            ((try? FileSystem.list(folder)) ?? []).sorted().map { "\(folder)/\($0)" }
        }
    }

    /// Whether the node's configuration may mirror, rename or block this registry, which only skopeo can handle.
    private func isConfigured(_ domain: String) -> Bool {
        let paths = folders.map { $0 + "/registries.conf" } + files(in: "registries.conf.d")
        let overridePaths = ["CONTAINERS_REGISTRIES_CONF", "REGISTRIES_CONFIG_PATH"].compactMap(
            ProcessRunner.environmentVariable
        )
        return (paths + overridePaths).compactMap { try? FileSystem.readText($0) }.flatMap { $0.split(separator: "\n") }
            .map { $0.drop(while: \.isWhitespace) }
            .contains { line in
                ["prefix", "location", "registries"].contains(where: line.hasPrefix)
                    && (line.contains(domain) || line.contains("*."))
            }
    }

    // MARK: Authentication

    private static func login(in logins: [UInt8], for domain: String) -> String? {
        struct Logins: Decodable { let auths: [String: [String: String]] }
        let auths = (try? JSONDecoder().decode(Logins.self, from: Data(logins)))?.auths ?? [:]
        return (auths[domain] ?? auths[domain == "docker.io" ? "https://index.docker.io/v1/" : "https://\(domain)"])?[
            "auth"
        ]
    }

    /// Builds the token request for a Bearer challenge.
    ///
    /// An example is `Bearer realm="https://auth.docker.io/token",service="registry.docker.io"`.
    private static func tokenRequest(for challenge: String, repository: String) -> HTTPRequest? {
        func value(_ key: String) -> String? {
            challenge.firstRange(of: "\(key)=\"").map { String(challenge[$0.upperBound...].prefix { $0 != "\"" }) }
        }
        guard challenge.lowercased().hasPrefix("bearer "), let realm = value("realm"), realm.hasPrefix("https://")
        else { return nil }
        let query = [("service", value("service")), ("scope", "repository:\(repository):pull")]
            .compactMap { key, value in value.map { "\(key)=\(percentEncoded($0))" } }
        return HTTPRequest("GET", realm + (realm.contains("?") ? "&" : "?") + query.joined(separator: "&"))
    }

    private static func token(in response: HTTPResponse) -> String? {
        struct Grant: Decodable {
            let token: String?
            let accessToken: String?
        }
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        guard response.isSuccess, let grant = try? decoder.decode(Grant.self, from: Data(response.body)) else {
            return nil
        }
        return grant.token ?? grant.accessToken
    }
}
