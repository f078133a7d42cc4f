import ClusterState
import JobModel
import Testing

struct GangCheckpointTests {
    @Test func aCheckpointCountsOnlyWhenAllHaveLockedAndStored() {
        var bench = GangCheckpointBench()
        bench.requestCheckpoint()
        for number in 0...1 { bench.reachBarrier(number) }
        #expect(bench.members.map(\.checkpoints.barrier) == [.reached, .reached, nil])
        let isLockedAgain = bench.reachBarrier(1)
        #expect(!isLockedAgain)
        bench.reachBarrier(2)
        #expect(bench.members.map(\.checkpoints.barrier) == [.open, .open, .open])
        for number in 0...1 { bench.storePart(number) }
        #expect(bench.generations == [] && bench.members.flatMap(\.checkpoints.good).isEmpty)
        bench.storePart(2)
        #expect(bench.gang.state == .running && bench.gang.request == nil)
        #expect(bench.gang.checkpoints.newestGood?.raw == .mebibytes(30))
        #expect(bench.state.listedCheckpoints(of: bench.gang).map(\.holders.count) == [3])
    }

    @Test func aFailedDumpEndsNoMember() {
        var bench = GangCheckpointBench()
        bench.preempt()
        for number in [0, 1, 2, 0] { bench.step(number) }
        bench.failDump(1)
        bench.storePart(2)
        #expect(bench.gang.state == .running && bench.gang.request == nil)
        #expect(bench.members.map(\.state) == [.running, .running, .running])
        #expect(bench.members.flatMap(\.checkpoints.catalog).map(\.state) == [.retiring, .retiring])
    }

    @Test(arguments: [false, true]) func preemptionAndShutdownLoseNoWork(isShutdown: Bool) {
        var bench = GangCheckpointBench()
        for number in 0...2 { bench.work(number) }
        let shutdown = Command.checkpoint(.stopForShutdown(job: bench.members[2].id, time: bench.now))
        if isShutdown { bench.apply(shutdown) } else { bench.preempt() }
        bench.settle()
        #expect(bench.gang.state == .queued && bench.resumptions == [1, 1, 1])
        bench.run()
        #expect(bench.gang.state == .running && bench.gang.attempts.retriesUsed == 0)
        #expect(bench.gang.progress.ledger.total == .seconds(30) && bench.gang.progress.lost == .zero)
    }

    @Test func theLastGenerationWithCopiesOfAllPartsIsKeptAndRestored() {
        var bench = GangCheckpointBench { $0.checkpoint.generations = 1 }
        bench.checkpoint()
        bench.work(0)
        for _ in 2...3 { bench.checkpoint(copying: [0, 1]) }
        #expect(bench.generations == [1, 3])
        let release = CheckpointRelease(
            job: bench.members[0].id,
            generation: CheckpointGeneration(rawValue: 1),
            node: Bench.nodeID(1),
            reason: "Full.",
            time: bench.now
        )
        bench.apply(.checkpoint(.releaseCheckpoint(release)))
        bench.lose(3)
        bench.settle()
        #expect(bench.resumptions == [1, 1, 1] && bench.gang.progress.lost == .seconds(10))
    }

    @Test func aGangWaitsForTheOnlyHolderOfAPart() {
        var bench = GangCheckpointBench()
        bench.checkpoint(copying: [])
        bench.lose(3)
        bench.run()
        #expect(bench.state.unavailableCheckpointNodes(for: bench.gang) == [Bench.nodeID(3)])
        bench.register(3)
        #expect(bench.state.unavailableCheckpointNodes(for: bench.gang).isEmpty && bench.resumptions == [1, 1, 1])
    }

    @Test(arguments: [false, true]) func oneFailedRestoreDecidesForAll(hasExternalCause: Bool) {
        var bench = GangCheckpointBench()
        for _ in 1...2 { bench.checkpoint() }
        bench.kill(0)
        bench.settle()
        bench.place()
        for number in [0, 1, 2, 0, 1, 2, 0] { bench.step(number) }
        bench.failRestore(1, hasExternalCause: hasExternalCause)
        bench.settle()
        #expect(bench.resumptions == (hasExternalCause ? [2, 2, 2] : [1, 1, 1]))
        #expect(bench.gang.message.contains("Member 1 on node n2: It failed."))
    }

    @Test func aRestoreThatTimesOutNamesTheLateMemberAndKeepsTheCheckpoint() {
        var bench = GangCheckpointBench()
        bench.preempt()
        bench.settle()
        for _ in 1...30 {
            bench.place()
            for number in [0, 1, 2, 0, 1] { bench.step(number) }
            bench.apply(.gang(.expireStart(job: bench.gang.id, attempt: bench.gang.incarnation, time: bench.now)))
            bench.settle()
        }
        #expect(bench.gang.state == .queued && bench.resumptions == [1, 1, 1])
        #expect(bench.gang.message.contains("Member 2 on node n3"))
    }

