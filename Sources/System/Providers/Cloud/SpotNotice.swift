package import HTTPClient
package import ClusterModel
internal import FoundationEssentials

/// Reads an EC2 spot instance's interruption notice from the metadata service (IMDSv2).
package struct SpotNotice: Sendable {
    private struct Action: Decodable { let time: String }

    private let address: String
    private let http: any HTTPClient

    /// `address` is the URL of the metadata service, without a path.
    package init(address: String) {
        // A separate client, so that it never queues behind provider calls: the notice gives only two minutes.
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
            throw ProviderError(.refused, "the address of spot notices is no URL; write http://HOST")
        }
        let lifetime = ["X-aws-ec2-metadata-token-ttl-seconds": "60"]
        let token = try await send(HTTPRequest("PUT", "\(base)/latest/api/token", headers: lifetime, body: ""))
        guard token.status == 200, !token.body.isEmpty else { throw failure("token", token) }
        let headers = ["X-aws-ec2-metadata-token": trimmed(token.text)]
        let answer = try await send(
            HTTPRequest("GET", "\(base)/latest/meta-data/spot/instance-action", headers: headers)
        )
        if answer.status == 404 { return nil }
        // Ignore the action (terminate, stop or hibernate), because the jobs must leave in every case.
        guard answer.status == 200, let action = try? JSONDecoder().decode(Action.self, from: Data(answer.body)),
            let moment = Timestamp(text: action.time)
        else { throw failure("readable notice", answer) }
        return moment
    }

    private func send(_ request: HTTPRequest) async throws(ProviderError) -> HTTPResponse {
        var request = request
        // A proxy would return the metadata of its own machine.
        request.isDirect = true
        return try await http.call(request)
    }

    private func failure(_ wanted: String, _ answer: HTTPResponse) -> ProviderError {
        let words = "the metadata service at \(address) gave no \(wanted) (status \(answer.status))"
        guard answer.status == 403 else { return ProviderError(.uncertain, words) }
        return ProviderError(.refused, "\(words); switch it on for this instance")
    }
}
