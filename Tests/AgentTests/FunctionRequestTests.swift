import ClusterState
import ControlMessages
import Foundation
import FunctionMessages
import JobModel
import Methods
import Replication
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport

/// What owners, callers and strangers may ask about functions.
@Suite(.timeLimit(.minutes(5)))
struct FunctionRequestTests {
    private let ada = PlantedWork.user("ada")
    private let bo = PlantedWork.user("bo")
    private let cy = PlantedWork.user("cy")
    private let eve = PlantedWork.user("eve")

    private func file(_ more: String = "") -> WireFunctionApplyRequest {
        let text = """
            function: report
            image: docker://report:1
            input: none
            callers: [lab]
            env: {TOKEN: hunter2}
            constraints: {node: nowhere}
            parameters: [{name: YEAR, type: integer, min: 2000}]
            \(more)
            """
        return .with { ($0.document.content, $0.allowInfeasible) = (Data(text.utf8), true) }
    }

    private func call(_ parameters: [String: String], key: String = "") -> WireFunctionCallRequest {
        .with { ($0.function, $0.parameters, $0.idempotencyKey) = ("report", parameters, key) }
    }

    private func with(_ body: (ClusterAgent) async throws -> Void) async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            let account = WireAccountSetRequest.with { ($0.account.name, $0.account.members) = ("lab", ["bo", "cy"]) }
            _ = try await ClusterBench.oncePossible { try await agents[0].ask(.accountSet, account) }
            let reply = try await ClusterBench.oncePossible { try await agents[0].ask(.functionApply, file(), as: ada) }
            #expect(reply.change == "created")
            try await body(agents[0])
        }
    }

    @Test func `Only a change makes a version, and a function is not a queued job`() async throws {
        try await with { agent in
            let again = try await agent.ask(.functionApply, file(), as: ada)
            #expect(again.change == "unchanged")
            // Twice at once, as after a change of leader.
            async let first = agent.ask(.functionApply, file("atOnce: 3"), as: ada)
            async let second = agent.ask(.functionApply, file("atOnce: 3"), as: ada)
            let versions = try await [first, second].map(\.function.version)
            #expect(versions == [2, 2])
            #expect(try await agent.ask(.status, .init()).jobsQueued == 0)
            let submitted = await failure {
                _ = try await agent.ask(.jobSubmit, .with { $0.document = file().document })
            }
            #expect(submitted?.message.contains("godwit function apply") == true)
        }
    }

    @Test func `A plan says what would change, and changes nothing`() async throws {
        try await with { agent in
            let plan = try await agent.ask(.functionPlan, file("atOnce: 3"), as: ada)
            #expect(plan.change == "updated")
            #expect(try await agent.ask(.functionApply, file(), as: ada).change == "unchanged")
        }
    }

    @Test func `A caller sees the catalogue and their own calls, and a stranger nothing`() async throws {
        try await with { agent in
            let id = try await agent.ask(.functionCall, call(["YEAR": "2026"]), as: bo).call.id
            let (show, list) = (
                WireFunctionCallShowRequest.with { $0.call = id },
                WireFunctionCallListRequest.with { $0.function = "report" }
            )
            for user in [ada, bo] {
                #expect(try await agent.ask(.functionCallList, list, as: user).calls.map(\.id) == [id])
            }
            #expect(try await agent.ask(.functionCallList, list, as: cy).calls.isEmpty)
            let namesake = PeersInMemoryNetwork.identity(NodeID(rawValue: "bo"))
            #expect(await failure { _ = try await agent.ask(.functionCallShow, show, as: namesake) } != nil)
            for user in [cy, eve] {
                #expect(await failure { _ = try await agent.ask(.functionCallShow, show, as: user) }?.code == .notFound)
            }
            #expect(await failure { _ = try await agent.ask(.jobShow, .with { $0.job = .named(id) }, as: bo) } != nil)
            let entry = try #require(try await agent.ask(.functionList, .init(), as: bo).functions.first)
            #expect(entry.mayCall && !entry.mayManage && !entry.hasCounts && entry.parameters.map(\.name) == ["YEAR"])
            #expect(try await agent.ask(.functionList, .init(), as: eve).functions.isEmpty)
            let auditor = PlantedWork.user("eve", .read)
            #expect(try await agent.ask(.functionList, .init(), as: auditor).functions.map(\.mayCall) == [false])
            #expect(try await agent.ask(.functionCallList, list, as: auditor).calls.map(\.id) == [id])
            // To see a function is no right to call it.
            _ = try await agent.ask(.accessGates, .with { ($0.gates, $0.open) = (["privacy"], true) })
            let refusal = await failure { _ = try await agent.ask(.functionCall, call(["YEAR": "2020"]), as: eve) }
            #expect(refusal?.code == .forbidden)
            _ = try await agent.ask(.accessGates, .with { $0.gates = ["privacy"] })
            #expect(await failure { _ = try await agent.ask(.functionCall, call([:]), as: eve) }?.code == .notFound)
            let removal = WireFunctionChangeRequest.with { ($0.function, $0.action) = ("report", "remove") }
            #expect(await failure { _ = try await agent.ask(.functionChange, removal, as: bo) }?.code == .forbidden)
            #expect(try await agent.ask(.functionChange, removal, as: ada).function.state == "removing")
            #expect(try await agent.ask(.functionCallShow, show, as: bo).call.state == "cancelled")
        }
    }

    @Test func `The role call sees only what it may call and its own calls, also without privacy`() async throws {
        try await with { agent in
            _ = try await agent.ask(.accessGates, .with { ($0.gates, $0.open) = (["privacy"], true) })
            let caller = PlantedWork.user("bo", .call)
            let own = try await agent.ask(.functionCall, call(["YEAR": "2026"]), as: caller).call
            #expect(own.message.hasPrefix("It waits"))
            let other = try await agent.ask(.functionCall, call(["YEAR": "2026"]), as: cy).call.id
            let list = WireFunctionCallListRequest.with { $0.function = "report" }
            #expect(try await agent.ask(.functionCallList, list, as: caller).calls.map(\.id) == [own.id])
            #expect(try await agent.ask(.functionList, .init(), as: PlantedWork.user("eve", .call)).functions.isEmpty)
            // With this role, even the owner is only a caller.
            for user in [caller, PlantedWork.user("ada", .call)] {
                let functions = try await agent.ask(.functionList, .init(), as: user).functions
                #expect(functions.map(\.mayCall) == [true])
                #expect(functions.map(\.mayManage) == [false])
                let shown = await failure {
                    _ = try await agent.ask(.functionCallShow, .with { $0.call = other }, as: user)
                }
                #expect(shown?.code == .notFound)
                let result = await failure {
                    _ = try await agent.ask(.functionResultList, .with { $0.call = other }, as: user)
                }
                #expect(result?.code == .notFound)
                #expect(await failure { _ = try await agent.ask(.status, .init(), as: user) }?.code == .forbidden)
                #expect(await failure { _ = try await agent.ask(.jobList, .init(), as: user) }?.code == .forbidden)
            }
        }
    }

    @Test func `Parameters are checked, and a repeated request makes one call`() async throws {
        try await with { agent in
            for wrong in [[:], ["YEAR": "1999"], ["YEAR": "2026", "TOKEN": "mine"]] {
                #expect(await failure { _ = try await agent.ask(.functionCall, call(wrong), as: bo) }?.code == .invalid)
            }
            let request = call(["YEAR": "2026"], key: "once")
            let first = try await agent.ask(.functionCall, request, as: bo).call.id
            #expect(try await agent.ask(.functionCall, request, as: bo).call.id == first)
            #expect(try await agent.ask(.functionCall, request, as: cy).call.id != first)
            let other = call(["YEAR": "2027"], key: "once")
            #expect(await failure { _ = try await agent.ask(.functionCall, other, as: bo) }?.code == .conflict)
        }
    }

    @Test func `The leader runs a failed call again with its caller and parameters`() async throws {
        try await with { agent in
            let first = try await agent.ask(.functionCall, call(["YEAR": "2026"]), as: bo).call
            _ = try await agent.ask(.jobCancel, .with { $0.job = .named("report[1]") }, as: ada)
            let retry = WireFunctionChangeRequest.with { ($0.function, $0.action) = ("report", "retry") }
            #expect(try await agent.ask(.functionChange, retry, as: ada).callCount == 1)
            let second = JobID(rawValue: first.function).child(2)
            try await ClusterBench.until { await agent.replica.state.job(second)?.caller?.rawValue == "bo" }
            let shown = try await agent.ask(.jobShow, .with { $0.job = .named("report[2]") }, as: ada)
            #expect(shown.textFormatString().contains("2026"))
        }
    }
}
