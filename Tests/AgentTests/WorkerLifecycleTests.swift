import AgentConfiguration
import ClusterState
import Foundation
import JobModel
import LinuxSystem
import Placement
import Raft
import Secrets
import Storage
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Cluster
@testable import Replication

/// A node with a view joins, restarts, gets the log, loses it and leaves.
@Suite(.timeLimit(.minutes(5)))
struct WorkerLifecycleTests {
    private static let eagerPlan = VoterPlan(stabilizationTime: .zero)

    /// Submits a job, and waits until its node knows that it runs.
    @discardableResult
    private func run(_ name: String, on agent: ClusterAgent, through other: ClusterAgent) async throws -> JobID {
        let job = try await other.submit(name, on: agent.node)
        try await ClusterBench.until { await agent.replica.state.job(job)?.state == .running }
        return job
    }

    private func store(_ name: String, _ bench: ClusterBench) async throws -> StateStore {
        try FileSystem.createFolder(bench.folder, mode: 0o700)
        return try await StateStore.open(folder: "\(bench.folder)/\(name).state").store
    }

    private func filesContain(_ text: String, of name: String, _ bench: ClusterBench) throws -> Bool {
        let folder = "\(bench.folder)/\(name).state"
        return try FileSystem.list(folder).contains { file in
            try Data(contentsOf: URL(filePath: "\(folder)/\(file)")).range(of: Data(text.utf8)) != nil
        }
    }

