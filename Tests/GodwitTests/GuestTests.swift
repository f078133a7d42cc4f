import ControlMessages
import Foundation
import SwiftProtobuf
import Testing

@testable import godwit

struct GuestTests {
    @Test func `The private key is printed and not sent`() async throws {
        let reply = WireGuestAddReply.with {
            ($0.endpoint, $0.networks) = ("10.1.0.1:7421", ["10.208.0.0/12", "10.1.0.0/24"])
        }
        let agent = ScriptedAgent().answer(reply)
        for wrong in ["--until=soon", "--endpoint=gw:7421", "--out=\(NSTemporaryDirectory())"] {
            _ = await execute("site", "vpn", "add", "ada", wrong, agent: agent)
        }
        let lines = await execute("site", "vpn", "add", "ada", agent: agent).output.split(separator: "\n")
        let key = try #require(
            lines.compactMap { Data(base64Encoded: String($0.dropFirst("PrivateKey = ".count))) }.first {
                $0.count == 32
            }
        )
        let sent = try agent.requests(WireGuest.self).map { try $0.serializedBytes() as [UInt8] }
        #expect(sent.map { $0.firstRange(of: key) } == [nil])
        #expect(lines.contains("AllowedIPs = 10.208.0.0/12"))
    }

    @Test func `An agent cannot add lines to the configuration`() async {
        let agent = ScriptedAgent().answer(WireGuestAddReply.with { $0.networks = ["10.0.0.0/8\nPostUp = true"] })
        let result = await execute("site", "vpn", "add", "ada", agent: agent)
        #expect(result.output.isEmpty && result.diagnostics.contains("invalid addresses"))
    }

    @Test func `The network of an IPv6 endpoint stays outside the tunnel`() async {
        let reply = WireGuestAddReply.with {
            ($0.endpoint, $0.networks) = ("[fd01::1]:7421", ["10.208.0.0/12", "fd01::/64"])
        }
        let output = await execute("site", "vpn", "add", "ada", agent: ScriptedAgent().answer(reply)).output
        #expect(output.split(separator: "\n").contains("AllowedIPs = 10.208.0.0/12"))
    }
}
