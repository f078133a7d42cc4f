import ClusterState
import ControlMessages
import Foundation
import FunctionMessages
import JobModel
import Methods
import Replication
import SwiftProtobuf
import TLS
import Transport

/// One user's work of every kind, with a marker in each text, for tests that look for leaks.
struct PlantedWork {
    static let marker = "zq7"
    static let owner = user("zq7owner")
    /// A member of another account.
    static let stranger = user("bo")

    let agent: ClusterAgent
    /// Of the job `zq7job`, which runs and has a checkpoint.
    let id: String
    private let ids: [String]

    /// What a stranger might know or guess, in the order in which tests try it.
    var references: [String] {
        [
            "zq7owner", "zq7lab", "zq7job", "zq7ended", "zq7array[1]", "zq7service", "zq7function", "zq7function[1]",
            "zq7owner/zq7job", id,
        ]
    }

    static func user(_ name: String, _ right: AccessRole = .submit) -> PeerIdentity {
        .user(cluster: ClusterID(rawValue: "flock"), user: UserID(rawValue: name), right: right)
    }

    static func document(_ keys: String) -> WireDocument {
        let common = "image: docker://zq7image:1, command: [zq7command], env: {ZQ: zq7value}, resources: {cpus: 0.1}"
        return .with { ($0.name, $0.content) = ("job.yaml", Data("{\(keys), \(common)}".utf8)) }
    }

    /// A node that joins later may be chosen for a copy of the checkpoint, and then gets the job's record.
    init(on agent: ClusterAgent, checkpointCopies: Int = 0) async throws {
        self.agent = agent
        func ask<Request, Reply>(
            _ method: Method<Request, Reply>,
            _ text: String,
            as peer: PeerIdentity = ClusterAgent.user
        ) async throws {
            let request = try Request(textFormatString: text)
            _ = try await ClusterBench.oncePossible { try await agent.ask(method, request, as: peer) }
        }
        func submit(_ keys: String) async throws -> String {
            try await agent.ask(.jobSubmit, .with { $0.document = Self.document(keys) }, as: Self.owner).id
        }
        try await ask(.accessRate, "requests_per_second: 1000000")
        try await ask(.accountSet, "account {name: 'zq7lab' members: 'zq7owner' shares_work: true}")
        try await ask(.accountSet, "account {name: 'other' members: 'bo' shares_work: true}")
        try await ask(.accessAccount, "account {user: 'zq7owner' uid: 1000 gid: 1000}")
        try await ask(.accessPath, "path {path: '/zq7data' user: 'zq7owner'}")
        try await ask(.accessClaim, "claim {hosts: 'zq7.example.org' user: 'zq7owner'}")
        try await ask(.secretSet, "name: 'zq7secret' value: 'zq7value'", as: Self.owner)
        try await agent.replica.propose(.job(.configure(Self.limits)))
        for name in ["zq7ended", "zq7recent"] {
            _ = try await submit("name: \(name), constraints: {node: nowhere}")
            try await ask(.jobCancel, "job {name_or_id: '\(name)'}", as: Self.owner)
        }
        let id = try await submit("name: zq7job, labels: {zq7: zq7}, checkpoint: {replicas: \(checkpointCopies)}")
        self.id = id
        _ = try await submit("name: zq7array, array: 3, after: [zq7job]")
        // Only once it runs: an unplaced job would then wait for an address, which this bench never gives.
        try await ClusterBench.until { await agent.replica.state.job(JobID(rawValue: id))?.state == .running }
        try await ask(.networkSet, "enabled: true")
        try await ask(.siteRuleAdd, "from: 'containers' to: 'job:zq7owner/zq7job'")
        let service = Self.document("service: zq7service, port: 80, route: {host: zq7.example.org}")
        _ = try await agent.ask(
            .serviceApply,
            .with { ($0.document, $0.allowInfeasible) = (service, true) },
            as: Self.owner
        )
        let function = Self.document(
            "function: zq7function, input: none, title: zq7title, constraints: {node: nowhere}"
        )
        _ = try await agent.ask(
            .functionApply,
            .with { ($0.document, $0.allowInfeasible) = (function, true) },
            as: Self.owner
        )
        try await ask(.functionCall, "function: 'zq7function'", as: Self.owner)
        try await ClusterBench.until { await agent.replica.state.lastArchived > 0 }
        try await ask(.jobCheckpoint, "job {name_or_id: 'zq7job'}", as: Self.owner)
        agent.output.write("zq7output")
        ids = try await agent.ask(.jobList, .with { ($0.includeEnded, $0.pageSize) = (true, 100) }).jobs.map(\.id)
    }

    /// So that one of the two ended jobs is archived.
    private static var limits: StateLimits {
        var limits = StateLimits()
        limits.endedJobs = 1
        return limits
    }

    /// Whether an answer has the marker or the ID of a job, apart from what the caller has sent and may get back.
    func isLeaked(by answer: String, afterSending sent: [String]) -> Bool {
        let rest = sent.sorted { $0.count > $1.count }.reduce(answer) { $0.replacingOccurrences(of: $1, with: "") }
        return ([Self.marker] + ids).contains { rest.contains($0) }
    }
}