    @Test func aWorkerJoinsWithoutALogAndWritesNothingForForeignJobs() async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let leader = agents[0]
            let worker = try await bench.worker("w", seeds: ["a"])
            #expect(await leader.replica.status.membership.members == [leader.replica.member])
            #expect(await !leader.replica.isOnlyMember)
            var round = 0
            // The first rounds may overlap with the keys that a new cluster hands out.
            try await ClusterBench.until {
                round += 1
                let before = try await worker.store.statistics().batchCount
                let job = try await run("foreign-\(round)", on: leader, through: worker)
                await worker.replica.catchUpView(through: leader.replica.status.applied)
                #expect(await worker.replica.state.job(job) == nil)
                try #require(round < 10)
                return try await worker.store.statistics().batchCount == before
            }
            #expect(try await worker.store.load().nextIndex == 1)
        }
    }

    @Test func aWorkerThatRestartsWhileCutOffKeepsItsJobAndFoundsNoCluster() async throws {
        try await ClusterBench.with(["a"], fencing: FencingConfiguration(partitionTimeout: .seconds(600))) {
            bench,
            agents in
            let first = try await bench.worker("w", seeds: ["a"])
            let job = try await run("own", on: first, through: agents[0])
            let containers = first.host.running
            await first.kill()
            bench.network.cut(from: first.node, to: agents[0].node)
            let second = try await bench.worker("w", seeds: [], store: first.store, host: first.host)
            #expect(await second.replica.state.job(job)?.state == .running)
            #expect(await second.replica.leader == nil)
            #expect(!second.fence.mayRun)
            bench.network.cut(from: first.node, to: agents[0].node, false)
            try await run("later", on: second, through: second)
            #expect(Set(second.host.running).isSuperset(of: containers))
            #expect(second.host.running.count == 2)
        }
    }

    @Test func aWorkerFollowsTheNextLeader() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { bench, agents in
            let worker = try await bench.worker("w", seeds: ["a"])
            let leader = try await bench.leader(among: agents)
            await leader.kill()
            let next = try await bench.leader(among: agents.filter { $0 !== leader })
            try await run("later", on: worker, through: next)
        }
    }

    @Test func workersOfALargeClusterSearchMoreSlowlyButWithinTheirLease() {
        #expect(SearchPace(nodeCount: 10, partitionTimeout: .seconds(30)).longestRetryDelay == .milliseconds(500))
        #expect(SearchPace(nodeCount: 10_000, partitionTimeout: .seconds(30)).spread == .seconds(5))
        #expect(SearchPace(nodeCount: 10, partitionTimeout: .seconds(30)).wideSearchDelay == .zero)
        #expect(SearchPace(nodeCount: 10_000, partitionTimeout: .seconds(30)).wideSearchDelay == .seconds(9))
        #expect(SearchPace(nodeCount: 10_000, partitionTimeout: .seconds(6)).longestRetryDelay == .seconds(1))
    }

    @Test func aViewThatCouldNotBeWrittenIsWrittenLater() async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let disk = InMemoryStateStore()
            let worker = try await bench.worker("w", seeds: ["a"], store: disk)
            disk.fail(with: Array(repeating: StorageError(.full, "The disk is full."), count: 4))
            let job = try await run("own", on: worker, through: agents[0])
            try await ClusterBench.until {
                try await ViewDisk.load(disk.load().view).state?.job(job)?.state == .running
            }
        }
    }

    @Test func aDemotedNodeErasesForeignJobsAndCanBePromotedAgain() async throws {
        try await ClusterBench.with(["a"], voterPlan: Self.eagerPlan) { bench, agents in
            let leader = agents[0]
            let standby = try await bench.agent("s", seeds: ["a"], store: store("s", bench))
            let foreign = try await run("not-for-workers", on: leader, through: leader)
            let own = try await run("own", on: standby, through: leader)
            _ = await standby.replica.recordStore()
            await standby.kill()
            try await standby.store.close()
            #expect(try filesContain("not-for-workers", of: "s", bench))

            let worker = try await bench.worker("s", seeds: ["a"], store: store("s", bench), host: standby.host)
            try await ClusterBench.until { await !worker.replica.viewDisk.header.hasRemnants }
            #expect(try !filesContain("not-for-workers", of: "s", bench))
            #expect(await worker.replica.state.job(own)?.state == .running)
            try await run("as-worker", on: worker, through: worker)
            await worker.kill()
            try await worker.store.close()

            let promoted = try await bench.agent("s", seeds: ["a"], store: store("s", bench), host: standby.host)
            #expect(await promoted.replica.node.erasedLogEnd.index > 0)
            try await ClusterBench.until {
                let state = await promoted.replica.state
                try #require(state.job(own)?.state == .running, "the state never goes backwards")
                return !state.isView
            }
            #expect(await promoted.replica.state.job(foreign) != nil)
            try await run("as-standby", on: promoted, through: promoted)
            try await ClusterBench.until { try await promoted.store.load().view.count == 1 }
            #expect(promoted.host.running.count == 3)
        }
    }

    @Test func aStandbyThatWasDemotedWhileItWasDownGetsAView() async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let leader = agents[0]
            let standby = try await bench.agent("s", seeds: ["a"])
            await standby.kill()
            try await ClusterBench.until {
                guard await leader.replica.status.membership.contains(standby.replica.member) else {
                    return await leader.replica.status.peers.isEmpty
                }
                _ = try? await leader.replica.changeMembership(MembershipChange([.remove(standby.replica.member)]))
                return false
            }
            let worker = try await bench.worker("s", seeds: [], store: standby.store)
            try await run("own", on: worker, through: worker)
        }
    }

    @Test func aWorkerFindsALeaderThatItHasNeverKnown() async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let first = try await bench.worker("w", seeds: ["a"])
            await first.kill()
            let successor = try await bench.agent("b", seeds: ["a"])
            try await bench.settle([agents[0], successor])
            _ = try await agents[0].assembly.departure.leave(by: UserID(rawValue: "ada"), abandonsCheckpoints: false)
            await agents[0].kill()
            let second = try await bench.worker("w", seeds: ["a"], store: first.store)
            try await run("own", on: second, through: successor)
        }
    }

    @Test func anOutdatedVoterThatAnswersDoesNotHideTheLeader() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { bench, agents in
            let disk = try await store("s", bench)
            let standby = try await bench.agent("s", seeds: ["a"], store: disk)
            let worker = try await bench.worker("w", seeds: ["a"])
            for agent in [agents[0], agents[1], standby] { await agent.kill() }
            bench.network.cut(from: agents[2].node, to: standby.node)
            bench.network.cut(from: standby.node, to: agents[2].node)
            try await disk.resetHistory(AgentProgram.initialBatch(of: ClusterRecovery(disk.load(), with: .all)))
            _ = try await bench.agent("s", store: disk)
            try await ClusterBench.until { worker.assembly.departure.reason != nil }
            #expect(worker.assembly.departure.rejoinAddresses.map(\.host) == ["s"])
        }
    }

    @Test func copiesOfTheWholeStateAreFoundButNotThoseOfAView() throws {
        let folder = "/tmp/godwit-copies-test-\(UInt64.random(in: 0 ... .max))"
        try FileSystem.createFolder(folder, mode: 0o700)
        defer { try? FileSystem.removeAll(folder) }
        for name in ["state", "state.before-rejoin", "state.before-version-11"] {
            try FileSystem.createFolder("\(folder)/\(name)", mode: 0o700)
        }
        for name in ["records.sqlite", "records.sqlite.old"] {
            try FileSystem.writeAtomically("x", to: "\(folder)/state/\(name)", mode: 0o600)
        }
        let expected = ["\(folder)/state.before-version-11", "\(folder)/state/records.sqlite.old"]
        #expect(OldStateCopies(folder: folder).paths == expected)
    }

    @Test func aWorkerLeavesButTheOnlyFullReplicaCannot() async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let worker = try await bench.worker("w", seeds: ["a"])
            let user = UserID(rawValue: "ada")
            await #expect(throws: RPCFailure.self) {
                try await agents[0].assembly.departure.leave(by: user, abandonsCheckpoints: false)
            }
            let record = try await worker.assembly.departure.leave(by: user, abandonsCheckpoints: false)
            #expect(record.state == .left)
            #expect(await agents[0].replica.isOnlyMember)
        }
    }

    @Test func aWorkerCannotBeRecoveredAndRejoinsAStandbyThatWas() async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let disk = try await store("s", bench)
            let standby = try await bench.agent("s", seeds: ["a"], store: disk)
            let worker = try await bench.worker("w", seeds: ["a"])
            await agents[0].kill()
            await standby.kill()
            let view = try await worker.store.load()
            let refusal = #expect(throws: ClusterRecovery.Refusal.self) { try ClusterRecovery(view, with: .all) }
            #expect(refusal?.description.contains("(a, s)") == true)

            try await disk.resetHistory(AgentProgram.initialBatch(of: ClusterRecovery(disk.load(), with: .all)))
            _ = try await bench.agent("s", store: disk)
            try await ClusterBench.until { worker.assembly.departure.reason != nil }
            let addresses = worker.assembly.departure.rejoinAddresses
            #expect(addresses.map(\.host) == ["s"])
            #expect(await worker.replica.lineage == 0)

            let marker = RejoinMarker(folder: bench.folder)
            try FileSystem.createFolder("\(bench.folder)/state", mode: 0o700)
            try marker.prepare(toJoinAt: addresses)
            #expect(marker.addresses == addresses)
            #expect(!FileSystem.exists("\(bench.folder)/state"))
        }
    }
}
