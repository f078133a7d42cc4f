import JobModel
import ClusterState
import Dispatch
import Storage
import Synchronization
import Testing
import Waiting

@testable import AgentTestSupport
@testable import Peers
@testable import Raft
@testable import Replication
@testable import Telemetry

/// Several replicas are one state: what one acknowledges all have, and the loss of a few costs nothing.
@Suite(.timeLimit(.minutes(5)))
struct ReplicaGroupTests {
    /// Delivers messages between the replicas of a test, each receiver's in order.
    private final class Network: Sendable {
        let clock = PatientClock()
        private struct Line: Sendable {
            var replica: Replica
            var entry: AsyncStream<[Raft.Message]>.Continuation
            var delivery: Task<Void, Never>
        }
        private let lines = Mutex<[RaftMemberID: Line]>([:])
        private let cut = Mutex<Set<RaftMemberID>>([])
        private let heartbeatReplies = Mutex<[RaftMemberID: Int]>([:])

        /// Waits until each of these members has answered three more heartbeats.
        func waitForHeartbeats(to followers: some Sequence<Replica>) async throws {
            let before = heartbeatReplies.withLock { $0 }
            for member in followers.map(\.member) {
                let wanted = before[member, default: 0] + 3
                try await ReplicaGroupTests.until { heartbeatReplies.withLock { $0[member, default: 0] } >= wanted }
            }
        }

        func connect(_ replica: Replica) {
            let (stream, entry) = AsyncStream<[Raft.Message]>.makeStream()
            let delivery = Task { for await messages in stream { await replica.receive(messages) } }
            lines.withLock { $0[replica.member] = Line(replica: replica, entry: entry, delivery: delivery) }
        }

        func isolate(_ member: RaftMemberID, _ isCut: Bool = true) {
            cut.withLock { if isCut { $0.insert(member) } else { $0.remove(member) } }
        }

        func replica(_ member: RaftMemberID, from sender: RaftMemberID) -> Replica? {
            if cut.withLock({ $0.contains(member) || $0.contains(sender) }) { return nil }
            return lines.withLock { $0[member]?.replica }
        }

        func send(_ messages: [Raft.Message]) {
            for message in messages where replica(message.to, from: message.from) != nil {
                if case .heartbeatResponse = message.body {
                    heartbeatReplies.withLock { $0[message.from, default: 0] += 1 }
                }
                _ = lines.withLock { $0[message.to]?.entry.yield([message]) }
            }
        }

        func close() async {
            for line in lines.withLock({ Array($0.values) }) {
                line.entry.finish()
                line.delivery.cancel()
                await line.replica.close()
            }
        }
    }

    private struct Link: RaftLink {
        let network: Network
        let sender: @Sendable () -> RaftMemberID

        func send(_ messages: [Raft.Message]) { network.send(messages) }

        func propose(_ proposals: [[UInt8]], to leader: RaftMemberID) async throws(ForwardingError) -> RaftLogPosition {
            guard let replica = network.replica(leader, from: sender()) else {
                throw .notAppended("it cannot be reached")
            }
            return try await replica.appendForwarded(proposals)
        }
    }

    private static var idleBackoff: RaftConfiguration {
        var raft = RaftConfiguration()
        raft.heartbeatInterval = .milliseconds(200)
        raft.electionTimeout = .seconds(2)
        raft.persistTimeout = .seconds(10)
        return raft
    }

    private static func replica(
        on network: Network,
        bootstraps: Bool,
        store: any StateStoring = InMemoryStateStore()
    ) async throws -> Replica {
        let late = LateBoundRaftLink()
        let replica = try await Replica(
            store: store,
            link: late,
            bootstraps: bootstraps,
            raft: idleBackoff,
            metrics: AgentMetrics(registry: MetricsRegistry()),
            logger: Bench().logger,
            snapshotInterval: 20,
            proposalTimeout: .seconds(60),
            clock: { [clock = network.clock] in clock.now }
        )
        let member = replica.member
        late.connect(Link(network: network, sender: { member }))
        network.connect(replica)
        return replica
    }

