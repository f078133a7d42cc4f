import Containers
import HTTPClient
import Synchronization
import Testing

@testable import Files

/// What the scenario RegistryRequests cannot show with a registry of its own; nothing is sent.
struct RegistryProbeTests {
    private final class Recorder: HTTPClient {
        let requests = Mutex<[HTTPRequest]>([])
        let challenge: String

        init(challenge: String = "") { self.challenge = challenge }

        func send(_ request: HTTPRequest) -> HTTPResponse {
            requests.withLock { $0.append(request) }
            return HTTPResponse(status: 401, headers: ["www-authenticate": challenge])
        }
    }

    @Test(
        arguments: [
            ("python", "registry-1.docker.io/v2/library/python/manifests/latest"),
            ("docker.io/ada/tool:1", "registry-1.docker.io/v2/ada/tool/manifests/1"),
            ("example.invalid:5000/a/b:1@sha256:12", "example.invalid:5000/v2/a/b/manifests/sha256:12"),
            ("example.invalid/a?b", nil), ("example.invalid/../a", nil), ("", nil),
        ] as [(String, String?)]
    )
    func `A reference is read with Docker's defaults`(reference: String, url: String?) async {
        let http = Recorder()
        #expect(
            await RegistryProbe(http: http, folders: []).digest(of: "docker://" + reference, logins: nil) == .unknown
        )
        #expect(http.requests.withLock { $0.map(\.url) } == (url.map { ["https://" + $0] } ?? []))
    }

    @Test(
        arguments: [
            (#"Basic realm="r""#, "example.invalid", [nil, "Basic YTpi"]),
            (#"Basic realm="r""#, "other.invalid", [nil]),
            (#"Bearer realm="http://example.invalid/token""#, "example.invalid", [nil]),
        ] as [(String, String, [String?])]
    )
    func `A login is sent only for its registry, and only with TLS`(
        challenge: String,
        host: String,
        sent: [String?]
    ) async {
        let (http, logins) = (Recorder(challenge: challenge), #"{"auths":{"example.invalid":{"auth":"YTpi"}}}"#)
        _ = await RegistryProbe(http: http, folders: []).digest(of: "docker://\(host)/a", logins: Array(logins.utf8))
        #expect(http.requests.withLock { $0.map { $0.headers["Authorization"] } } == sent)
    }
}
