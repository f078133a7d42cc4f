import Checkpointing
import JobModel
import ClusterState
import ControlMessages
import LinuxSystem
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import SubsystemCore
@testable import Copies
@testable import Jobs
@testable import Replication
@testable import Secrets

/// Checkpoints that outlive their node, among agents whose disks and containers are twins.
@Suite(.timeLimit(.minutes(5)))
struct CheckpointReplicatorTests {
    private static func taken(_ job: JobID, on agents: [ClusterAgent]) async throws -> CatalogEntry {
        let before =
            await agents[0].replica.state.job(job)?.checkpoints.lastGeneration ?? CheckpointGeneration(rawValue: 0)
        var entry: CatalogEntry?
        try await ClusterBench.until {
            // Again where a leader was lost meanwhile, and the checkpoint with it.
            if let seen = await agents[0].replica.state.job(job), seen.state == .running, seen.request == nil,
                seen.checkpoints.newestGood.map({ $0.generation <= before }) ?? true
            {
                let (ada, time) = (UserID(rawValue: "ada"), WallClock.now())
                _ = try? await agents[0].replica.propose(
                    .checkpoint(.requestCheckpoint(job: job, stops: false, by: ada, time: time))
                )
            }
            entry = await agents[0].replica.state.job(job)?.checkpoints.newestGood
            return entry.map { $0.generation > before } ?? false
        }
        return try #require(entry)
    }

    /// A job that runs, and the agent that runs it.
    private static func running(
        _ name: String,
        replicas: Int = 1,
        on agents: [ClusterAgent]
    ) async throws -> (JobID, ClusterAgent) {
        let job = try await agents[0].submit(name, replicas: replicas)
        try await ClusterBench.until { await agents[0].replica.state.job(job)?.state == .running }
        let node = await agents[0].replica.state.job(job)?.node
        return (job, try #require(agents.first { $0.node == node }))
    }

    /// Waits until so many nodes have a generation, on their disks and in the catalog.
    private static func copied(
        _ job: JobID,
        _ generation: CheckpointGeneration,
        to count: Int,
        among agents: [ClusterAgent]
    ) async throws -> [ClusterAgent] {
        var holders: [ClusterAgent] = []
        try await ClusterBench.until {
            let known = await agents[0].replica.state.job(job)?.checkpoint(generation)?.holders ?? []
            for agent in agents {
                guard await agent.replica.state.job(job)?.checkpoint(generation)?.holders == known else { return false }
            }
            holders = agents.filter { known.contains($0.node) }
            return known.count == count
                && holders.allSatisfy { $0.images.generations(of: job).contains(generation.rawValue) }
        }
        return holders
    }

    @Test func `Workers with views copy a checkpoint between them, and keep it`() async throws {
        try await ClusterBench.withWorkers { leader, workers in
            let job = try await leader.submit("copied", replicas: 2, on: workers[0].node)
            let entry = try await Self.taken(job, on: [leader])
            _ = try await Self.copied(job, entry.generation, to: 3, among: [leader] + workers)
            for worker in workers {
                for _ in 1...2 { await worker.copies.sweep() }
                #expect(worker.images.generations(of: job) == [entry.generation.rawValue])
                #expect(try await worker.copies.unknownCheckpoints()?.isEmpty == true)
            }
        }
    }

    @Test func `A worker keeps an unrecorded checkpoint of a live job that its view lacks`() async throws {
        try await ClusterBench.withWorkers { leader, workers in
            let job = try await leader.submit("foreign", replicas: 0, on: leader.node)
            let entry = try await Self.taken(job, on: [leader])
            let unrecorded = try await leader.submit("other", replicas: 0, on: leader.node)
            let worker = workers[0]
            try await ClusterBench.until { await worker.copies.unknownJobs.all != nil }
            for id in [job, unrecorded] { worker.images.put(CheckpointRecord(entry, of: id)) }
            try await ClusterBench.until { worker.images.generations(of: job).isEmpty }
            for _ in 1...2 { await worker.copies.sweep() }
            #expect(try await worker.copies.unknownCheckpoints()?.map(\.job) == [unrecorded])
        }
    }

    @Test func `A worker refuses a checkpoint to a node that has no part in the job`() async throws {
        try await ClusterBench.withWorkers { leader, workers in
            let job = try await leader.submit("private", replicas: 0, on: workers[0].node)
            let entry = try await Self.taken(job, on: [leader])
            let request = CopyRequest(job: job, generation: entry.generation, digest: "", offset: 0, isUrgent: false)
            let failure = await #expect(throws: RPCFailure.self) {
                try await workers[0].copies.requireCheckpointAccess(of: workers[1].node, isOwned: false, for: request)
            }
            #expect(failure?.code == .forbidden)
        }
    }