    private static func group(
        of count: Int,
        voters: Int,
        on network: Network,
        founderStore: any StateStoring = InMemoryStateStore()
    ) async throws -> [Replica] {
        var replicas = [try await replica(on: network, bootstraps: true, store: founderStore)]
        for number in 1..<count {
            let next = try await replica(on: network, bootstraps: false)
            let step: MembershipChange.Step = number < voters ? .voter(next.member) : .learner(next.member)
            try await until {
                for replica in replicas {
                    do {
                        _ = try await replica.changeMembership(MembershipChange([step]))
                        return true
                    } catch { continue }
                }
                return false
            }
            replicas.append(next)
        }
        // The founder leads, as the tests assume.
        try #require(await replicas[0].status.isLeader)
        let last = await replicas[0].status.committed
        for replica in replicas { try await until { await replica.status.applied >= last } }
        return replicas
    }

    private static func until(_ condition: () async throws -> Bool) async throws {
        while try await !condition() {
            try Task.checkCancellation()
            try await Task.sleep(for: .milliseconds(5))  // polls: what members make of each other
        }
    }

    private static func submission(_ number: Int) -> Command {
        .job(
            .submit(
                Submission(
                    id: JobID(rawValue: "job\(number)aaaaaaaa"),
                    specification: Bench.specification("job-\(number)"),
                    submitter: Bench.user,
                    time: Timestamp(seconds: 1_700_000_000)
                )
            )
        )
    }

    @Test func `Heartbeats go on while all members apply a large entry`() async throws {
        let network = Network()
        let replicas = try await Self.group(of: 3, voters: 3, on: network)
        let before = await replicas[0].status
        let gate = DispatchSemaphore(value: 0)
        for replica in replicas {
            await withCheckedContinuation { (blocked: CheckedContinuation<Void, Never>) in
                Task {
                    await replica.applyExecutor.run {
                        blocked.resume()
                        gate.wait()
                    }
                }
            }
        }
        let large = Task { try await replicas[0].propose((1...200).map(Self.submission)) }
        for replica in replicas { try await Self.until { await replica.status.committed > before.committed } }
        try await network.waitForHeartbeats(to: replicas[1...])
        #expect(await replicas[0].state.jobCount == 0)
        #expect(await replicas[0].leadingTerm == before.term)
        for _ in replicas { gate.signal() }
        #expect(try await large.value.count == 200)
        await network.close()
    }

    @Test func `Heartbeats and commits go on while the leader writes a snapshot`() async throws {
        let network = Network()
        let gate = Gate()
        let store = HeldStateStore(InMemoryStateStore(), snapshotGate: gate)
        let replicas = try await Self.group(of: 3, voters: 3, on: network, founderStore: store)
        let term = await replicas[0].leadingTerm
        let snapshot = Task { await replicas[0].saveSnapshot() }
        await gate.reached()
        try await network.waitForHeartbeats(to: replicas[1...])
        #expect(try await replicas[0].propose(Self.submission(1)).refusal == nil)
        #expect(await replicas[0].leadingTerm == term)
        gate.open()
        await snapshot.value
        await network.close()
    }

