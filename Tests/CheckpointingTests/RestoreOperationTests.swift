import Checkpointing
import ClusterModel
import Testing

struct RestoreOperationTests {
    private func operation(after events: RestoreEvent...) -> RestoreOperation {
        var restore = RestoreOperation(stored(7), now: origin)
        for event in events {
            _ = restore.drainEffects()
            restore.receive(event, now: origin)
        }
        return restore
    }

    private func effects(of restore: RestoreOperation) -> [RestoreEffect] {
        var restore = restore
        return restore.drainEffects()
    }

    @Test("a good image runs after verifying and extracting it")
    func restores() {
        #expect(effects(of: operation()) == [.verify])
        #expect(effects(of: operation(after: .verified)) == [.extract])
        #expect(effects(of: operation(after: .verified, .extracted)) == [.restore])
        let restore = operation(after: .verified, .extracted, .restored)
        #expect(effects(of: restore) == [.restoreQuota, .removeWorkFiles, .finished(.running)])
        #expect(restore.deadline == nil)
    }

    @Test("a damaged image is marked, and is given up after cleaning up")
    func damaged() {
        let damage = RestoreEvent.failed(during: .extracting, .damaged(reason: "region 3"))
        #expect(effects(of: operation(after: .verified, damage)) == [.markDamaged(reason: "region 3"), .cleanUp])
        #expect(effects(of: operation(after: .verified, damage, .cleanedUp)) == [.finished(.unusable("region 3"))])
    }

    @Test("what CRIU refuses is tried once more, then given up without being marked")
    func refused() {
        var restore = operation()
        for last in [RestoreEffect.verify, .finished(.unusable("pid taken"))] {
            for event in [.verified, .extracted] as [RestoreEvent] { restore.receive(event, now: origin) }
            _ = restore.drainEffects()
            restore.receive(.failed(during: .restoring, .refused(reason: "pid taken")), now: origin)
            restore.receive(.cleanedUp, now: origin)
            #expect(restore.drainEffects() == [.cleanUp, last])
        }
    }

    @Test("a lack of space gives no checkpoint up")
    func unavailable() {
        let restore = operation(
            after: .verified,
            .failed(during: .extracting, .unavailable(reason: "full")),
            .cleanedUp
        )
        #expect(effects(of: restore) == [.finished(.blocked("full"))])
    }

    @Test("three other copies are tried for a damaged one")
    func otherCopies() {
        var policy = RestorePolicy()
        var situation = RestorePolicy.Situation()
        #expect(policy.step(after: .unusable("bad"), in: situation) == .giveUp("bad"))
        situation.hasOtherCopy = true
        for _ in 0..<3 { #expect(policy.step(after: .unusable("bad"), in: situation) == .fetchOtherCopy) }
        #expect(policy.step(after: .unusable("bad"), in: situation) == .giveUp("bad"))
    }

    @Test("a blocked job waits with its checkpoint, unless its agent stops or another node may serve")
    func blocked() {
        var policy = RestorePolicy()
        var situation = RestorePolicy.Situation()
        let step = policy.step(after: .blocked("no room"), in: situation)
        #expect(step == .wait("no room", nil))
        #expect(
            policy.step(after: .lacksMount("gone", .mountMissing), in: situation) == .decline("gone", .mountMissing)
        )
        situation.isStopping = true
        #expect(policy.step(after: .blocked("no room"), in: situation) == .leave)
    }

    @Test("a clean-up is repeated until it is done, and answers that come late change nothing")
    func cleansUp() throws {
        var restore = operation()
        for event in [.verified, .extracted] as [RestoreEvent] { restore.receive(event, now: origin) }
        _ = restore.drainEffects()
        var now = try #require(restore.deadline)
        restore.tick(now: now)
        #expect(restore.drainEffects() == [.cleanUp])
        restore.receive(.restored, now: now)
        #expect(restore.drainEffects().isEmpty)
        var cleanUps = 0
        for _ in 0..<10 {
            now = try #require(restore.deadline)
            restore.tick(now: now)
            cleanUps += restore.drainEffects().count { $0 == .cleanUp }
        }
        #expect(cleanUps == 10)
        restore.receive(.cancelled(reason: "the job was cancelled"), now: now)
        restore.receive(.cleanedUp, now: now)
        #expect(restore.drainEffects() == [.finished(.blocked("the job was cancelled"))])
    }

    @Test("random failures: it ends, and never two attempts at once", arguments: 1...200 as ClosedRange<UInt64>)
    func randomWalk(seed: UInt64) throws {
        var generator = SeededGenerator(seed: seed)
        var restore = operation()
        var now = origin
        var mayExist = false
        var pending: RestoreEvent?
        var outcome: RestoreOutcome?
        for _ in 0..<10_000 where outcome == nil {
            for effect in restore.drainEffects() {
                let chance = Int.random(in: 0..<8, using: &generator)
                func answer(_ event: RestoreEvent) {
                    switch chance {
                    case 0: pending = .failed(during: restore.phase, .damaged(reason: "d"))
                    case 1: pending = .failed(during: restore.phase, .refused(reason: "r"))
                    case 2: pending = nil
                    default: pending = event
                    }
                }
                switch effect {
                case .verify:
                    #expect(!mayExist)
                    answer(.verified)
                case .extract: answer(.extracted)
                case .restore:
                    #expect(!mayExist)
                    mayExist = true
                    answer(.restored)
                case .cleanUp:
                    answer(.cleanedUp)
                    if pending == .cleanedUp { mayExist = false }
                case .finished(let end): outcome = end
                case .restoreQuota, .markDamaged, .removeWorkFiles, .warn: break
                }
            }
            if let event = pending {
                pending = nil
                restore.receive(event, now: now)
            } else if let deadline = restore.deadline {
                now = max(now, deadline)
                restore.tick(now: now)
            }
        }
        switch try #require(outcome) {
        case .running: #expect(mayExist)
        default: #expect(!mayExist)
        }
    }
}