    @Test("a checkpoint is copied to another node, and the job is restored from it when its own node is lost")
    func lostNode() async throws {
        try await ClusterBench.with(["a", "b", "c"], fencing: ClusterBench.shortFencing) { bench, agents in
            let (job, home) = try await Self.running("outlives", on: agents)
            let entry = try await Self.taken(job, on: agents)
            #expect(entry.seal != nil)
            let holders = try await Self.copied(job, entry.generation, to: 2, among: agents)
            let other = try #require(holders.first { $0.node != home.node })
            await home.kill()
            let rest = agents.filter { $0.node != home.node }
            var found: (record: JobRecord, container: SimulatedContainerHost.Container)?
            try await ClusterBench.until {
                guard let record = try await bench.leader(among: rest).replica.state.job(job), record.state == .running,
                    let place = rest.first(where: { $0.node == record.node })
                else { return false }
                found = place.host.container(ContainerKey(job: job, incarnation: record.incarnation)).map {
                    (record, $0)
                }
                return found != nil
            }
            let (record, restored) = try #require(found)
            // More than once where the processors were away for as long as a lease: then it was lost there, too, and
            // went wherever there was room.
            #expect(record.incarnation > Incarnation(rawValue: 1))
            if record.incarnation == Incarnation(rawValue: 2) {
                #expect(record.node == other.node, "it goes where a copy is")
            }
            #expect(restored.images != nil, "it was started anew")
        }
    }

    @Test("a checkpoint that an agent took while it was alone is copied as soon as there is another one")
    func takenAlone() async throws {
        let bench = ClusterBench()
        do {
            let first = try await bench.agent("a")
            // From the first moment on: no service of the agent has had its turn yet.
            #expect(await first.replica.state.checkpointKeys.map(\.number) == [1])
            let (job, _) = try await Self.running("early", on: [first])
            let entry = try await Self.taken(job, on: [first])
            #expect(entry.seal?.key == 1)
            #expect(await first.replica.state.isSingleNode, "another node has joined already")
            let second = try await bench.agent("b", seeds: ["a"])
            _ = try await Self.copied(job, entry.generation, to: 2, among: [first, second])
            // The key was made for the first gossip key, so that one brings no other.
            try await ClusterBench.until { await second.replica.state.keyring != nil }
            await first.leader.runAllControllers()
            #expect(await first.replica.state.checkpointKeys.map(\.number) == [1])
        } catch {
            await bench.end()
            throw error
        }
        await bench.end()
    }

