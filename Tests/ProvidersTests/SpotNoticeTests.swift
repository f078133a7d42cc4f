import HTTPClient
import ClusterModel
import Providers
import Testing

struct SpotNoticeTests {
    /// Insists on a token, as version 2 does.
    private func service(_ status: Int, _ notice: String = "") throws -> LoopbackServer {
        try LoopbackServer { head in
            if head.hasPrefix("PUT /latest/api/token "), head.contains("X-aws-ec2-metadata-token-ttl-seconds: ") {
                return LoopbackServer.answer(200, "AQAE==")
            }
            let isRight =
                head.hasPrefix("GET /latest/meta-data/spot/instance-action ")
                && head.contains("X-aws-ec2-metadata-token: AQAE==")
            return isRight ? LoopbackServer.answer(status, notice) : LoopbackServer.answer(401)
        }
    }

    @Test func mostlyThereIsNone() async throws {
        let server = try service(404)
        #expect(try await SpotNotice(address: server.url + "/").read() == nil)
        #expect(server.heads.count == 2)
    }

    @Test func itTellsTheMoment() async throws {
        let server = try service(200, #"{"action": "terminate", "time": "2017-09-18T08:22:00Z"}"#)
        #expect(try await SpotNotice(address: server.url).read() == Timestamp(seconds: 1_505_722_920))
        #expect(server.heads.count == 2)
    }

    @Test(arguments: [(200, "<html>"), (200, #"{"time": "soon"}"#), (500, "")])
    func nonsenseIsNotTakenForNoNotice(status: Int, body: String) async throws {
        let server = try service(status, body)
        await expectFailure(.uncertain, saying: "no readable notice") {
            _ = try await SpotNotice(address: server.url).read()
        }
        #expect(server.heads.count == 2)
    }

    @Test func aServiceThatIsOffIsNamed() async throws {
        let server = try LoopbackServer { _ in LoopbackServer.answer(403) }
        await expectFailure(.refused, saying: "switch it on") { _ = try await SpotNotice(address: server.url).read() }
        #expect(server.heads.count == 1)
    }

    @Test func noProxyIsAskedAndNoAddressGuessed() async throws {
        let cloud = ScriptedCloud([ScriptedCloud.step("PUT", 200, "token"), ScriptedCloud.step("GET", 404)])
        await expectFailure(.refused, saying: "not a URL") { _ = try await SpotNotice(address: "", http: cloud).read() }
        _ = try await SpotNotice(address: "http://notices.invalid", http: cloud).read()
        #expect(cloud.requests.map(\.isDirect) == [true, true])
    }
}
