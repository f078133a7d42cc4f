package import HTTPClient
package import ClusterModel
internal import FoundationEssentials

/// Reads an EC2 spot instance's interruption notice from the metadata service (IMDSv2).
package struct SpotNotice: Sendable {
    private struct Action: Decodable { let time: String }

    private let address: String
    private let http: any HTTPClient

    /// Creates a reader; `address` is the URL of the metadata service, without a path.
    package init(address: String) {
        // Use a separate client, so that polling never queues behind provider calls: EC2 gives only two minutes'
        // notice.
        self.init(
            address: address,
            http: CurlClient(timeLimit: .seconds(5), responseLimitBytes: 16 << 10, threadLimit: 2)
        )
    }

    package init(address: String, http: any HTTPClient) {
        self.address = address
        self.http = http
    }

    /// Returns the time of the announced interruption, or nil if there is no notice.
    package func read() async throws(ProviderError) -> Timestamp? {
        guard let base = baseURL(address) else {
            throw ProviderError(.refused, "the spot notice address is not a URL; write http://HOST")
        }
        let lifetime = ["X-aws-ec2-metadata-token-ttl-seconds": "60"]
        let token = try await send(HTTPRequest("PUT", "\(base)/latest/api/token", headers: lifetime, body: ""))
        guard token.status == 200, !token.body.isEmpty else { throw failure("token", token) }
        let headers = ["X-aws-ec2-metadata-token": trimmed(token.text)]
        let response = try await send(
            HTTPRequest("GET", "\(base)/latest/meta-data/spot/instance-action", headers: headers)
        )
        if response.status == 404 { return nil }
        // Ignore the action (terminate, stop or hibernate), because the jobs must leave in every case.
        guard response.status == 200, let action = try? JSONDecoder().decode(Action.self, from: Data(response.body)),
            let time = Timestamp(text: action.time)
        else { throw failure("readable notice", response) }
        return time
    }

    private func send(_ request: HTTPRequest) async throws(ProviderError) -> HTTPResponse {
        var request = request
        // A proxy would return the metadata of its own machine.
        request.isDirect = true
        return try await http.call(request)
    }

    private func failure(_ expected: String, _ response: HTTPResponse) -> ProviderError {
        let message = "the metadata service at \(address) gave no \(expected) (status \(response.status))"
        guard response.status == 403 else { return ProviderError(.uncertain, message) }
        return ProviderError(.refused, "\(message); switch it on for this instance")
    }
}
