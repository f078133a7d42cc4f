import ClusterModel
import ControlMessages
import Joining
import SwiftProtobuf
import TLS
import Testing
import WebMessages

@testable import WebAPI

/// How people without the Linux CLI get a token.
struct JoiningTests {
    private static let cluster = ClusterID(rawValue: "home")
    private static let secret = String(repeating: "a", count: 32)

    private static func invitation(user: String = "ada", role: String = "submit") throws -> String {
        let reply = WireInviteReply.with {
            $0.cluster = cluster.rawValue
            $0.addresses = ["node1:7420"]
            $0.caFingerprint = String(repeating: "ab", count: 32)
            $0.invitation.user = user
            $0.invitation.site = "main"
            $0.invitation.role = role
        }
        return try InvitationToken.text(of: reply, key: .random())
    }

    private static func keys(_ invitation: String, _ secret: String, in cluster: ClusterID = cluster) throws -> [String]
    {
        let request = WireInvitationAcceptRequest.with {
            $0.invitation = invitation
            $0.retrySecret = secret
        }
        let acceptance = try Invitations.Acceptance(request, cluster: cluster)
        return [acceptance.certificateKey.hash, acceptance.tokenKey.hash]
    }

    @Test func `Only the same invitation and secret give the same keys`() throws {
        let invitation = try Self.invitation()
        let first = try Self.keys(invitation, Self.secret)
        #expect(try Self.keys("godwit join \(invitation)\n", Self.secret) == first)
        let others = try [
            Self.keys(invitation, Self.secret + "b"), Self.keys(Self.invitation(), Self.secret),
            Self.keys(invitation, ""), Self.keys(invitation, ""),
        ]
        #expect(Set(first + others.joined()).count == 10)
    }

    @Test func `A machine's token, another cluster and a short secret are refused`() throws {
        let machine = try Self.invitation(user: "", role: "worker")
        let person = try Self.invitation()
        #expect(throws: APIError.self) { try Self.keys(machine, Self.secret) }
        #expect(throws: APIError.self) { try Self.keys(person, Self.secret, in: ClusterID(rawValue: "other")) }
        #expect(throws: APIError.self) { try Self.keys(person, "short") }
    }

    @Test func `A confirmed login can be asked for twice`() async throws {
        let logins = DeviceLogins()
        await logins.add("a") { .with { $0.secret = "token" } }
        while try await logins.outcome(of: "a") == nil { await Task.yield() }
        #expect(try await logins.outcome(of: "a")?.secret == "token")
        await #expect(throws: APIError.self) { try await logins.outcome(of: "b") }
    }

    @Test(arguments: [false, true])
    func `A login that is abandoned or crowded out stops asking the provider`(isCrowdedOut: Bool) async throws {
        let logins = DeviceLogins(capacity: 1, timeout: isCrowdedOut ? .seconds(3600) : .zero)
        let (ended, end) = AsyncStream<Void>.makeStream()
        await logins.add("a") {
            // This returns when the task is cancelled.
            let (never, keeper) = AsyncStream<Void>.makeStream()
            for await _ in never {}
            keeper.finish()
            end.finish()
            throw CancellationError()
        }
        if isCrowdedOut { await logins.add("b") { WireTokenReply() } }
        for await _ in ended {}
        await #expect(throws: APIError.self) { try await logins.outcome(of: "a") }
    }
}
