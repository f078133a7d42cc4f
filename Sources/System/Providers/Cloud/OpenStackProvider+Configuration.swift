package import HTTPClient
package import ClusterModel

extension OpenStackProvider {
    /// The OpenStack endpoints and credentials; nil values are taken from the credentials' `OS_*` variables.
    package struct Configuration: Sendable {
        /// The kind of endpoint to choose from Keystone's service catalog.
        package enum Interface: String, CaseIterable, Sendable { case `public`, `internal`, admin }

        package var credentials: CredentialSource
        /// Keystone's URL.
        package var authURL: String?
        /// The region, which is required if the catalog has several.
        package var region: String?
        package var interface: Interface?
        /// Nova's URL, instead of the catalog's.
        package var endpoint: String?
        /// The path of a PEM file with the CAs to trust instead of the system's.
        package var caFile: String?
        /// The number of servers or flavors per response.
        package var pageSize = 200
        package var timeouts = CloudTimeouts()

        package init(credentials: CredentialSource) { self.credentials = credentials }

        func keystone(_ variables: OpenRC) throws(ProviderError) -> String {
            guard let url = (authURL ?? variables["AUTH_URL"]).flatMap(baseURL) else {
                throw ProviderError(
                    .refused,
                    "the Keystone URL is missing; write the setting authURL, or OS_AUTH_URL in \(credentials)"
                )
            }
            return url.hasSuffix("/v3") ? url : url + "/v3"
        }
    }

    /// The allowed keys of the provider's settings, other than `kind`.
    package static let keys = ["credentials", "authURL", "region", "interface", "endpoint", "caFile"]

    /// Reads the settings and credentials, without contacting the cloud; returns nil after reporting a problem to
    /// `reader`.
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
