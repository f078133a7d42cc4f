import AgentConfiguration
import ClusterState
import ControlMessages
import Foundation
import JobModel
import Methods
import Raft
import Storage
import SwiftProtobuf
import Testing

@testable import Agent
@testable import AgentTestSupport
@testable import Cluster
@testable import Jobs
@testable import Replication

/// A worker starts although a disk is full, it is cut off, or nobody can connect to it.
@Suite(.timeLimit(.minutes(5)))
struct WorkerFaultTests {
    private static let longLease = FencingConfiguration(partitionTimeout: .seconds(600))
    private static let fullDisk = Array(repeating: StorageError(.full, "The disk is full."), count: 20_000)

    private func runJob(on worker: ClusterAgent, through leader: ClusterAgent) async throws -> JobRecord {
        let job = try await leader.submit("own", on: worker.node)
        try await ClusterBench.until { await worker.replica.state.job(job)?.state == .running }
        try await ClusterBench.until { await worker.controller.isQuiet }
        return try #require(await worker.replica.state.job(job))
    }

    /// Restarts a worker without contact to the leader, and restores the contact once its control loop runs.
    private func restartCutOff(
        _ worker: ClusterAgent,
        from leader: ClusterAgent,
        _ bench: ClusterBench
    ) async throws -> ClusterAgent {
        let index = await leader.replica.status.applied
        try await ClusterBench.until { await worker.replica.waitUntilReady(for: .seconds(1), through: index) }
        await worker.kill()
        bench.network.cut(from: worker.node, to: leader.node)
        let next = try await bench.worker("w", seeds: ["a"], store: worker.store, host: worker.host)
        try await ClusterBench.until { await next.controller.lastControlPass != nil }
        bench.network.cut(from: worker.node, to: leader.node, false)
        return next
    }

    @Test(arguments: [false, true])
    func itGetsALeaseFromAnOnlyVoterWhoseDiskIsFull(hasStandby: Bool) async throws {
        let disk = InMemoryStateStore()
        try await ClusterBench.with([], fencing: Self.longLease) { bench, _ in
            let voter = try await bench.agent("a", store: disk)
            if hasStandby { _ = try await bench.agent("s", seeds: ["a"]) }
            let first = try await bench.worker("w", seeds: ["a"])
            _ = try await runJob(on: first, through: voter)
            await first.kill()
            try await voter.replica.propose(.job(.note([])))
            disk.fail(with: Self.fullDisk)
            _ = try? await voter.replica.propose(.job(.note([])))

            let second = try await bench.worker("w", seeds: ["a"], store: first.store, host: first.host)
            try await ClusterBench.until { second.fence.mayRun }
            try await ClusterBench.until { await second.controller.lastControlPass != nil }
            #expect(await voter.replica.isStalledSoleVoter)
            #expect(second.host.running.count == 1)
        }
    }

    @Test func itStartsWithAnInterruptedCheckpoint() async throws {
        try await ClusterBench.with(["a"], fencing: Self.longLease) { bench, agents in
            let leader = agents[0]
            let first = try await bench.worker("w", seeds: ["a"])
            let job = try await runJob(on: first, through: leader)
            await first.controller.occupyRunner(of: job.id)
            let outcome = try await leader.replica.propose(
                .checkpoint(.beginCheckpoint(job: job.id, incarnation: job.incarnation, time: leader.base.now()))
            )
            try #require(outcome.refusal == nil)

            let second = try await restartCutOff(first, from: leader, bench)
            try await ClusterBench.until { await leader.replica.state.job(job.id)?.state == .running }
            #expect(second.host.running.map(\.incarnation) == [job.incarnation])
        }
    }

    @Test func itStartsWithATaskBlockAndReturnsItLater() async throws {
        try await ClusterBench.with(["a"], fencing: Self.longLease) { bench, agents in
            let leader = agents[0]
            let first = try await bench.worker("w", seeds: ["a"])
            let start = first.host.hold(.start)
            let document = """
                {"name": "tasks", "image": {"rootfs": "/r"}, "command": ["work"], "array": 20,
                 "resources": {"cpus": 0.1, "memory": "3GiB"}, "constraints": {"node": "w"}}
                """
            var request = WireJobSubmitRequest()
            request.document.name = "tasks.json"
            request.document.content = Data(document.utf8)
            request.idempotencyKey = "tasks"
            _ = try await ClusterBench.oncePossible { try await leader.ask(.jobSubmit, request) }
            await start.reached()
            let tasks = await leader.replica.state.activeJobs(on: first.node)
            let holder = try #require(tasks.first(where: { $0.state == .starting }))
            let outcome = try await leader.replica.propose(
                .flow(.leaseTasks(after: holder.id, count: 2, node: first.node, time: leader.base.now()))
            )
            try #require(outcome.acceptance?.changed.isEmpty == false)

            _ = try await restartCutOff(first, from: leader, bench)
            try await ClusterBench.until { await leader.replica.state.count(of: .leased(to: first.node)) == 0 }
        }
    }

