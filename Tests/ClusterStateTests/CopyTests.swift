import JobModel
import ClusterState
import Foundation
import Testing

extension Bench {
    static let seal = ImageEncryptionInfo(key: 1, digest: String(repeating: "ab", count: 32))

    /// Takes an encrypted checkpoint on the node that runs job 1, and returns its generation.
    @discardableResult
    mutating func sealed(on node: Int, consumed: Duration = .seconds(5), at seconds: Double) -> CheckpointGeneration {
        apply(.checkpoint(.beginCheckpoint(job: Self.id(1), incarnation: job.incarnation, time: Self.at(seconds))))
        var entry = entry(consumed: consumed, at: seconds)
        entry.node = Self.nodeID(node)
        entry = CatalogEntry(
            generation: entry.generation,
            taken: entry.taken,
            node: entry.node,
            incarnation: entry.incarnation,
            frozen: entry.frozen,
            total: entry.total,
            raw: entry.raw,
            stored: entry.stored,
            consumed: consumed,
            completedIterations: entry.completedIterations,
            seal: Self.seal
        )
        apply(.checkpoint(.checkpointRecorded(job: Self.id(1), entry: entry, time: Self.at(seconds + 0.5))))
        return entry.generation
    }

    mutating func place(_ generation: CheckpointGeneration, on nodes: Int..., at seconds: Double) {
        let wanted = nodes.map(Self.nodeID)
        apply(.copy(.placeCopies(job: Self.id(1), generation: generation, nodes: wanted, time: Self.at(seconds))))
    }

    mutating func held(_ generation: CheckpointGeneration, by node: Int, at seconds: Double) {
        let command = Command.copy(
            .copyHeld(
                job: Self.id(1),
                generation: generation,
                node: Self.nodeID(node),
                time: Self.at(seconds)
            )
        )
        apply(command)
    }
}

struct CopyTests {
    @Test("lost run time is reported for a job that uses little CPU")
    func lostTime() throws {
        var bench = Bench.onNodeOne()
        let generation = bench.sealed(on: 1, consumed: .seconds(1), at: 10)
        bench.place(generation, on: 2, at: 11)
        bench.held(generation, by: 2, at: 12)
        bench.reading(.milliseconds(1300), at: 60)
        bench.lose(1, at: 100)
        let story = try #require(bench.decisions.last { $0.kind == .restarted })
        let since = try Bench.at(100) - #require(bench.job.checkpoint(generation)).taken
        #expect(story.sentence.hasSuffix("Up to \(since.text) of its work is repeated."))
    }

