package import HTTPClient
package import ClusterModel

extension EC2Provider {
    /// The EC2 endpoint and credentials.
    package struct Configuration: Sendable {
        /// The AWS region, such as `eu-central-1`.
        package var region: String
        /// The URL of the EC2 API, without a trailing slash.
        package var endpoint: String
        package var credentials: CredentialSource
        /// The profile to read from the credentials file.
        package var profile = "default"
        /// The path of a PEM file with the CAs to trust instead of the system's.
        package var caFile: String?
        /// The URL at which spot instances poll for interruption notices.
        ///
        /// The provider only passes it on in their user data.
        package var noticeAddress = "http://169.254.169.254"
        /// The number of instances per response, from 5 to 1,000.
        ///
        /// Each takes about 10 KB.
        package var pageSize = 200
        package var timeouts = CloudTimeouts()

        /// Creates a configuration.
        ///
        /// The endpoint defaults to AWS's endpoint for the region.
        package init(region: String, endpoint: String? = nil, credentials: CredentialSource) {
            self.region = region
            self.credentials = credentials
            self.endpoint = endpoint ?? "https://ec2.\(region).amazonaws.com\(region.hasPrefix("cn-") ? ".cn" : "")"
        }
    }

    /// The allowed keys of the provider's settings, other than `kind`.
    package static let keys = ["region", "credentials", "profile", "endpoint", "caFile", "noticeAddress"]

    /// Reads the settings and credentials, without contacting EC2; returns nil after reporting a problem to `reader`.
    package init?(
        _ settings: DocumentMapping,
        reader: inout DocumentReader,
        environment: [String: String],
        http: any HTTPClient = CurlClient.shared
    ) {
        let problemCount = reader.problems.count
        let region =
            reader.text("region", in: settings) ?? environment["AWS_REGION"] ?? environment["AWS_DEFAULT_REGION"] ?? ""
        if !isDNSLabel(region) { reader.report("region", in: settings, "expected a region such as eu-central-1") }
        let file = reader.absolutePath("credentials", of: settings)
        var configuration = Configuration(
            region: region,
            endpoint: reader.url("endpoint", in: settings),
            credentials: file.map { .file($0) } ?? .environment(environment.filter { $0.key.hasPrefix("AWS_") })
        )
        if let profile = reader.text("profile", in: settings) {
            configuration.profile = profile
            if settings["credentials"] == nil {
                reader.report(
                    "profile",
                    in: settings,
                    "a profile needs a credentials file; set its path in credentials"
                )
            }
        }
        configuration.caFile = reader.absolutePath("caFile", of: settings)
        configuration.noticeAddress = reader.url("noticeAddress", in: settings) ?? configuration.noticeAddress
        if file != nil || settings["credentials"] == nil {
            do throws(ProviderError) {
                _ = try AWSKey(from: configuration.credentials, profile: configuration.profile)
            } catch {
                reader.report("credentials", in: settings, error.description)
            }
        }
        guard reader.problems.count == problemCount else { return nil }
        self.init(configuration, http: http)
    }
}
