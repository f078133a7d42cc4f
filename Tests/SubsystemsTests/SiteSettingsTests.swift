import JobModel
import ClusterState
import ControlMessages
import LinuxSystem
import Methods
import SwiftProtobuf
import Testing
import Transport

@testable import AgentTestSupport
@testable import Cluster
@testable import Jobs
@testable import Replication

@Suite(.timeLimit(.minutes(5)))
struct SiteSettingsTests {
    private static let west = SiteID(rawValue: "west")

    private func set(
        _ seconds: UInt32,
        of site: String = "west",
        at agent: ClusterAgent
    ) async throws -> WireSiteSetReply {
        let request = WireSiteSetRequest.with { ($0.site, $0.partitionTimeoutSeconds) = (site, seconds) }
        return try await ClusterBench.oncePossible { try await agent.ask(.siteSet, request) }
    }

    private func explain(at agent: ClusterAgent) async throws -> WireJobExplainReply {
        try await agent.ask(.jobExplain, .with { $0.job.nameOrID = "far" })
    }

    @Test func `A site that is cut off goes on for its time, which is lowered only with its knowledge`() async throws {
        try await ClusterBench.with(["a", "b", "c-at-west"], fencing: ClusterBench.shortFencing) { bench, agents in
            let (near, far) = (agents[0], agents[2])
            func cut(_ isCut: Bool) {
                for other in agents.prefix(2) {
                    bench.network.cut(from: far.node, to: other.node, isCut)
                    bench.network.cut(from: other.node, to: far.node, isCut)
                }
            }
            #expect(await failure { _ = try await set(2, at: near) }?.message.contains("cannot be less") == true)
            #expect(await failure { _ = try await set(.max, at: near) }?.code == .invalid)
            #expect(await failure { _ = try await set(9, of: "wast", at: near) }?.message.contains("'west'?") == true)
            let job = try await near.submit("far", on: far.node)
            #expect(try await (3600...3610).contains(set(3600, at: far).lossDelaySeconds))
            try await ClusterBench.until {
                guard case .until(let end) = try far.lease.read(), end - BootClock.nanoseconds() > 1_000_000_000_000
                else { return false }
                return await far.replica.state.job(job)?.state == .running
            }

            cut(true)
            // This waits for longer than the cluster's own time.
            let lowered = try await set(0, at: near)
            #expect(!lowered.inForce && lowered.waitsFor == ["c-at-west"])
            for agent in [near, far] {
                try await ClusterBench.until {
                    try await explain(at: agent).cutOff.hasPrefix("Site west is cut off since")
                }
                #expect(try await explain(at: agent).job.state == "running")
            }
            #expect(far.host.running.count == 1)
            #expect(await near.replica.state.node(far.node)?.state == .active)

            cut(false)
            try await ClusterBench.until {
                let record = await near.replica.state.sites[Self.west]
                return record.partitionTimeout.isSettled && record.cutOffSince == nil
            }
            cut(true)
            try await ClusterBench.until { await near.replica.state.node(far.node)?.state == .lost }
            #expect(far.host.running.isEmpty)
            cut(false)
            try await ClusterBench.until { far.host.running.count == 1 }
            let story = try await explain(at: near).decisions.map(\.sentence).joined(separator: "\n")
            for words in ["keeps running there for 1 h", "Site west is back", "its site west is cut off"] {
                #expect(story.contains(words))
            }
        }
    }
}