    @Test func itKeepsAContainerThatItsStoredViewLacks() async throws {
        try await ClusterBench.with(["a"], fencing: Self.longLease) { bench, agents in
            let disk = InMemoryStateStore()
            let first = try await bench.worker("w", seeds: ["a"], store: disk)
            disk.fail(with: Self.fullDisk)
            let job = try await runJob(on: first, through: agents[0])

            let second = try await restartCutOff(first, from: agents[0], bench)
            try await ClusterBench.until { await second.controller.hasContainers }
            #expect(second.host.running.map(\.incarnation) == [job.incarnation])
        }
    }

    @Test func itStartsSoonWhenCutOffAndClaimsNothingAboutTheCluster() async throws {
        try await ClusterBench.with(["a"], fencing: Self.longLease) { bench, agents in
            let first = try await bench.worker("w", seeds: ["a"])
            _ = try await runJob(on: first, through: agents[0])
            await first.kill()
            bench.network.cut(from: first.node, to: agents[0].node)
            let second = try await bench.worker("w", seeds: ["a"], store: first.store, host: first.host)
            try await second.assembly.cluster.joinAndCatchUp(within: .seconds(3600))

            for caller in [ClusterAgent.user, PeersInMemoryNetwork.identity(second.node)] {
                let status = try await second.ask(.status, .init(), as: caller)
                let problems = status.allProblems(now: 0) { _ in "" }
                #expect(problems.map(\.reason.code) == [.leaderUnreachable])
                #expect(problems.first?.message.hasPrefix("Node w is cut off") == true)
                #expect(problems.first?.message.contains("a at a:7420") == true)
                #expect(status.verdict == "critical")
                #expect(status.nodeCount == 0)
                #expect(status.capacityVcpus == 2)
            }
        }
    }

    @Test func everyAgentNamesItsUnreachableAddressUntilThatIsCorrected() async throws {
        try await ClusterBench.with(["a", "b", "c"], fencing: Self.longLease) { bench, agents in
            let worker = try await bench.worker("w", seeds: ["a"])
            func problems(on agent: ClusterAgent) async throws -> [String] {
                try await agent.ask(.status, .init()).problems.filter { $0.contains("`cluster.advertise` on w") }
            }
            bench.network.detach(worker.node)
            worker.assembly.cluster.registrar.changeAddress(to: try PeerAddress("wrong:7420"))
            for agent in agents + [worker] {
                try await ClusterBench.until {
                    try await problems(on: agent).contains { $0.hasPrefix("w: ") && $0.contains("w at wrong:7420 (") }
                }
            }
            bench.network.attach(worker.handler, as: worker.node, member: worker.replica.member)
            #expect(try await problems(on: agents[1]).allSatisfy { $0.hasPrefix("w: ") })
            worker.assembly.cluster.registrar.changeAddress(to: try PeerAddress("w:7420"))
            for agent in agents { try await ClusterBench.until { try await problems(on: agent).isEmpty } }
        }
    }

    @Test func itReportsThatTheLeaderCannotReachIt() async throws {
        try await ClusterBench.with(["a"]) { bench, _ in
            let worker = try await bench.worker("w", seeds: ["a"])
            let reachability = ReachabilityCheck(worker.assembly.cluster)
            bench.network.detach(worker.node)
            try await ClusterBench.until {
                await reachability.check()
                return reachability.problem != nil
            }
            #expect(reachability.problem?.message.contains("`cluster.advertise` on w") == true)
            bench.network.attach(worker.handler, as: worker.node, member: worker.replica.member)
            try await ClusterBench.until {
                await reachability.check()
                return reachability.problem == nil
            }
        }
    }
}

extension NodeController {
    /// Keeps a job's runner from acting on its record.
    fileprivate func occupyRunner(of job: JobID) { runner(for: job).operation = .init(kind: .report) }
}
