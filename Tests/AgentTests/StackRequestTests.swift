import ClusterState
import ControlMessages
import Foundation
import JobModel
import Methods
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Control

/// Which services a stack file updates, and what users are told.
@Suite(.timeLimit(.minutes(5)))
struct StackRequestTests {
    private static let project = "labels: {godwit.project: compose/shop}"

    private static func keys(_ image: String, _ more: String) -> String {
        "image: 'docker://\(image)', resources: {cpus: 0.1, memory: 64MiB}" + (more.isEmpty ? "" : ", \(more)")
    }

    private static func service(_ name: String, image: String? = nil, _ more: String = "") -> String {
        "{service: \(name), \(keys(image ?? "\(name):1", more))}"
    }

    private static func file(
        _ text: String,
        named name: String = "",
        in folder: String = "/a"
    ) -> WireServiceApplyRequest {
        .with {
            $0.document.name = "shop.yaml"
            $0.document.content = Data(text.utf8)
            $0.document.workingDirectory = folder
            $0.stack = name
        }
    }

    private static func stack(_ services: String..., step: String? = nil) -> String {
        let steps = step.map { "steps: [{name: migrate, after: db, \(keys("web:1", $0))}]" } ?? ""
        return "stack: shop\nservices: [\(services.joined(separator: ", "))]\n\(steps)"
    }

    private static func with(_ body: (ClusterAgent) async throws -> Void) async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            _ = try await agents[0].ask(.networkSet, .with { $0.enabled = true })
            _ = try await ClusterBench.oncePossible { try await agents[0].ask(.serviceApply, file(service("first"))) }
            try await body(agents[0])
        }
    }

    private static func names(at agent: ClusterAgent) async throws -> [String] {
        try await agent.ask(.serviceList, .init()).services.map(\.name).filter { $0 != "first" }
    }

    @Test func `Only a change of a service or step makes a version`() async throws {
        try await Self.with { agent in
            // The service `first` never ends, so the step keeps waiting.
            let db = Self.service("db", "after: [{job: first, on: end}]")
            let one = Self.file(Self.stack(db, Self.service("web", "after: migrate"), step: "env: {KEY: one}"))
            let two = Self.file(Self.stack(db, Self.service("web", "after: migrate"), step: "env: {KEY: two}"))
            #expect(try await agent.ask(.serviceApply, one).parts.map(\.service.name) == ["shop-db", "shop-web"])
            #expect(try await agent.ask(.serviceApply, one).change == "unchanged")
            let plan = try await agent.ask(.servicePlan, two)
            #expect(plan.changedKeys == ["migrate"])
            #expect(plan.parts.map(\.change) == ["unchanged", "unchanged"])
            #expect(try await agent.ask(.serviceShow, .with { $0.service = "shop" }).service.targetVersion == 1)
            #expect(try await agent.ask(.serviceApply, two).version == 2)
        }
    }

    @Test func `One file runs twice under different names`() async throws {
        try await Self.with { agent in
            let text = Self.stack(Self.service("db"))
            for name in ["", "blue"] { _ = try await agent.ask(.serviceApply, Self.file(text, named: name)) }
            #expect(try await Self.names(at: agent) == ["blue-db", "shop-db"])
            #expect(try await agent.ask(.serviceList, .init()).stacks.map(\.name) == ["blue", "shop"])
        }
    }

    @Test(arguments: ["", project])
    func `Services from before stacks keep their names`(label: String) async throws {
        try await Self.with { agent in
            for name in ["db", "web"] { _ = try await agent.ask(.serviceApply, Self.file(Self.service(name, label))) }
            let text = Self.stack(Self.service("db", Self.project), Self.service("web", image: "web:2", Self.project))
            _ = try await agent.ask(.serviceApply, Self.file(text, named: "blue"))
            let reply = try await agent.ask(.serviceApply, Self.file(text))
            #expect(reply.parts.map(\.service.name) == ["db", "web"])
            #expect(reply.warnings.contains { $0.contains("keep their names") })
            #expect(try await Self.names(at: agent) == ["blue-db", "blue-web", "db", "web"])
        }
    }

    @Test func `A stack replaces no service that may be another project's`() async throws {
        try await Self.with { agent in
            for name in ["db", "shop-cache"] { _ = try await agent.ask(.serviceApply, Self.file(Self.service(name))) }
            let partly = Self.stack(Self.service("db", Self.project), Self.service("web", Self.project))
            for text in [partly, Self.stack(Self.service("cache"))] {
                let refusal = await failure { _ = try await agent.ask(.serviceApply, Self.file(text)) }
                #expect(refusal?.reason.code == .nameTaken)
            }
            _ = try await agent.ask(.serviceApply, Self.file(partly, named: "shop"))
            #expect(try await Self.names(at: agent) == ["db", "shop-cache", "shop-db", "shop-web"])

            let other = Self.stack(Self.service("web", image: "blog:1", Self.project))
            let refusal = await failure { _ = try await agent.ask(.serviceApply, Self.file(other, in: "/b")) }
            #expect(refusal?.message.contains("--stack shop") == true)
            #expect(try await agent.ask(.serviceApply, Self.file(other, named: "shop", in: "/b")).change == "updated")
        }
    }

    @Test func `A converted file puts no volume over the folder that holds a service's data`() async throws {
        func specification(_ keys: String) async throws -> JobSpecification {
            try await DocumentReader().service(Self.file(Self.service("db", keys)).document)
        }
        let folder = "mounts: [{source: /srv/db, target: /data/}]"
        let volume = "volumes: [{name: db, to: /data}]"
        let running = try await specification(folder)
        let converted = try await specification("\(volume), \(Self.project)")
        let refusal = #expect(throws: RPCFailure.self) {
            try ServiceAdmission.requireSameStorage(in: converted, as: running)
        }
        #expect(refusal?.message.contains("/srv/db") == true)
        // The author of a hand-written file has asked for the volume.
        for keys in [volume, "\(folder), volumes: [{name: logs, to: /logs}], \(Self.project)"] {
            try await ServiceAdmission.requireSameStorage(in: specification(keys), as: running)
        }
    }

    @Test func `A name of both a service and a stack removes neither`() async throws {
        try await Self.with { agent in
            for text in [Self.service("shop"), Self.stack(Self.service("db"))] {
                _ = try await agent.ask(.serviceApply, Self.file(text))
            }
            var removal = WireServiceChangeRequest.with { $0.service = "shop" }
            removal.remove = true
            #expect(await failure { _ = try await agent.ask(.serviceChange, removal) }?.reason.code == .ambiguousName)
            removal.service = "shop@stack"
            let eve = PeerIdentity.user(
                cluster: ClusterID(rawValue: "flock"),
                user: UserID(rawValue: "eve"),
                right: .submit
            )
            #expect(await failure { _ = try await agent.ask(.serviceChange, removal, as: eve) }?.code == .notFound)
            #expect(try await agent.ask(.serviceChange, removal).service.isStack)
        }
    }
}