    @Test("a job whose node is lost resumes from a copy, on any live node")
    func lostNode() throws {
        var bench = Bench.onNodeOne()
        let generation = bench.sealed(on: 1, consumed: .seconds(50), at: 10)
        bench.place(generation, on: 2, at: 11)
        #expect(bench.job.checkpoint(generation)?.wantedCopies == [Bench.nodeID(2)])
        bench.held(generation, by: 2, at: 12)
        #expect(bench.job.checkpoint(generation)?.wantedCopies == [])
        bench.reading(.seconds(58), at: 60)
        bench.lose(1, at: 100)
        #expect(bench.job.state == .queued)
        #expect(bench.job.checkpoints.resumption?.generation == generation)
        #expect(bench.job.progress.ledger.total == .seconds(50))
        let story = try #require(bench.decisions.last { $0.kind == .restarted })
        #expect(
            story.sentence
                == "Node n1 is lost: no answer for 40 s. It resumes from checkpoint 1, which is on node n2. 8.0 s of CPU time is lost."
        )
        // Node 3 has no copy, and can fetch one.
        bench.assign(to: 3, at: 101)
        bench.begin(on: 3, at: 102)
        #expect(bench.job.task == .restore(bench.job.incarnation, from: generation))
    }

    @Test("declines of a copy are recorded until the node holds one")
    func declined() throws {
        var bench = Bench.onNodeOne()
        let generation = bench.sealed(on: 1, at: 10)
        func decline(_ node: Int, at seconds: Double) -> Command {
            let who = Bench.nodeID(node)
            return .copy(
                .copyDeclined(
                    job: Bench.id(1),
                    generation: generation,
                    node: who,
                    reason: "Full.",
                    time: Bench.at(seconds)
                )
            )
        }
        #expect(bench.refusal(decline(2, at: 11))?.code == .stale, "it was not asked")
        bench.place(generation, on: 2, 3, at: 11)
        bench.apply(decline(3, at: 12))
        bench.apply(decline(2, at: 13))
        bench.place(generation, on: 3, at: 80)
        bench.apply(decline(3, at: 90))
        let copies = try #require(bench.job.checkpoint(generation)?.copies)
        #expect(copies.declined == [Bench.nodeID(2), Bench.nodeID(3)] && copies.wanted == [])
        #expect(copies.declines.map(\.count) == [1, 2])
        #expect(copies.decline(of: Bench.nodeID(3))?.last == Bench.at(90))
        #expect(bench.decisions.count { $0.kind == .warned } == 2, "each of them is told of once")
        let stored = try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(bench.state))
        #expect(stored == bench.state)
        bench.place(generation, on: 2, 3, at: 200)
        bench.held(generation, by: 3, at: 201)
        bench.held(generation, by: 2, at: 202)
        #expect(bench.job.checkpoint(generation)?.copies?.declined == [])
        #expect(bench.job.checkpoint(generation)?.copies?.declines.isEmpty != false)
    }

    @Test("declines without a time, from older states, are read")
    func declinedBefore() throws {
        let text = #"{"holders": ["n1"], "wanted": [], "declined": ["n2"]}"#
        let copies = try JSONDecoder().decode(CheckpointCopies.self, from: Data(text.utf8))
        #expect(copies.declined == [Bench.nodeID(2)] && copies.decline(of: Bench.nodeID(2)) == nil)
    }

    @Test("an unencrypted checkpoint stays on its node")
    func unsealed() {
        var bench = Bench.onNodeOne()
        bench.checkpoint(on: 1, consumed: .seconds(5), at: 10)
        let wish = Command.copy(
            .placeCopies(
                job: Bench.id(1),
                generation: CheckpointGeneration(rawValue: 1),
                nodes: [Bench.nodeID(2)],
                time: Bench.at(11)
            )
        )
        #expect(bench.refusal(wish)?.message.contains("not encrypted") == true)
        bench.exited(.lost, at: 20)
        let elsewhere = Command.job(.assign(job: Bench.id(1), node: Bench.nodeID(2), reason: "r.", time: Bench.at(21)))
        #expect(bench.refusal(elsewhere)?.message.contains("on node n1 alone") == true)
    }

    @Test("the newest generation that outlives its node stays until a newer one does")
    func retention() {
        var bench = Bench.onNodeOne { $0.checkpoint.generations = 1 }
        let first = bench.sealed(on: 1, at: 10)
        bench.place(first, on: 2, at: 11)
        bench.held(first, by: 2, at: 12)
        let second = bench.sealed(on: 1, at: 20)
        bench.place(second, on: 2, at: 21)
        let third = bench.sealed(on: 1, at: 30)
        // The first is safe, the second is being copied, the third is the newest.
        #expect(bench.job.checkpoints.good.map(\.generation) == [first, second, third])
        bench.held(second, by: 2, at: 32)
        #expect(bench.job.checkpoints.good.map(\.generation) == [second, third])
        #expect(bench.job.checkpoint(first)?.state == .retiring)
        bench.place(third, on: 3, at: 33)
        bench.held(third, by: 3, at: 34)
        #expect(bench.job.checkpoints.good.map(\.generation) == [third])
    }

    @Test("a retired generation is gone when each holder has deleted its files")
    func retired() {
        var bench = Bench.onNodeOne { $0.checkpoint.generations = 1 }
        let first = bench.sealed(on: 1, at: 10)
        bench.place(first, on: 2, at: 11)
        bench.held(first, by: 2, at: 12)
        let second = bench.sealed(on: 1, at: 20)
        bench.place(second, on: 2, at: 21)
        bench.held(second, by: 2, at: 22)
        #expect(bench.refusal(.checkpoint(.checkpointRetired(job: Bench.id(1), generation: first))) != nil)
        for node in [2, 1] {
            bench.apply(
                .copy(.copyGone(job: Bench.id(1), generation: first, node: Bench.nodeID(node), time: Bench.at(23)))
            )
        }
        #expect(bench.job.checkpoint(first) == nil)
        let last = Command.copy(
            .copyGone(job: Bench.id(1), generation: second, node: Bench.nodeID(1), time: Bench.at(24))
        )
        bench.apply(last)
        let only = Command.copy(
            .copyGone(job: Bench.id(1), generation: second, node: Bench.nodeID(2), time: Bench.at(25))
        )
        #expect(bench.refusal(only)?.message.contains("the only copy") == true)
    }

    @Test("a damaged copy is dropped, and damage to the last one marks the generation")
    func damaged() {
        var bench = Bench.onNodeOne()
        let generation = bench.sealed(on: 1, at: 10)
        bench.place(generation, on: 2, at: 11)
        bench.held(generation, by: 2, at: 12)
        func damage(_ node: Int, at seconds: Double) -> Command {
            .copy(
                .copyDamaged(
                    job: Bench.id(1),
                    generation: generation,
                    node: Bench.nodeID(node),
                    reason: "region 3 does not open.",
                    time: Bench.at(seconds)
                )
            )
        }
        bench.apply(damage(1, at: 13))
        #expect(bench.job.checkpoint(generation)?.state == .complete)
        #expect(bench.job.checkpoint(generation)?.holders == [Bench.nodeID(2)])
        #expect(bench.decisions.last?.sentence.contains("It is still on node n2.") == true)
        bench.apply(damage(2, at: 14))
        #expect(bench.job.checkpoint(generation)?.state == .damaged)
    }

    @Test("a departing node drops its copies, but the last copy only by force")
    func leaving() {
        var bench = Bench.onNodeOne()
        let generation = bench.sealed(on: 1, at: 10)
        bench.exited(.lost, at: 20)
        let leave = Command.node(.nodeLeft(NodeDeparture(node: Bench.nodeID(1), time: Bench.at(21))))
        #expect(bench.refusal(leave)?.message.contains("only checkpoints") == true)
        bench.place(generation, on: 2, at: 22)
        bench.held(generation, by: 2, at: 23)
        bench.apply(leave)
        #expect(bench.job.checkpoint(generation)?.holders == [Bench.nodeID(2)])
        #expect(bench.job.checkpoints.resumption?.generation == generation)
    }

    @Test("a drain takes the job to another node with its work")
    func drained() {
        var bench = Bench.onNodeOne()
        let generation = bench.sealed(on: 1, consumed: .seconds(30), at: 10)
        bench.apply(.node(.drain(node: Bench.nodeID(1), restartsJobs: true, by: Bench.user, time: Bench.at(40))))
        bench.exited(.signalled(number: 9, isOutOfMemory: false), consumed: .seconds(31), at: 41)
        #expect(bench.job.state == .queued)
        #expect(bench.job.checkpoints.resumption?.generation == generation)
        #expect(bench.job.progress.ledger.total == .seconds(30))
    }

    @Test("a drain that interrupts a restore keeps the checkpoint usable")
    func drainedWhileItWasRestored() {
        var bench = Bench.onNodeOne()
        let generation = bench.sealed(on: 1, consumed: .seconds(30), at: 10)
        bench.exited(.lost, consumed: .seconds(31), at: 100)
        bench.assign(to: 1, at: 101)
        bench.begin(on: 1, at: 102)
        bench.apply(.node(.drain(node: Bench.nodeID(1), restartsJobs: true, by: Bench.user, time: Bench.at(103))))
        let failure = RestoreFailure(
            job: Bench.id(1),
            incarnation: bench.job.incarnation,
            generation: generation,
            reason: "the job is being stopped",
            isDamaged: false,
            time: Bench.at(104)
        )
        bench.apply(.checkpoint(.restoreFailed(failure)))
        #expect(bench.job.state == .queued && bench.job.request == nil)
        #expect(bench.job.checkpoints.resumption?.generation == generation)
        #expect(bench.job.progress.ledger.total == .seconds(30))
    }

    @Test("a requested restore that a drain interrupts continues elsewhere")
    func drainedWhileAUserHadItRestored() {
        var bench = Bench.onNodeOne()
        let first = bench.sealed(on: 1, consumed: .seconds(10), at: 10)
        _ = bench.sealed(on: 1, consumed: .seconds(30), at: 40)
        bench.apply(
            .checkpoint(.requestRestore(job: Bench.id(1), generation: first, by: Bench.user, time: Bench.at(50)))
        )
        bench.exited(.signalled(number: 9, isOutOfMemory: false), consumed: .seconds(31), at: 51)
        bench.assign(to: 1, at: 52)
        bench.begin(on: 1, at: 53)
        bench.apply(.node(.drain(node: Bench.nodeID(1), restartsJobs: true, by: Bench.user, time: Bench.at(54))))
        bench.exited(.signalled(number: 9, isOutOfMemory: false), at: 55)
        #expect(bench.job.state == .queued && bench.job.request == nil)
        #expect(
            bench.job.checkpoints.resumption?.generation == first && bench.job.checkpoints.resumption?.origin == .named
        )
        #expect(bench.job.progress.ledger.total == .seconds(10))
    }

    @Test("a job that is evicted with a checkpoint resumes automatically, without loss")
    func evicted() throws {
        var bench = Bench.onNodeOne()
        let away = Command.migration(.evictWithCheckpoint(job: Bench.id(1), time: Bench.at(20)))
        #expect(bench.refusal(away)?.message.contains("not being drained") == true)
        bench.apply(.node(.drain(node: Bench.nodeID(1), restartsJobs: false, by: Bench.user, time: Bench.at(19))))
        bench.apply(away)
        #expect(bench.job.task == .checkpoint(bench.job.incarnation, stops: true))
        #expect(bench.refusal(away) != nil, "it is asked once")
        var stayed = bench
        stayed.apply(.node(.undrain(node: Bench.nodeID(1), by: Bench.user, time: Bench.at(20))))
        #expect(stayed.job.task == .run(stayed.job.incarnation))
        let generation = bench.sealed(on: 1, consumed: .seconds(30), at: 21)
        #expect(bench.job.state == .queued)
        #expect(bench.job.checkpoints.resumption?.generation == generation)
        #expect(bench.job.progress.ledger.total == .seconds(30) && bench.job.progress.lost == .zero)
        #expect(
            bench.decisions.last?.sentence
                == "It was stopped with checkpoint 1, because node n1 is being drained. It resumes from checkpoint 1, which is on node n1."
        )
        bench.assign(to: 2, at: 22)
        bench.begin(on: 2, at: 23)
        #expect(bench.job.task == .restore(bench.job.incarnation, from: generation))
    }

    @Test("a preempted job stops with a checkpoint, and resumes from it")
    func preempted() throws {
        var bench = Bench.onNodeOne()
        let yield = Command.migration(
            .preempt(
                job: Bench.id(1),
                yieldsTo: Bench.id(9),
                reason: "big waits with a deadline and needs the room.",
                time: Bench.at(20)
            )
        )
        bench.apply(yield)
        #expect(bench.decisions.last?.kind == .preempted)
        #expect(bench.job.task == .checkpoint(bench.job.incarnation, stops: true))
        #expect(bench.refusal(yield) != nil, "it is asked once")
        let generation = bench.sealed(on: 1, consumed: .seconds(30), at: 21)
        #expect(bench.job.state == .queued && bench.job.request == nil)
        #expect(bench.job.progress.ledger.total == .seconds(30) && bench.job.progress.lost == .zero)
        #expect(
            bench.decisions.last?.sentence
                == "It was stopped with checkpoint 1, preempted by job \(Bench.id(9)). It resumes from checkpoint 1, which is on node n1."
        )
        bench.assign(to: 1, at: 22)
        bench.begin(on: 1, at: 23)
        #expect(bench.job.task == .restore(bench.job.incarnation, from: generation))
    }

    @Test("a user's stopping checkpoint overrides a preemption")
    func preemptedAndSuspended() {
        var bench = Bench.onNodeOne()
        bench.apply(.migration(.preempt(job: Bench.id(1), yieldsTo: Bench.id(9), reason: "Room.", time: Bench.at(20))))
        bench.apply(.checkpoint(.requestCheckpoint(job: Bench.id(1), stops: true, by: Bench.user, time: Bench.at(20))))
        bench.sealed(on: 1, at: 21)
        #expect(bench.job.state == .suspended)
    }

    @Test("a last checkpoint that fails lets the job run on, and is tried again later")
    func failedEviction() {
        var bench = Bench.onNodeOne()
        bench.apply(.node(.drain(node: Bench.nodeID(1), restartsJobs: false, by: Bench.user, time: Bench.at(19))))
        bench.apply(.migration(.evictWithCheckpoint(job: Bench.id(1), time: Bench.at(20))))
        bench.apply(
            .checkpoint(.beginCheckpoint(job: Bench.id(1), incarnation: bench.job.incarnation, time: Bench.at(20)))
        )
        bench.apply(
            .checkpoint(
                .checkpointFailed(
                    job: Bench.id(1),
                    generation: bench.job.checkpoints.lastGeneration,
                    reason: "It uses io_uring.",
                    isInterrupted: false,
                    time: Bench.at(21)
                )
            )
        )
        #expect(bench.job.state == .running && bench.job.request == nil)
        #expect(!bench.job.canEvictWithCheckpoint(at: Bench.at(30)))
        #expect(bench.job.canEvictWithCheckpoint(at: Bench.at(42)))
    }

    @Test("key rotation keeps the keys that checkpoints need")
    func keys() {
        var bench = Bench.onNodeOne { $0.checkpoint.generations = 1 }
        func key(_ number: UInt64, at seconds: Double, byteCount: Int = 32) -> Command {
            let secret = SecretBytes([UInt8](repeating: 1, count: byteCount))
            return .trust(
                .addCheckpointKey(
                    CheckpointKey(number: number, secret: secret, gossipKey: 1, time: Bench.at(seconds))
                )
            )
        }
        #expect(bench.refusal(key(2, at: 1))?.code == .stale)
        #expect(bench.refusal(key(1, at: 1, byteCount: 16))?.code == .invalid)
        bench.apply(key(1, at: 1))
        bench.sealed(on: 1, at: 10)
        bench.apply(key(2, at: 20))
        let later = 20 + 2 * 86400.0
        #expect(bench.state.surplusCheckpointKeys(at: Bench.at(later)) == [])
        bench.apply(.job(.requestCancel(job: Bench.id(1), grace: .zero, by: Bench.user, time: Bench.at(30))))
        bench.exited(.signalled(number: 9, isOutOfMemory: false), at: 31)
        #expect(bench.state.surplusCheckpointKeys(at: Bench.at(later)) == [], "the ended job keeps its checkpoint")
        bench.apply(.job(.prune(time: Bench.at(31) + JobRecord.checkpointKeepTime)))
        bench.apply(.checkpoint(.checkpointRetired(job: Bench.id(1), generation: CheckpointGeneration(rawValue: 1))))
        #expect(bench.state.surplusCheckpointKeys(at: Bench.at(40)) == [], "one may be under way")
        #expect(bench.state.surplusCheckpointKeys(at: Bench.at(later)) == [1])
        bench.apply(.trust(.dropCheckpointKeys(numbers: [1], time: Bench.at(later))))
        #expect(bench.state.checkpointKeys.map(\.number) == [2])
        #expect("\(bench.state.checkpointKeys)".contains("<32 secret bytes>"))
    }

    @Test("an agent alone has a key before its first job, and registers with it")
    func keyOfASingleNode() {
        var bench = Bench()
        func key(_ number: UInt64, gossipKey: UInt16) -> Command {
            let secret = SecretBytes([UInt8](repeating: 1, count: 32))
            return .trust(
                .addCheckpointKey(
                    CheckpointKey(number: number, secret: secret, gossipKey: gossipKey, time: Bench.at(0))
                )
            )
        }
        #expect(bench.state.nextCheckpointKey(gossipKey: 1) == 1)
        #expect(bench.refusal(key(2, gossipKey: 1))?.code == .stale)
        #expect(bench.state.version == ClusterState.oldestVersion, "what is refused raises nothing")
        bench.apply(key(1, gossipKey: 1))
        #expect(bench.state.version == 4)
        #expect(bench.state.nextCheckpointKey(gossipKey: 1) == nil)
        #expect(bench.refusal(.node(.registerNode(Bench.registration(1) { $0.speaks = 3 }))) != nil)
        bench.register(1)
        #expect(bench.state.nextCheckpointKey(gossipKey: 1) == nil, "the first gossip key brings no other")
        #expect(bench.state.nextCheckpointKey(gossipKey: 2) == 2)
        bench.apply(key(2, gossipKey: 2))
        #expect(bench.state.nextCheckpointKey(gossipKey: 2) == nil)
        #expect(bench.state.checkpointKeys.map(\.number) == [1, 2])
    }
}
