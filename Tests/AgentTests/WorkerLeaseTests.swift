import ClusterState
import ControlMessages
import JobModel
import LinuxSystem
import Raft
import Storage
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Cluster
@testable import Jobs
@testable import Replication

/// A worker of a sole voter has a lease exactly while its view is current.
@Suite(.timeLimit(.minutes(5)))
struct WorkerLeaseTests {
    private static let longLease = FencingConfiguration(partitionTimeout: .seconds(600))

    @Test(arguments: [false, true])
    func itRegainsItsLeaseFromAVoterThatRestartedOnAFullDisk(hasStandby: Bool) async throws {
        let disk = InMemoryStateStore()
        try await ClusterBench.with([], fencing: Self.longLease) { bench, _ in
            let voter = try await bench.agent("a", store: disk)
            if hasStandby { _ = try await bench.agent("s", seeds: ["a"]) }
            let worker = try await bench.worker("w", seeds: ["a"])
            await worker.kill()
            let job = try await voter.submit("late", on: worker.node)
            await voter.kill()
            disk.fail(with: Array(repeating: StorageError(.full, "The disk is full."), count: 20_000))

            let nextVoter = try await bench.agent("a", store: disk)
            let nextWorker = try await bench.worker("w", seeds: ["a"], store: worker.store)
            try await ClusterBench.until { nextWorker.fence.mayRun }
            #expect(await nextVoter.replica.isStalledSoleVoter)
            #expect(await nextVoter.replica.state.job(job) != nil)
            // The voter's own start does not wait for the entry that it cannot write.
            try await nextVoter.assembly.cluster.joinAndCatchUp(within: .seconds(3600))
        }
    }

    @Test func onlyASoleVoterCommitsItsStoredLog() {
        let own = RaftMemberID(rawValue: 1)
        let other = RaftMemberID(rawValue: 2)
        func commitIndex(among voters: [RaftMemberID]) -> LogIndex {
            var persisted = PersistedState(founding: Raft.Membership(voters: voters))
            persisted.entries = [Raft.Entry(term: Term(rawValue: 1), index: 1, payload: .empty)]
            persisted.commitLog(ifSoleVoter: own)
            return persisted.hardState.commit
        }
        #expect([[own], [other], [own, other]].map(commitIndex(among:)) == [1, 0, 0])
    }

    @Test func itStopsRenewingWhileItGetsNoStream() async throws {
        try await ClusterBench.with(["a"], fencing: ClusterBench.shortFencing) { bench, agents in
            let voter = agents[0]
            let first = try await bench.worker("w", seeds: ["a"])
            let filter = FilteringHandler(handler: voter.handler) { $0.method != .viewFollow }
            bench.network.attach(filter, as: voter.node, member: voter.replica.member)
            await first.kill()
            let second = try await bench.worker("w", seeds: ["a"], store: first.store)
            try await ClusterBench.until { await voter.replica.state.node(second.node)?.state.isLive == false }
            #expect(!second.fence.mayRun)

            bench.network.attach(voter.handler, as: voter.node, member: voter.replica.member)
            try await ClusterBench.until { await voter.replica.state.node(second.node)?.state == .active }
        }
    }

    @Test func itStopsRenewingWhileItCannotApplyUpdates() async throws {
        try await ClusterBench.with(["a"], fencing: ClusterBench.shortFencing) { bench, agents in
            let voter = agents[0]
            let disk = HeldStateStore(InMemoryStateStore())
            let worker = try await bench.worker("w", seeds: ["a"], store: disk)
            let writes = disk.hold()
            defer { writes.open() }
            try await voter.submit("unseen", on: worker.node)
            try await ClusterBench.until { await voter.replica.state.node(worker.node)?.state.isLive == false }
            #expect(!worker.fence.mayRun)

            writes.open()
            try await ClusterBench.until { await voter.replica.state.node(worker.node)?.state == .active }
        }
    }

    @Test func itStartsWithoutALeaderAndQuarantinesACrashingJobLater() async throws {
        try await ClusterBench.with(["a"], fencing: Self.longLease) { bench, agents in
            let voter = agents[0]
            let first = try await bench.worker("w", seeds: ["a"])
            let job = try await voter.submit("crashing", on: first.node)
            try await ClusterBench.until { await first.replica.state.job(job)?.state == .running }
            try await ClusterBench.until { await first.controller.isQuiet }
            await first.kill()
            let path = bench.crashLogPath(of: first.node)
            try FileSystem.replace(path, with: "\(job)\n\(job)\n")

            bench.network.cut(from: first.node, to: voter.node)
            let second = try await bench.worker("w", seeds: ["a"], store: first.store, host: first.host)
            try await ClusterBench.until { await second.controller.lastControlPass != nil }
            #expect(second.host.running.isEmpty)
            #expect(await second.controller.runners[job] == nil)
            #expect(!CrashLog(path: path).isEmpty)

            bench.network.cut(from: first.node, to: voter.node, false)
            try await ClusterBench.until { CrashLog(path: path).isEmpty }
            #expect(await voter.replica.state.job(job)?.isQuarantined == true)
        }
    }
}