    /// A member whose write failed begins again with what is on its disk.
    ///
    /// What the others say while it reads that belongs to the member that it
    /// was: once it made an agent with a full disk end, because it applied what its new self had not handed out.
    @Test func messagesDuringAReloadAreDropped() async throws {
        let network = Network()
        let disk = InMemoryStateStore()
        let store = HeldStateStore(disk)
        let replicas = try await Self.group(of: 3, voters: 3, on: network, founderStore: store)
        try await replicas[0].propose(Self.submission(1))
        let before = await replicas[0].status.committed
        for replica in replicas[1...] { network.isolate(replica.member) }
        // The leader has this one on its disk, and the next it cannot write.
        let first = Task { try await replicas[0].propose(Self.submission(2)) }
        try await Self.until { try await disk.load().entries.last?.index ?? 0 > before }
        let gate = store.holdLoad()
        try await disk.failNextWrite(of: replicas[0])
        let second = Task { try await replicas[0].propose(Self.submission(3)) }
        await gate.reached()
        // While it reads its disk, the member that it was learns that the others have the first.
        for replica in replicas[1...] { network.isolate(replica.member, false) }
        try await Self.until { await replicas[0].status.committed > before }
        gate.open()
        // Nobody knows what became of them, or they are there.
        for task in [first, second] { _ = await task.result }
        let outcome = try await replicas[1].propose(Self.submission(4))
        #expect(outcome.acceptance != nil)
        let last = await replicas[1].status.committed
        for replica in replicas { try await Self.until { await replica.status.applied >= last } }
        for replica in replicas { #expect(await replica.state.job(JobID(rawValue: "job4aaaaaaaa")) != nil) }
        #expect(await replicas[0].state == replicas[1].state)
        await network.close()
    }

    /// The next leader may know better: it may have let a node run on that this one found lost.
    @Test func decisionIsNotForwardedToTheNextLeader() async throws {
        let network = Network()
        let replicas = try await Self.group(of: 3, voters: 3, on: network)
        let term = try #require(await replicas[0].leadingTerm)
        network.isolate(replicas[0].member)
        let decision = Task { try await replicas[0].propose(Self.submission(1), in: term) }
        try await Self.until {
            for replica in replicas[1...] where await replica.status.isLeader { return true }
            return false
        }
        network.isolate(replicas[0].member, false)
        let failure = await #expect(throws: ReplicationError.self) { _ = try await decision.value }
        #expect(failure?.isOutcomeUnknown == false)
        // What holds whoever leads is made under the next one; the decision is not, then or later.
        try await replicas[0].propose(Self.submission(2))
        #expect(await replicas[0].state.jobs.map(\.id) == [JobID(rawValue: "job2aaaaaaaa")])
        await #expect(throws: ReplicationError.self) { try await replicas[0].propose(Self.submission(3), in: term) }
        await network.close()
    }

    /// Whoever stops is not reached any more, so a change under way is not waited for as long as it may take.
    @Test func stoppingMemberDoesNotWaitForUnansweredProposals() async throws {
        let network = Network()
        let replicas = try await Self.group(of: 3, voters: 3, on: network)
        network.isolate(replicas[2].member)
        let began = network.clock.now
        let before = Task { try await replicas[2].propose(Self.submission(1)) }
        try await Self.until { await replicas[2].status.leader == nil }
        await replicas[2].shortenTimeouts()
        await #expect(throws: ReplicationError.self) { try await before.value }
        await #expect(throws: ReplicationError.self) { try await replicas[2].propose(Self.submission(2)) }
        // The timeout is a minute here.
        #expect(began.duration(to: network.clock.now) < .seconds(50))
        await network.close()
    }

    @Test func `A member that sees short reigns waits longer for its leader, but not after hand-overs`() async throws {
        let network = Network()
        let replicas = try await Self.group(of: 3, voters: 3, on: network)
        let (winner, watcher) = (replicas[1].member, replicas[2])
        network.isolate(watcher.member)
        func timeout(afterElectionBy kind: VoteRequest.Kind) async throws -> Duration {
            let term = await watcher.status.term.next
            let request = VoteRequest(kind: kind, lastIndex: await watcher.lastIndex, lastTerm: term)
            for body in [Raft.Message.Body.voteRequest(request), .heartbeat(commit: 0, round: 1)] {
                await watcher.receive([Raft.Message(from: winner, to: watcher.member, term: term, body: body)])
            }
            try #require(await watcher.status.term == term)
            return await watcher.node.configuration.electionTimeout
        }
        for _ in 0..<4 { #expect(try await timeout(afterElectionBy: .transfer) == Self.idleBackoff.electionTimeout) }
        try await Self.until { try await timeout(afterElectionBy: .vote) == Self.idleBackoff.electionTimeout * 4 }
        await network.close()
    }

    @Test func proposalOfAnyMemberReachesAll() async throws {
        let network = Network()
        let replicas = try await Self.group(of: 4, voters: 3, on: network)
        for number in 0..<40 {
            let outcome = try await replicas[number % 4].propose(Self.submission(number))
            #expect(outcome.acceptance != nil)
            // Who proposed sees it at once, wherever the leader is.
            #expect(await replicas[number % 4].state.jobCount >= number + 1)
        }
        // The last was proposed by another one, and the first, though it leads, may see it later.
        try await Self.until { await replicas[0].state.jobCount == 40 }
        let reference = await replicas[0].state
        for replica in replicas { try await Self.until { await replica.state == reference } }
        await network.close()
    }

    @Test func aLeaderThatIsCutOffIsReplacedAndComesBackWithTheSameState() async throws {
        let network = Network()
        let replicas = try await Self.group(of: 3, voters: 3, on: network)
        try await replicas[0].propose(Self.submission(1))
        network.isolate(replicas[0].member)
        let outcome = try await replicas[1].propose(Self.submission(2))
        #expect(outcome.acceptance != nil)
        #expect(await !replicas[0].isUpToDate(), "a leader without a quorum answers no read")
        network.isolate(replicas[0].member, false)
        try await replicas[0].propose(Self.submission(3))
        let reference = await replicas[0].state
        #expect(reference.jobCount == 3)
        for replica in replicas { try await Self.until { await replica.state == reference } }
        await network.close()
    }

    @Test func withoutAQuorumTheOutcomeIsUnknown() async throws {
        let network = Network()
        let replicas = try await Self.group(of: 3, voters: 3, on: network)
        for replica in replicas { network.isolate(replica.member) }
        let proposal = Task { try await replicas[0].propose(Self.submission(1)) }
        try await Self.until { await !replicas[0].status.isLeader }
        #expect(await replicas[0].state.jobCount == 0)
        for replica in replicas { network.isolate(replica.member, false) }
        // When the others answer again it is carried out, once.
        #expect(try await proposal.value.acceptance != nil)
        #expect(await replicas[0].state.jobCount == 1)
        await network.close()
    }

    @Test func aMemberThatWasAwayForLongIsBroughtUpWithASnapshot() async throws {
        let network = Network()
        let replicas = try await Self.group(of: 4, voters: 3, on: network)
        network.isolate(replicas[3].member)
        for number in 0..<60 { try await replicas[0].propose(Self.submission(number)) }
        network.isolate(replicas[3].member, false)
        let reference = await replicas[0].state
        try await Self.until { await replicas[3].state == reference }
        await network.close()
    }

    @Test func aVoterWhoseStateIsRestoredFromABackupCatchesUp() async throws {
        let network = Network()
        let disk = InMemoryStateStore()
        let replicas = try await Self.group(of: 3, voters: 3, on: network, founderStore: disk)
        try await replicas[0].propose(Self.submission(1))
        let backup = try await disk.load()
        await replicas[0].transferLeadership()
        for number in 2...5 { try await replicas[1].propose(Self.submission(number)) }
        let reference = await replicas[1].state
        try await Self.until { await replicas[0].state == reference }
        await replicas[0].close()
        let restored = try await Self.replica(on: network, bootstraps: true, store: InMemoryStateStore(backup))
        try await Self.until { await restored.state == reference }
        #expect(try await restored.propose(Self.submission(6)).acceptance != nil)
        await network.close()
    }

    @Test func leadershipIsHandedOverWithoutAnElectionTimeout() async throws {
        let network = Network()
        let replicas = try await Self.group(of: 3, voters: 3, on: network)
        await replicas[0].transferLeadership()
        #expect(await !replicas[0].status.isLeader)
        #expect(try await replicas[0].propose(Self.submission(1)).acceptance != nil)
        await network.close()
    }

    @Test func anAgentThatIsBeingStoppedHandsOverToo() async throws {
        let network = Network()
        let replicas = try await Self.group(of: 3, voters: 3, on: network)
        let stopping = Task {
            unsafe withUnsafeCurrentTask { task in unsafe task?.cancel() }
            await replicas[0].transferLeadership()
        }
        await stopping.value
        #expect(await !replicas[0].status.isLeader)
        await network.close()
    }

    @Test func theLogOfAnAgentThatKeptItsCommandsAloneBecomesTheGroupsBeginning() async throws {
        var state = ClusterState()
        let commands = (1...3).map(Self.submission)
        for command in commands { _ = state.apply(command) }
        let entries = try commands.enumerated().map { offset, command in
            LogEntry(index: UInt64(offset + 1), term: Term(rawValue: 1), command: try StateCoding.encode(command))
        }
        let store = InMemoryStateStore(StoredState(entries: entries))
        let network = Network()
        let replica = try await Self.replica(on: network, bootstraps: true, store: store)
        #expect(await replica.state == state)
        try await replica.propose(Self.submission(4))
        await replica.close()
        let again = try await Self.replica(on: network, bootstraps: true, store: store)
        #expect(await again.state.jobCount == 4)
        #expect(again.member == replica.member)
        await network.close()
    }
}