    @Test func retriesRollBackFurtherEachTime() {
        var bench = GangCheckpointBench { $0.retries.limit = 3 }
        for _ in 1...2 { bench.checkpoint() }
        for expected: UInt32? in [2, 1, nil] {
            bench.exit(0, .exited(code: 1))
            bench.settle()
            #expect(bench.gang.state == .queued && bench.resumptions == [expected, expected, expected])
            bench.run()
        }
    }

    @Test func aCheckpointWaitsForAMigrationAndFailsAfterAMemberHasCompleted() {
        var bench = GangCheckpointBench()
        let member = bench.members[1].id
        let order = MigrationOrder(job: member, to: Bench.nodeID(4), by: nil, reason: "Drain.", time: bench.now)
        bench.apply(.migration(.beginMigration(order)))
        bench.requestCheckpoint()
        #expect(bench.gang.state == .running)
        bench.apply(.migration(.abortMigration(job: member, number: 1, reason: "no", declinedBy: nil, time: bench.now)))
        #expect(bench.gang.state == .checkpointing)
        bench.exit(2, .exited(code: 0))
        #expect(bench.gang.state == .running && bench.gang.checkpoints.failures == 1)
    }

    @Test(arguments: 1...8 as ClosedRange<UInt64>) func randomFaultsNeverMixGenerationsOrStopTheGang(
        seed: UInt64
    ) throws {
        var generator = SeededGenerator(seed: seed)
        var bench = GangCheckpointBench()
        for step in 0..<400 {
            bench.disturb(using: &generator)
            try #require(bench.violation == nil, "step \(step)")
        }
        for node in 1...4 { bench.register(node) }
        bench.run()
        if bench.gang.state == .suspended { bench.restore(bench.generations.isEmpty ? .beginning : nil) }
        bench.run()
        try #require(bench.gang.state == .running, "\(bench.gang.message)")
        for number in 0...2 { bench.exit(number, .exited(code: 0)) }
        #expect(bench.gang.state == .completed && bench.gang.checkpoints.catalog.isEmpty && bench.violation == nil)
    }
}

extension GangCheckpointBench {
    /// One step of a node or the leader, or one fault.
    fileprivate mutating func disturb(using generator: inout SeededGenerator) {
        let (number, node) = (Int.random(in: 0...2, using: &generator), Int.random(in: 1...4, using: &generator))
        let (member, flag) = (members[number], Bool.random(using: &generator))
        switch Int.random(in: 0..<100, using: &generator) {
        case 0: kill(number)
        case 1: lose(node)
        case 2: failDump(number, isInterrupted: flag)
        case 3: failRestore(number, hasExternalCause: flag)
        case 4: damage(number)
        case 5: preempt()
        case 6: requestCheckpoint(stops: flag)
        case 7: restore()
        case 8: apply(.checkpoint(.stopForShutdown(job: member.id, time: now)))
        case 9..<19: apply(.checkpoint(.beginCheckpoint(job: member.id, incarnation: member.incarnation, time: now)))
        case 19..<25: register(node)
        case 25..<35: copy(number, to: node)
        case 35..<40: work(number)
        case 40..<50: place()
        default: step(number)
        }
    }

    fileprivate var violation: String? {
        let (gang, members) = (gang, members)
        if gang.state == .failed { return "it has failed: \(gang.message)" }
        if gang.state == .queued, gang.progress.ledger.total != members.reduce(.zero, { $0 + $1.progress.ledger.total })
        {
            return "the ledgers differ"
        }
        for member in members {
            if member.state == .queued || member.state == .restoring,
                gang.state.mayHaveContainer || gang.state == .queued,
                member.checkpoints.resumption != gang.checkpoints.resumption
            {
                return "generations are mixed"
            }
            if member.state == .checkpointing, gang.state != .checkpointing { return "a member stays locked" }
            if member.checkpoints.barrier == .open, members.contains(where: { $0.checkpoints.barrier == .reached }) {
                return "the barrier is half open"
            }
            if gang.checkpoints.good.contains(where: { member.checkpoint($0.generation)?.state != .complete }) {
                return "a generation counts without all its parts"
            }
            for part in member.checkpoints.catalog
            where part.state != .retiring && gang.checkpoint(part.generation) == nil {
                if part.state != .partial || member.state != .checkpointing { return "a part is left over" }
            }
        }
        return nil
    }
}
