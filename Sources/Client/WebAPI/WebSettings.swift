import ClusterModel
package import ControlAPI
import Transport

/// The configuration of the web server.
package struct WebSettings: Sendable {
    /// The address under which browsers reach a shared server.
    package struct Address: Sendable, Equatable {
        let isSecure: Bool
        /// The host, with the port unless it is the scheme's default.
        let host: String
        let path: [String]

        var origin: String { (isSecure ? "https://" : "http://") + host }
        /// The full URL, with a trailing slash.
        package var text: String { origin + path.map { "/" + $0 }.joined() + "/" }

        /// Reads `https://HOST[:PORT][/PATH]`; `http` is accepted only for the loopback.
        package init(_ text: String) throws {
            let url = URLParts(text)
            isSecure = url?.scheme == "https"
            let rest = url?.afterScheme ?? ""
            let parts = rest.split(separator: "/").map(String.init)
            guard url?.isHTTP == true, let name = parts.first?.lowercased(),
                rest.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-._~:/[]".contains($0)) })
            else { throw RPCFailure(.invalid, "write the address as https://HOST[:PORT][/PATH]") }
            guard isSecure || isLoopbackHost(name) else {
                throw RPCFailure(.invalid, "tokens would cross the network unencrypted; use an https:// address")
            }
            host = Self.withoutDefaultPort(name, isSecure: isSecure)
            path = Array(parts.dropFirst())
        }

        static func withoutDefaultPort(_ host: String, isSecure: Bool) -> String {
            let port = isSecure ? ":443" : ":80"
            return host.hasSuffix(port) ? String(host.dropLast(port.count)) : host
        }
    }

    /// Whether the server is private to one user or shared.
    package enum Audience: Sendable {
        /// A private server on the loopback.
        ///
        /// The closure reloads the owner's credentials, because they may be renewed.
        case owner(@Sendable () throws -> Credentials)
        /// A shared server for all users who have a token.
        case shared(at: Address)
    }

    package var audience: Audience
    package var cluster: ClusterEndpoint
    /// The folder with the static files of the web UI.
    package var staticFilesFolder: String
    /// The parent domain under which each workspace (an interactive app such as a notebook) gets an HTTPS host name.
    ///
    /// Without it, an HTTPS server serves no workspaces.
    package var workspaceDomain: String?
    /// The folder that holds uploads until they are hashed and sent to the cluster.
    package var temporaryFolder = "/tmp"
    /// The maximum total size of the uploads in ``temporaryFolder``.
    package var uploadLimitBytes = 4 << 30

    package init(audience: Audience, cluster: ClusterEndpoint, staticFilesFolder: String) {
        self.audience = audience
        self.cluster = cluster
        self.staticFilesFolder = staticFilesFolder
    }

    var address: Address? { if case .shared(let address) = audience { address } else { nil } }

    /// The path prefix of the server, with a slash at both ends.
    var basePath: String { (address?.path ?? []).map { "/" + $0 }.joined() + "/" }
}
