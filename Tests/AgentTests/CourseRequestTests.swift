import ClusterState
import ControlMessages
import CourseMessages
import JobModel
import Methods
import Replication
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import AgentTestSupport

/// Tina teaches Amy and Bo in the course `cloud`; Amy also has the account `thesis`.
@Suite(.timeLimit(.minutes(5)))
struct CourseRequestTests {
    private let tina = PlantedWork.user("tina")
    private let amy = PlantedWork.user("amy")
    private let bo = PlantedWork.user("bo")

    private static let file = WireCourseSetRequest.with {
        $0.text =
            "{course: cloud, exercises: [{name: a, steps: [{action: job.submit, name: hello}, {action: cleanup}]}]}"
    }

    private func withCourse(_ body: (ClusterAgent) async throws -> Void) async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            let agent = agents[0]
            for account in ["name: 'cloud' members: ['amy', 'bo'] teachers: 'tina'", "name: 'thesis' members: 'amy'"] {
                let request = try WireAccountSetRequest(textFormatString: "account {\(account)}")
                _ = try await ClusterBench.oncePossible { try await agent.ask(.accountSet, request) }
            }
            _ = try await agent.ask(.courseSet, Self.file, as: tina)
            for (name, account) in [("hello", "cloud"), ("private", "thesis")] {
                let document = PlantedWork.document("name: \(name), account: \(account), constraints: {node: nowhere}")
                _ = try await agent.ask(.jobSubmit, .with { $0.document = document }, as: amy)
            }
            try await body(agent)
        }
    }

    private func progress(
        _ agent: ClusterAgent,
        of student: String = "",
        as peer: PeerIdentity
    ) async throws -> [String] {
        let reply = try await agent.ask(
            .courseProgress,
            .with { ($0.course, $0.student) = ("cloud", student) },
            as: peer
        )
        return reply.students.map { "\($0.name) \($0.percent)" } + reply.work.map { "\($0.student)/\($0.name)" }
    }

    @Test func `Teachers and auditors see all students, students themselves, and strangers nothing`() async throws {
        try await withCourse { agent in
            for peer in [tina, PlantedWork.user("eve", .read)] {
                let shown = try await progress(agent, as: peer)
                #expect(shown == ["amy 50", "bo 0", "amy/hello"])
            }
            for peer in [bo, PlantedWork.user("bo", .readOwn)] {
                let shown = try await progress(agent, as: peer)
                #expect(shown == ["bo 0"])
            }
            #expect(await failure { _ = try await progress(agent, of: "amy", as: bo) }?.code == .forbidden)
            let stranger = PlantedWork.user("eve")
            #expect(await failure { _ = try await progress(agent, as: stranger) }?.code == .notFound)
            let list = try await agent.ask(.courseList, .init(), as: stranger)
            #expect(list.courses.isEmpty)
        }
    }

    @Test func `A student whose work goes to another account by default is told so`() async throws {
        try await withCourse { agent in
            let account = try WireAccountSetRequest(textFormatString: "account {name: 'biology' members: 'bo'}")
            _ = try await agent.ask(.accountSet, account)
            let request = WireCourseProgressRequest.with { $0.course = "cloud" }
            let ofBo = try await agent.ask(.courseProgress, request, as: bo).warnings.joined()
            let ofAmy = try await agent.ask(.courseProgress, request, as: amy).warnings.joined()
            #expect(ofBo.contains("goes to 'biology' by default"))
            #expect(!ofAmy.contains("by default"))
        }
    }

    @Test func `Only a teacher changes the course and stops work, and only that of the course`() async throws {
        try await withCourse { agent in
            let all = WireCourseStopRequest.with { ($0.course, $0.all) = ("cloud", true) }
            #expect(await failure { _ = try await agent.ask(.courseSet, Self.file, as: bo) }?.code == .forbidden)
            #expect(await failure { _ = try await agent.ask(.courseStop, all, as: bo) }?.code == .forbidden)
            let unspecific = WireCourseStopRequest.with { $0.course = "cloud" }
            #expect(await failure { _ = try await agent.ask(.courseStop, unspecific, as: tina) }?.code == .invalid)
            let other = WireCourseStopRequest.with { ($0.course, $0.work) = ("cloud", "private") }
            #expect(await failure { _ = try await agent.ask(.courseStop, other, as: tina) }?.code == .notFound)

            let reply = try await agent.ask(.courseStop, all, as: tina)
            #expect(reply.stoppedCount == 1)
            #expect(await agent.replica.state.liveJobs.map(\.specification.name) == ["private"])
            let shown = try await progress(agent, as: tina)
            #expect(shown == ["amy 100", "bo 0"])
        }
    }
}
