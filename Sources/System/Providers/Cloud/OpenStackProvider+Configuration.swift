package import HTTPClient
package import ClusterModel

extension OpenStackProvider {
    /// The OpenStack endpoints and credentials; nil values are taken from the credentials' variables.
    package struct Configuration: Sendable {
        /// Which of a service's addresses in the catalog is used.
        package enum Interface: String, CaseIterable, Sendable { case `public`, `internal`, admin }

        package var credentials: CredentialSource
        /// Keystone's URL.
        package var authURL: String?
        /// Needed where the catalog has several.
        package var region: String?
        package var interface: Interface?
        /// Nova's URL, instead of the catalog's.
        package var endpoint: String?
        /// PEM with the CAs to trust instead of the system's.
        package var caFile: String?
        /// Servers or flavors in one answer.
        package var pageSize = 200
        package var timeouts = CloudTimeouts()

        package init(credentials: CredentialSource) { self.credentials = credentials }

        func keystone(_ variables: OpenRC) throws(ProviderError) -> String {
            guard let url = (authURL ?? variables["AUTH_URL"]).flatMap(baseURL) else {
                throw ProviderError(
                    .refused,
                    "no URL of Keystone; write the setting authURL, or OS_AUTH_URL in \(credentials)"
                )
            }
            return url.hasSuffix("/v3") ? url : url + "/v3"
        }
    }

    /// The keys of its settings, beside `kind`.
    package static let keys = ["credentials", "authURL", "region", "interface", "endpoint", "caFile"]

    /// Reads the settings and tries to read the credentials, without a request; nil when it has reported a problem.
    package init?(
        _ settings: DocumentMapping,
        reader: inout DocumentReader,
        environment: [String: String],
        http: any HTTPClient = CurlClient.shared
    ) {
        let problemCount = reader.problems.count
        let file = reader.absolutePath("credentials", of: settings)
        var configuration = Configuration(
            credentials: file.map { .file($0) } ?? .environment(environment.filter { $0.key.hasPrefix("OS_") })
        )
        configuration.authURL = reader.url("authURL", in: settings)
        configuration.region = reader.text("region", in: settings)
        configuration.interface = settings["interface"].flatMap { reader.choice($0, path: settings.path("interface")) }
        configuration.endpoint = reader.url("endpoint", in: settings)
        configuration.caFile = reader.absolutePath("caFile", of: settings)
        if file != nil || settings["credentials"] == nil {
            do throws(ProviderError) {
                let variables = try OpenRC(from: configuration.credentials)
                if settings["authURL"] == nil { _ = try configuration.keystone(variables) }
            } catch {
                reader.report("credentials", in: settings, error.description)
            }
        }
        guard reader.problems.count == problemCount else { return nil }
        self.init(configuration, http: http)
    }
}