    @Test("a checkpoint is copied while it is written, and those bytes are not sent again")
    func whileItIsWritten() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            let (job, home) = try await Self.running("growing", replicas: 2, on: agents)
            // Who knows the same chooses the same.
            try await ClusterBench.until { await home.replica.state.nodes.count { $0.state == .active } == 3 }
            let gate = home.images.holdStoring()
            async let taken = Self.taken(job, on: agents)
            // It is far from whole, and the others have all that there is.
            let others = agents.filter { $0.node != home.node }
            try await ClusterBench.until { others.allSatisfy { $0.images.comingBytes == 400_000 } }
            #expect(home.images.readOffsets.isEmpty)
            gate.open()
            let entry = try await taken
            _ = try await Self.copied(job, entry.generation, to: 3, among: agents)
            #expect(home.images.readOffsets.min() == 400_000, "\(home.images.readOffsets)")
        }
    }

    @Test("an early copy that is too large is deleted, and fetched when the checkpoint is complete")
    func tooMuchEarly() async throws {
        try await ClusterBench.with(["a", "b"]) { _, agents in
            let (job, home) = try await Self.running("large", on: agents)
            let other = try #require(agents.first { $0.node != home.node })
            other.images.boundEarly(300_000)
            let gate = home.images.holdStoring()
            async let taken = Self.taken(job, on: agents)
            try await ClusterBench.until { other.log.text.contains("checkpoint.early.declined") }
            try await ClusterBench.until { other.images.comingBytes == 0 }
            #expect(home.images.readOffsets.isEmpty)
            gate.open()
            let entry = try await taken
            _ = try await Self.copied(job, entry.generation, to: 2, among: agents)
            #expect(home.images.readOffsets.min() == 0)
        }
    }

    @Test("an early copy is deleted if its checkpoint is abandoned or assigned to other nodes")
    func earlyForNothing() async throws {
        try await ClusterBench.$earlyTimeout.withValue(.seconds(2)) { try await giveUpEarlyCopy() }
    }

    private func giveUpEarlyCopy() async throws {
        try await ClusterBench.with(["a", "b"]) { _, agents in
            let (job, home) = try await Self.running("vain", on: agents)
            let other = try #require(agents.first { $0.node != home.node })
            let gate = home.images.holdStoring()
            home.images.failStoring("planted")
            async let taken = Self.taken(job, on: agents)
            try await ClusterBench.until { other.images.comingBytes == 400_000 }
            gate.open()
            let entry = try await taken
            #expect(entry.generation.rawValue > 1)
            _ = try await Self.copied(job, entry.generation, to: 2, among: agents)
            try await ClusterBench.until { other.images.comingBytes == 0 }
            #expect(other.images.generations(of: job) == [entry.generation.rawValue])
        }
    }

    @Test("a node without a copy fetches one for a restore, and then has it")
    func fetchedForRestore() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            let (job, home) = try await Self.running("fetched", on: agents)
            let entry = try await Self.taken(job, on: agents)
            let holders = try await Self.copied(job, entry.generation, to: 2, among: agents)
            let third = try #require(agents.first { agent in !holders.contains { $0.node == agent.node } })
            // The leader may take it for one too many at once.
            let removals = third.images.holdRemoving()
            try await third.copies.fetchIfMissing(job, entry.generation)
            #expect(third.images.generations(of: job) == [entry.generation.rawValue])
            removals.open()
            try await ClusterBench.until {
                await home.replica.state.job(job)?.checkpoint(entry.generation)?.holders.contains(third.node) == true
                    || third.images.generations(of: job).isEmpty
            }
        }
    }

    @Test("a node that cannot take a copy declines it, and another one gets it")
    func declined() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            let (job, home) = try await Self.running("declined", on: agents)
            let others = agents.filter { $0.node != home.node }
            // Whichever is asked first has no room.
            for other in others { other.images.refuseIncoming("no room") }
            let entry = try await Self.taken(job, on: agents)
            try await ClusterBench.until {
                await agents[0].replica.state.job(job)?.checkpoint(entry.generation)?.copies?.declined.count == 2
            }
            // The next generation is asked for anew, and there is room by now.
            for other in others { other.images.refuseIncoming(nil) }
            let next = try await Self.taken(job, on: agents)
            _ = try await Self.copied(job, next.generation, to: 2, among: agents)
        }
    }

    @Test("a copy beyond its owner's share of the disk is declined")
    func beyondShare() async throws {
        try await ClusterBench.$requireSpace.withValue({ _ in throw CancellationError() }) {
            try await declineForShare()
        }
    }

    private func declineForShare() async throws {
        try await ClusterBench.with(["a", "b"]) { _, agents in
            let (job, home) = try await Self.running("greedy", on: agents)
            let other = try #require(agents.first { $0.node != home.node })
            let entry = try await Self.taken(job, on: agents)
            try await ClusterBench.until {
                await home.replica.state.job(job)?.checkpoint(entry.generation)?.copies?.declined == [other.node]
            }
        }
    }

    @Test("a node that can reach no holder declines after some tries, and another one gets the copy")
    func unreachable() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { bench, agents in
            let (job, home) = try await Self.running("unreachable", on: agents)
            let others = agents.filter { $0.node != home.node }
            for other in others { bench.network.cutCopies(to: other.node) }
            let entry = try await Self.taken(job, on: agents)
            var asked: NodeID?
            try await ClusterBench.until {
                asked = await home.replica.state.job(job)?.checkpoint(entry.generation)?.wantedCopies.first
                return asked != nil
            }
            let other = try #require(others.first { $0.node != asked })
            bench.network.cutCopies(to: other.node, false)
            let holders = try await Self.copied(job, entry.generation, to: 2, among: agents)
            #expect(Set(holders.map(\.node)) == [home.node, other.node])
            let told = await home.replica.state.job(job)?.checkpoint(entry.generation)?.copies
            #expect(told?.declines.map(\.node) == asked.map { [$0] })
        }
    }

    @Test("scrubbing finds a damaged byte, and the copy is replaced")
    func scrubbed() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            let (job, home) = try await Self.running("scrubbed", on: agents)
            let entry = try await Self.taken(job, on: agents)
            let holders = try await Self.copied(job, entry.generation, to: 2, among: agents)
            let other = try #require(holders.first { $0.node != home.node })
            other.images.damageData(job, entry.generation.rawValue, "region 3 does not open")
            try await ClusterBench.until { other.log.text.contains("checkpoint.damaged") }
            _ = try await Self.copied(job, entry.generation, to: 2, among: agents)
            #expect(await home.replica.state.job(job)?.checkpoint(entry.generation)?.state == .complete)
        }
    }

    @Test("damage is found without a quorum, and reported when the quorum returns")
    func damagedWithoutQuorum() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { bench, agents in
            let (job, home) = try await Self.running("cut", on: agents)
            let entry = try await Self.taken(job, on: agents)
            let holders = try await Self.copied(job, entry.generation, to: 2, among: agents)
            let other = try #require(holders.first { $0.node != home.node })
            try await ClusterBench.until {
                await other.replica.state.job(job)?.checkpoint(entry.generation)?.holders.count == 2
            }
            for agent in agents { bench.network.cut(from: other.node, to: agent.node) }
            let hasOtherCopy = await other.copies.actOnDamage(job, entry.generation, reason: "region 3 does not open")
            #expect(hasOtherCopy)
            let report = try #require(await other.copies.damageReports.values.first)
            for agent in agents { bench.network.cut(from: other.node, to: agent.node, false) }
            #expect(await report.value)
            #expect(await home.replica.state.job(job)?.checkpoint(entry.generation)?.state == .complete)
        }
    }

    @Test("a bad copy costs the restore nothing but another fetch")
    func damagedAtRestore() async throws {
        try await ClusterBench.with(["a", "b"]) { _, agents in
            let (job, home) = try await Self.running("damaged", on: agents)
            let entry = try await Self.taken(job, on: agents)
            _ = try await Self.copied(job, entry.generation, to: 2, among: agents)
            home.images.damageData(job, entry.generation.rawValue, "region 7 does not open")
            let record = try #require(await agents[0].replica.state.job(job))
            home.host.end(ContainerKey(job: job, incarnation: record.incarnation), .lost)
            try await ClusterBench.until {
                let now = await agents[0].replica.state.job(job)
                return now?.state == .running && now?.incarnation == Incarnation(rawValue: 2)
            }
            let restored = agents.contains {
                $0.host.container(ContainerKey(job: job, incarnation: Incarnation(rawValue: 2)))?.images != nil
            }
            #expect(restored, "it was started anew although a good copy was there")
        }
    }

    @Test("an interrupted copy resumes from any holder")
    func interrupted() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            let (job, _) = try await Self.running("interrupted", on: agents)
            let entry = try await Self.taken(job, on: agents)
            let holders = try await Self.copied(job, entry.generation, to: 2, among: agents)
            let third = try #require(agents.first { agent in !holders.contains { $0.node == agent.node } })
            for holder in holders { holder.images.failReading("the disk is busy") }
            let before = holders.map(\.images.readOffsets.count)
            try await third.copies.fetchIfMissing(job, entry.generation)
            let asked = zip(holders, before).flatMap { holder, count in holder.images.readOffsets.dropFirst(count) }
            #expect(asked.count { $0 == 0 } == 1, "it began anew: \(asked)")
            #expect(asked.count >= 4)
        }
    }

    @Test("files that do not match the catalog are rejected")
    func exchanged() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            let (job, home) = try await Self.running("exchanged", on: agents)
            let entry = try await Self.taken(job, on: agents)
            let holders = try await Self.copied(job, entry.generation, to: 2, among: agents)
            let third = try #require(agents.first { agent in !holders.contains { $0.node == agent.node } })
            home.images.exchange(job, entry.generation.rawValue)
            try await third.copies.fetchIfMissing(job, entry.generation)
            #expect(third.log.text.contains("does not match the catalog"))
            for holder in holders where holder.node != home.node {
                holder.images.exchange(job, entry.generation.rawValue)
            }
            try await third.images.remove(job: job, generation: entry.generation)
            await #expect(throws: RestoreProblem.self) { try await third.copies.fetchIfMissing(job, entry.generation) }
        }
    }

    @Test("a holder that sent wrong bytes reads its own copy at once, and gets a good one")
    func selfChecked() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            let (job, _) = try await Self.running("blamed", on: agents)
            let entry = try await Self.taken(job, on: agents)
            let holders = try await Self.copied(job, entry.generation, to: 2, among: agents)
            let third = try #require(agents.first { agent in !holders.contains { $0.node == agent.node } })
            // Whichever is asked first.
            let first = try #require(entry.holders.first.flatMap { node in holders.first { $0.node == node } })
            first.images.rot(job, entry.generation)
            try await third.copies.fetchIfMissing(job, entry.generation)
            try await ClusterBench.until { first.log.text.contains("checkpoint.damaged") }
            _ = try await Self.copied(job, entry.generation, to: 2, among: agents)
            #expect(await third.replica.state.job(job)?.checkpoint(entry.generation)?.state == .complete)
        }
    }

    @Test("an index that no such image can have is refused before it is kept")
    func longIndex() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            let (job, _) = try await Self.running("long", on: agents)
            let entry = try await Self.taken(job, on: agents)
            let holders = try await Self.copied(job, entry.generation, to: 2, among: agents)
            let third = try #require(agents.first { agent in !holders.contains { $0.node == agent.node } })
            let first = try #require(entry.holders.first.flatMap { node in holders.first { $0.node == node } })
            first.images.announceIndex(of: 34 << 20)
            try await third.copies.fetchIfMissing(job, entry.generation)
            #expect(third.log.text.contains("more than the limit for a checkpoint of this size"))
        }
    }

    @Test("checkpoints get another key when the gossip does, and what was sealed before stays readable")
    func rotated() async throws {
        try await ClusterBench.with(["a", "b"]) { _, agents in
            try await ClusterBench.until {
                guard let stored = await agents[0].replica.state.keyring else { return false }
                var keyring = try GossipKeyring.decode(stored.secret.bytes.span)
                try keyring.use(try keyring.addRandomKey())
                let next = StoredKeyring(
                    version: stored.version + 1,
                    secret: SecretBytes(keyring.encoded()),
                    time: WallClock.now()
                )
                return try await agents[0].replica.propose(.trust(.setKeyring(next))).acceptance != nil
            }
            // A voter that goes brings a key too.
            try await ClusterBench.until {
                await Set(agents[1].replica.state.checkpointKeys.map(\.gossipKey)).count == 2
            }
            let keys = await agents[1].replica.state.checkpointKeys
            let secrets = try keys.map { try #require(agents[0].base.keys.decrypt($0)).secret }
            #expect(secrets[0] != secrets[1])
        }
    }

    @Test("a retired checkpoint is deleted on every node")
    func retired() async throws {
        try await ClusterBench.with(["a", "b"]) { _, agents in
            let (job, _) = try await Self.running("retired", on: agents)
            var last = CheckpointGeneration(rawValue: 0)
            for _ in 0..<4 {
                last = try await Self.taken(job, on: agents).generation
                _ = try await Self.copied(job, last, to: 2, among: agents)
            }
            try await ClusterBench.until {
                agents.allSatisfy { $0.images.generations(of: job) == [last.rawValue - 1, last.rawValue] }
            }
            try await ClusterBench.until {
                let cancel = Command.job(
                    .requestCancel(
                        job: job,
                        grace: .zero,
                        by: UserID(rawValue: "ada"),
                        time: WallClock.now()
                    )
                )
                return try await agents[0].replica.propose(cancel).acceptance != nil
            }
            try await ClusterBench.until {
                let isKept = await agents[0].replica.state.job(job)?.keepsCheckpoint == true
                return isKept && agents.allSatisfy { $0.images.generations(of: job) == [last.rawValue] }
            }
            try await ClusterBench.until {
                let time = WallClock.now()
                let removal = CheckpointRemoval(job: job, generation: last, isForced: true, by: Bench.user, time: time)
                _ = try await agents[0].replica.propose(.checkpoint(.removeCheckpoint(removal)))
                _ = try await agents[0].replica.propose(.trash(.emptyTrash(items: [1], by: Bench.user, time: time)))
                return await agents[0].replica.state.job(job)?.keepsCheckpoint != true
            }
            try await ClusterBench.until {
                let isEmpty = agents.allSatisfy { $0.images.generations(of: job).isEmpty }
                return await agents[0].replica.state.job(job)?.checkpoints.catalog.isEmpty == true && isEmpty
            }
        }
    }

    @Test("a node over its limit deletes the oldest unneeded checkpoints")
    func bounded() async throws {
        try await ClusterBench.with(["a", "b"]) { _, agents in
            let (job, home) = try await Self.running("bounded", on: agents)
            for _ in 0..<2 {
                let entry = try await Self.taken(job, on: agents)
                _ = try await Self.copied(job, entry.generation, to: 2, among: agents)
            }
            home.images.bound(.mebibytes(30))
            try await ClusterBench.until { agents.allSatisfy { $0.images.generations(of: job) == [2] } }
            // The last one stays, although it is too much as well.
            home.images.bound(.mebibytes(1))
            await home.copies.sweep()
            #expect(await home.replica.state.job(job)?.checkpoints.newestGood?.generation.rawValue == 2)
        }
    }

    @Test("a node deletes copies that are not assigned to it")
    func strays() async throws {
        try await ClusterBench.with(["a", "b"]) { _, agents in
            let (job, home) = try await Self.running("strays", on: agents)
            let entry = try await Self.taken(job, on: agents)
            _ = try await Self.copied(job, entry.generation, to: 2, among: agents)
            let stray = try #require(agents.first { $0.node != home.node })
            var record = try #require(stray.images.record(job, entry.generation.rawValue))
            record.generation = CheckpointGeneration(rawValue: 77)
            record.job = JobID(rawValue: "nobodysjob12")
            // From then on it counts as a job that was purged.
            try await ClusterBench.until { await stray.copies.unknownJobs.all != nil }
            stray.images.put(record)
            try await ClusterBench.until { stray.images.generations(of: record.job).isEmpty }
            #expect(stray.images.generations(of: job) == [entry.generation.rawValue])
        }
    }
}
