import JobModel
import ClusterState
import Foundation
import Testing

struct UserRequestTests {
    private static func act(_ user: String = "ada", signed seconds: Double) -> UserRequest {
        UserRequest(
            user: UserID(rawValue: user),
            time: Bench.at(seconds),
            origin: RequestOrigin(agent: Bench.node, address: "::1", isProved: true),
            stamp: RequestStamp(time: Bench.at(seconds), nonce: 1)
        )
    }

    @Test func aSnapshotKeepsSpentSignaturesAndOrigins() throws {
        var bench = Bench.running()
        let command = Command.attributed(
            .handedOn(act: Self.act(signed: 5), subject: AuditSubject(bench.job), what: "Asked.")
        )
        bench.apply(command)
        bench.state = try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(bench.state))
        #expect(bench.state.audit.last?.origin?.address == "::1")
        #expect(bench.refusal(command)?.message.contains("only once") == true)
    }

    @Test func aRefusedRequestChangesNothing() {
        var bench = Bench.running()
        let cancel = JobCommand.requestCancel(job: Bench.id(2), grace: .zero, by: Bench.user, time: Bench.at(5))
        #expect(bench.refusal(.attributed(.ofUser(act: Self.act(signed: 5), command: .job(cancel))))?.code == .notFound)
    }

    @Test func aSignatureThatWasPushedOutIsRefusedAndHindersNobodyElse() throws {
        var stamps = ReplayCache()
        for number in 0...ReplayCache.limit { stamps.markUsed(Self.act(signed: Double(number) / 100)) }
        #expect(!stamps.contains(Self.act(signed: 0)) && stamps.contains(Self.act(signed: 1)))
        #expect(throws: Refusal.self) { try stamps.requireRecent(Self.act(signed: 0)) }
        try stamps.requireRecent(Self.act("bo", signed: 0))
        stamps.prune(at: Bench.at(3600))
        #expect(stamps.contains(Self.act(signed: 1)))
        stamps.prune(at: Bench.at(4000))
        #expect(stamps == ReplayCache())
    }

    @Test func neitherJobsNorNodesPushOutWhatAdministratorsDid() {
        var audit = AuditLog()
        let (act, job) = (Self.act(signed: 0), AuditSubject(Bench.running().job))
        audit.add("Revoked.", of: act, on: nil)
        for _ in 0..<AuditLog.limit + 500 {
            audit.add("Forwarded.", of: act, on: .address(from: Bench.node))
            audit.add("Submitted.", of: act, on: job)
            audit.add("Moved.", by: "node:n1", at: act.time)
        }
        let kept = audit.entries(after: 0)
        #expect(kept.first?.what == "Revoked.")
        #expect((AuditLog.limit...AuditLog.limit + 100).contains(kept.count { $0.subject != nil }))
        #expect(audit.entries(after: audit.last - 2).map(\.what) == ["Submitted.", "Moved."])
    }
}
