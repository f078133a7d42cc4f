import JobModel
import ClusterState
import ControlMessages
import Methods
import Placement
import Raft
import Storage
import SwiftProtobuf
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Cluster
@testable import Jobs
@testable import Replication

/// What Cluster.md promises, of agents that are whole but for containers, disks and sockets.
@Suite(.timeLimit(.minutes(5)))
struct ClusterPromisesTests {
    private static func cut(
        _ bench: ClusterBench,
        _ agent: ClusterAgent,
        from others: [ClusterAgent],
        _ isCut: Bool = true
    ) {
        for other in others where other.node != agent.node {
            bench.network.cut(from: agent.node, to: other.node, isCut)
            bench.network.cut(from: other.node, to: agent.node, isCut)
        }
    }

    private static func isRunning(_ job: JobID, on agent: ClusterAgent) -> Bool {
        agent.host.running.contains { $0.job == job }
    }

    // MARK: The right to run

    @Test func aNodeIsDeclaredLostOnlyAfterItsContainersHaveEndedAndItsJobsRunOnceElsewhere() async throws {
        try await ClusterBench.with(["a", "b", "c"], fencing: ClusterBench.shortFencing) { bench, agents in
            let leader = try await bench.leader(among: agents)
            var count = 0
            // The leader gives nothing to a node that was late with its last word.
            while count < 6 || !agents.contains(where: { $0.node != leader.node && !$0.host.running.isEmpty }) {
                let job = try await agents[0].submit("job-\(count)")
                try await ClusterBench.until { agents.contains { Self.isRunning(job, on: $0) } }
                count += 1
            }
            let away = try #require(agents.last { $0.node != leader.node && !$0.host.running.isEmpty })
            let moving = away.host.running.map(\.job)
            // Whoever's start is not reported yet is ended by its shim, and there is none here.
            try await ClusterBench.until { await away.controller.isQuiet }
            let rest = agents.filter { $0.node != away.node }
            Self.cut(bench, away, from: agents)
            let began = bench.clock.now
            var doubts: Set<String> = []
            // Watches until the jobs run elsewhere: never is one in two places.
            while !moving.allSatisfy({ job in rest.contains { Self.isRunning(job, on: $0) } }) {
                for job in moving {
                    // Read in this order, so that one that ends in between is not counted twice.
                    let elsewhere = rest.contains { Self.isRunning(job, on: $0) }
                    #expect(!(elsewhere && Self.isRunning(job, on: away)), "job \(job) runs twice")
                }
                if await rest[0].replica.state.node(away.node)?.state == .lost {
                    #expect(!away.fence.mayRun)
                    #expect(away.host.running.isEmpty, "what runs at \(away.node) is frozen before it is declared lost")
                }
                doubts.formUnion(try await Self.list(leader).jobs.filter { $0.state == "unknown" }.map(\.id))
                try Task.checkCancellation()
                try await Task.sleep(for: .milliseconds(5))  // polls: where containers run
            }
            #expect(began.duration(to: bench.clock.now) >= bench.fencing.partitionTimeout)
            #expect(away.host.running.isEmpty)
            #expect(!away.fence.mayRun)
            // Once they had to end there, and before they ran elsewhere, nobody called them running.
            #expect(doubts == Set(moving.map(\.rawValue)))
            // That node knows no more of them than that they do not run there, and of the others nothing.
            for job in try await Self.list(away).jobs {
                let isOwn = moving.map(\.rawValue).contains(job.id)
                #expect(job.state == "unknown")
                #expect(job.message.contains(isOwn ? "froze it after losing contact" : "so it cannot tell"))
            }
            for job in moving {
                #expect(try #require(await rest[0].replica.state.job(job)).incarnation > Incarnation(rawValue: 1))
            }
            // Back again it takes part, and begins nothing that is another's now.
            Self.cut(bench, away, from: agents, false)
            try await ClusterBench.until {
                let leader = try await bench.leader(among: agents)
                return await leader.replica.state.node(away.node)?.state == .active && away.fence.mayRun
            }
            for job in moving { #expect(!Self.isRunning(job, on: away)) }
            try await ClusterBench.until { away.host.frozenForLease().isEmpty }
            #expect(!away.host.journal.contains { $0.hasPrefix("thaw") }, "a frozen copy ran again")
        }
    }

    @Test func withoutAQuorumJobsAreFrozenAndRunOnWhenItReturns() async throws {
        try await ClusterBench.with(["a", "b", "c"], fencing: ClusterBench.shortFencing) { bench, agents in
            let job = try await bench.leader(among: agents).submit("patient", on: agents[1].node)
            try await ClusterBench.until { await agents[1].replica.state.job(job)?.state == .running }
            let containers = agents[1].host.running
            for agent in agents { Self.cut(bench, agent, from: agents) }
            try await ClusterBench.until { agents[1].host.frozenForLease() == containers }
            for agent in agents { Self.cut(bench, agent, from: agents, false) }
            try await ClusterBench.until { !agents[1].host.running.isEmpty }
            #expect(agents[1].host.running == containers)
        }
    }

    @Test func aWorkerKeepsItsLeaseWhileTheOnlyVoterCannotWriteItsRegistration() async throws {
        let store = InMemoryStateStore()
        try await ClusterBench.with([], fencing: ClusterBench.shortFencing) { bench, _ in
            let voter = try await bench.agent("a", store: store)
            let worker = try await bench.agent("b", seeds: ["a"])
            try await ClusterBench.until { await worker.replica.state.node(worker.node)?.state == .active }
            try await ClusterBench.until { worker.fence.mayRun && voter.fence.mayRun }
            var outdated = await worker.assembly.cluster.registrar.registration(in: voter.replica.state)
            outdated.labels = [.init(key: "rack", value: "old")]
            try await voter.replica.propose(.node(.registerNode(outdated)))
            store.fail(with: Array(repeating: StorageError(.full, "The disk is full."), count: 5000))
            _ = try? await voter.replica.propose(.node(.registerNode(outdated)))
            #expect(await voter.replica.lastFailure != nil)
            let end = bench.clock.now + bench.fencing.partitionTimeout * 2
            try await ClusterBench.until { bench.clock.now > end || !worker.fence.mayRun || !voter.fence.mayRun }
            #expect(worker.fence.mayRun && voter.fence.mayRun)
        }
    }

    @Test func requestForAJobOnASilentNodeReportsWhatItWaitsFor() async throws {
        try await ClusterBench.with(["a", "b", "c"], fencing: ClusterBench.shortFencing) { bench, agents in
            let leader = try await bench.leader(among: agents)
            let away = try #require(agents.last { $0.node != leader.node })
            let job = try await leader.submit("silent", on: away.node)
            try await ClusterBench.until { Self.isRunning(job, on: away) }
            try await ClusterBench.until { await away.controller.isQuiet }
            Self.cut(bench, away, from: agents)
            let cancelling = Task {
                try await leader.ask(.jobCancel, WireJobCancelRequest.with { $0.job = .named(job.rawValue) })
                    as WireJobCancelReply
            }
            var told: Set<String> = []
            while await leader.replica.state.job(job)?.state.isFinal == false {
                let shown = try await Self.list(leader).jobs.first { $0.id == job.rawValue }
                told.insert(shown?.waitsFor ?? "")
                try Task.checkCancellation()
                try await Task.sleep(for: .milliseconds(5))  // polls: what is told until the node is lost
            }
            // Each sentence once: a command passes on what is new.
            #expect(told.subtracting([""]) == ["Its node \(away.node) does not answer."])
            #expect(try await cancelling.value.state == "cancelled")
        }
    }

    @Test func theShimsReadHowLongTheRightLasts() async throws {
        try await ClusterBench.with(["a", "b"], fencing: ClusterBench.shortFencing) { _, agents in
            for agent in agents {
                // The founder's ends from before the first other member is one.
                if agent.node == agents[0].node { #expect(try agent.lease.read() != .unlimited) }
                try await ClusterBench.until {
                    guard agent.fence.mayRun, case .until? = try? agent.lease.read() else { return false }
                    return true
                }
            }
        }
        try await ClusterBench.with(["a"]) { _, agents in
            let written = try agents[0].lease.read()
            #expect(written == .unlimited)
            #expect(agents[0].fence.mayRun)
        }
    }

    // MARK: Who leads

    @Test func aLeaderWhoseDiskStandsStillIsReplaced() async throws {
        let disk = HeldStateStore(InMemoryStateStore())
        try await ClusterBench.with(
            ["a", "b", "c"],
            store: { $0 == "a" ? disk as any StateStoring : InMemoryStateStore() }
        ) {
            bench,
            agents in
            // The founder leads unless the machine was slow.
            try await ClusterBench.until {
                for agent in agents.dropFirst() where await agent.replica.status.isLeader {
                    await agent.replica.transferLeadership()
                }
                return await agents[0].replica.isUpToDate()
            }
            let gate = disk.hold()
            // Refused while no new leader is known; the same submission again makes no second job.
            try await ClusterBench.until { (try? await agents[1].submit("while-it-stands")) != nil }
            #expect(await !agents[0].replica.isUpToDate())
            let next = try await bench.leader(among: Array(agents.dropFirst()))
            #expect(await next.replica.state.liveJobs.map(\.specification.name) == ["while-it-stands"])
            gate.open()
        }
    }

    @Test func revokedVoterIsDemotedFirstUnlessItsVoteIsNeeded() async throws {
        let bench = ClusterBench(voterPlan: VoterPlan(stabilizationTime: .milliseconds(300)))
        do {
            var agents = [try await bench.agent("a")]
            for name in ["b", "c", "d"] { agents.append(try await bench.agent(name, seeds: ["a"])) }
            try await ClusterBench.until { await agents[0].replica.status.membership.voters.count == 3 }
            let leader = try await bench.leader(among: agents)
            func voters() async -> [ClusterAgent] {
                let membership = await leader.replica.status.membership
                return agents.filter { $0.node != leader.node && membership.isVoter($0.replica.member) }
            }
            func revoke(_ agent: ClusterAgent, isForced: Bool) async throws -> WireRevocation {
                let request = WireCertificateRevokeRequest.with { request in
                    request.identity = "spiffe://flock/site/coast/node/\(agent.node)"
                    request.reason = "stolen"
                    request.force = isForced
                }
                return try await leader.ask(.certificateRevoke, request).revocation
            }
            let first = try #require(await voters().first)
            #expect(try await revoke(first, isForced: false).reason == "stolen")
            #expect(await !leader.replica.status.membership.isVoter(first.replica.member))
            // Another one gets its place; then one dies, and the leader needs the other.
            try await ClusterBench.until { await voters().count == 2 }
            let rest = await voters()
            await rest[0].kill()
            try await ClusterBench.until {
                let status = await leader.replica.status
                let peer = status.peers.first { $0.id == rest[0].replica.member }
                return peer.map { $0.lastContact.duration(to: bench.clock.now) > .seconds(3) } ?? false
            }
            let refusal = await failure { _ = try await revoke(rest[1], isForced: false) }
            #expect(refusal?.code == .conflict && refusal?.message.contains("--force") == true)
            #expect(await leader.replica.status.membership.isVoter(rest[1].replica.member))
            _ = try await revoke(rest[1], isForced: true)
        } catch {
            await bench.end()
            throw error
        }
        await bench.end()
    }

    @Test func membersAreGivenAVoteByThePlan() async throws {
        let bench = ClusterBench(voterPlan: VoterPlan(stabilizationTime: .milliseconds(300)))
        do {
            var agents = [try await bench.agent("a")]
            for name in ["b", "c", "d"] { agents.append(try await bench.agent(name, seeds: ["a"])) }
            // An odd number votes.
            try await ClusterBench.until { await agents[0].replica.status.membership.voters.count == 3 }
            let membership = await agents[0].replica.status.membership
            #expect(membership.learners.count == 1)
        } catch {
            await bench.end()
            throw error
        }
        await bench.end()
    }

    // MARK: Looking

    private static func list(_ agent: ClusterAgent) async throws -> WireJobListReply {
        try await ClusterBench.oncePossible { try await agent.ask(.jobList, WireJobListRequest()) }
    }

    @Test func aLeaderThatWasReplacedDoesNotPassOffWhatItHasAsTheLatest() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { bench, agents in
            try await agents[1].submit("before")
            let old = try await bench.leader(among: agents)
            let rest = agents.filter { $0.node != old.node }
            Self.cut(bench, old, from: agents)
            try await ClusterBench.until { (try? await rest[0].submit("after")) != nil }
            let stale = try await Self.list(old)
            #expect(stale.jobs.map(\.name) == ["before"])
            #expect(stale.ageSeconds > 0)
            for agent in rest {
                // One that says its age while it knows no leader is right as well; the latest has both.
                try await ClusterBench.until {
                    let answer = try await Self.list(agent)
                    if answer.ageSeconds == 0 { #expect(answer.jobs.map(\.name) == ["before", "after"]) }
                    return answer.ageSeconds == 0
                }
            }
            Self.cut(bench, old, from: agents, false)
            try await ClusterBench.until { try await Self.list(old).jobs.count == 2 }
            // Who leads is told; one that was cut off at once had no time for it.
            try await ClusterBench.until {
                let leader = try await bench.leader(among: agents)
                return await leader.replica.state.audit.contains { $0.what == "Node \(leader.node) leads the cluster." }
            }
        }
    }

    @Test func nothingIsWrittenToDiskWhicheverAgentIsAsked() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { bench, agents in
            let leader = try await bench.leader(among: agents)
            let follower = try #require(agents.first { $0.node != leader.node })
            // Agents have things of their own to write now and then; an answer that writes would be seen every time.
            try await ClusterBench.until {
                let index = await leader.replica.lastIndex
                let writes = try await leader.store.statistics().batchCount
                for _ in 0..<100 {
                    _ = try await Self.list(leader)
                    _ = try await Self.list(follower)
                    let status = try await follower.ask(.status, WireStatusRequest())
                    #expect(status.health.voterCount == 3)
                }
                let written = try await leader.store.statistics().batchCount - writes
                return await leader.replica.lastIndex == index && written == 0
            }
        }
    }

    @Test func membersAreAsTheAgentSeesThemThatIsAsked() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { bench, agents in
            for agent in agents {
                try await ClusterBench.until {
                    let reply = try await agent.ask(
                        .clusterMembers,
                        WireClusterMembersRequest()
                    )
                    // Nobody but the leader hears from all; the others hear from it.
                    let leads = await agent.replica.status.isLeader
                    return reply.answeredBy == agent.node.rawValue && reply.members.count == 3
                        && reply.members.count { $0.lastHeardSeconds >= 0 } == (leads ? 3 : 2)
                }
            }
        }
    }
}
