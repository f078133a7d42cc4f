import Checkpointing
import ClusterModel
import Testing

/// The state machines of a migration's source and destination.
struct MigrationOperationTests {
    private static let start = ContinuousClock().systemEpoch
    private static let request = MigrationSourceRequest(
        job: JobID(rawValue: "job1aaaaaaaa"),
        number: 1,
        incarnation: Incarnation(rawValue: 1)
    )

    /// Delivers events a second apart, and returns all effects.
    private func reportFailure(
        _ operation: inout MigrationSourceOperation,
        _ events: [MigrationSourceEvent]
    ) -> [MigrationSourceEffect] {
        var effects = operation.drainEffects()
        for event in events {
            operation.receive(event, now: Self.start + .seconds(1))
            effects += operation.drainEffects()
        }
        return effects
    }

    private static let untilMarked: [MigrationSourceEvent] = [
        .prepared, .frozen, .dumped, .layerCaptured, .markerWritten,
    ]

    @Test func theSourceHandsOverAndReleasesItsContainer() {
        var operation = MigrationSourceOperation(Self.request, now: Self.start)
        let effects = reportFailure(&operation, Self.untilMarked + [.handedOver, .released, .stopped])
        #expect(
            effects == [
                .prepare, .freeze, .liftQuota, .dump, .captureLayer, .mark, .serve,
                .handOver(downtime: .zero), .serve, .stopServing, .stop, .removeWorkFiles, .finished(.released),
            ]
        )
    }

    @Test func aLockThatAppearsAtTheFreezeTurnsPostCopyOff() {
        var request = Self.request
        request.usesPostCopy = true
        var operation = MigrationSourceOperation(request, now: Self.start)
        #expect(
            reportFailure(&operation, [.prepared, .frozenWithLocks]) == [
                .prepare, .freeze, .cancelDump, .restoreQuota, .thaw, .removeWorkFiles,
            ]
        )
        var cancelled = operation
        #expect(reportFailure(&cancelled, [.cancelled(reason: "stop"), .thawed]) == [.giveUp(reason: "stop")])
        #expect(
            reportFailure(&operation, [.thawed, .prepared, .frozenWithLocks]) == [.prepare, .freeze, .liftQuota, .dump]
        )
        #expect(!operation.request.usesPostCopy)
    }

    /// If any step before the hand-over fails or times out, the container is thawed and the abort is proposed.
    @Test(arguments: 0..<4, [true, false])
    func beforeTheHandOverAFailureThaws(_ step: Int, isSilent: Bool) {
        var operation = MigrationSourceOperation(Self.request, now: Self.start)
        _ = reportFailure(&operation, Array(Self.untilMarked.prefix(step)))
        if isSilent {
            operation.tick(now: Self.start + .seconds(10_000))
        } else {
            operation.receive(.failed(during: operation.phase, reason: "It broke"), now: Self.start)
        }
        let effects = operation.drainEffects()
        #expect(effects.contains(.thaw) == (step > 0))
        let rest = reportFailure(&operation, step > 0 ? [.thawed] : [])
        #expect((effects + rest).contains { if case .giveUp = $0 { true } else { false } })
        operation.receive(.ownershipRetained(reason: "given up"), now: Self.start)
        #expect(operation.isFinished && !operation.keepsFrozen)
    }

    @Test func onceTheHandOverIsProposedOnlyTheStateThaws() {
        for resumed in [false, true] {
            var operation =
                resumed
                ? MigrationSourceOperation(resuming: Self.request, now: Self.start)
                : MigrationSourceOperation(Self.request, now: Self.start)
            _ = reportFailure(&operation, resumed ? [] : Self.untilMarked)
            #expect(operation.phase == .handingOver)
            operation.receive(.cancelled(reason: "the agent stops"), now: Self.start)
            operation.receive(.failed(during: .handingOver, reason: "no answer"), now: Self.start)
            operation.tick(now: Self.start + .seconds(10_000))
            #expect(!operation.drainEffects().contains(.thaw) && operation.keepsFrozen)
            operation.receive(.handedOver, now: Self.start)
            operation.tick(now: Self.start + .seconds(20_000))
            operation.receive(.cancelled(reason: "the agent stops"), now: Self.start)
            #expect(!operation.drainEffects().contains(.thaw) && operation.keepsFrozen)
            operation.receive(.ownershipRetained(reason: "the destination failed"), now: Self.start)
            #expect(operation.drainEffects() == [.stopServing, .restoreQuota, .thaw])
            operation.receive(.thawed, now: Self.start)
            #expect(
                operation.drainEffects() == [
                    .removeWorkFiles, .finished(.keptRunning(reason: "the destination failed")),
                ]
            )
        }
    }

    @Test func aThawIsTriedAsOftenAsItTakes() {
        var operation = MigrationSourceOperation(Self.request, now: Self.start)
        _ = reportFailure(&operation, Self.untilMarked + [.ownershipRetained(reason: "aborted")])
        var now = Self.start
        for _ in 0..<10 {
            operation.receive(.failed(during: .thawing, reason: "busy"), now: now)
            now = (operation.deadline ?? now) + .milliseconds(1)
            operation.tick(now: now)
            #expect(operation.drainEffects().contains(.thaw))
        }
        operation.receive(.thawed, now: now)
        #expect(operation.isFinished)
    }

    @Test func theDestinationRestoresOnlyWhatWasHandedOver() {
        var operation = MigrationDestinationOperation(isHandedOver: false, now: Self.start)
        #expect(operation.drainEffects() == [.fetch])
        operation.receive(.fetched(bytes: .mebibytes(64)), now: Self.start)
        operation.tick(now: Self.start + .seconds(10_000))
        #expect(operation.drainEffects().isEmpty && operation.phase == .awaiting)
        operation.receive(.handedOver(isLazy: false), now: Self.start)
        #expect(operation.drainEffects() == [.restore])
        operation.receive(.restored, now: Self.start)
        #expect(operation.drainEffects() == [.restoreQuota, .announce])
        operation.receive(.accepted, now: Self.start)
        #expect(operation.drainEffects() == [.removeWorkFiles, .conclude])
        operation.receive(.accepted, now: Self.start)
        #expect(operation.drainEffects() == [.finished(.running)])
    }

    @Test func aFailureIsReportedOnlyAfterCleanup() {
        var operation = MigrationDestinationOperation(isHandedOver: true, now: Self.start)
        operation.receive(.fetched(bytes: .mebibytes(64)), now: Self.start)
        operation.receive(.failed(during: .restoring, reason: "CRIU refused", isFinal: true), now: Self.start)
        #expect(operation.drainEffects() == [.fetch, .restore, .cancelFetch, .cleanUp])
        operation.tick(now: Self.start + .seconds(60))
        #expect(operation.drainEffects() == [.cleanUp])
        operation.receive(.cleanedUp, now: Self.start)
        #expect(operation.drainEffects() == [.reportFailure(reason: "CRIU refused")])
        operation.receive(.accepted, now: Self.start)
        #expect(operation.drainEffects() == [.finished(.failed(reason: "CRIU refused"))])
    }

    @Test func aBrokenConnectionIsRetriedUntilTheStallTimeout() {
        var operation = MigrationDestinationOperation(isHandedOver: true, now: Self.start)
        _ = operation.drainEffects()
        operation.receive(.progressed, now: Self.start + .seconds(5))
        operation.receive(.failed(during: .fetching, reason: "cut", isFinal: false), now: Self.start + .seconds(6))
        #expect(operation.drainEffects().isEmpty)
        operation.tick(now: Self.start + .seconds(7))
        #expect(operation.drainEffects() == [.fetch])
        operation.tick(now: Self.start + .seconds(26))
        #expect(operation.drainEffects() == [.cancelFetch, .cleanUp])
    }

    /// With post-copy, the caller reports completion once all memory has arrived.
    @Test func aLazyDestinationEndsWhenItsContainerRuns() {
        for isKnownEarly in [true, false] {
            var operation = MigrationDestinationOperation(
                isHandedOver: isKnownEarly,
                usesPostCopy: isKnownEarly,
                now: Self.start
            )
            operation.receive(.fetched(bytes: .mebibytes(1)), now: Self.start)
            operation.receive(.handedOver(isLazy: true), now: Self.start)
            operation.receive(.restored, now: Self.start)
            #expect(operation.drainEffects() == [.fetch, .restore, .restoreQuota, .announce])
            operation.receive(.accepted, now: Self.start)
            #expect(operation.drainEffects() == [.removeWorkFiles, .finished(.running)])
        }
    }

    // MARK: An address of its own

    private static let addressed = MigrationSourceRequest(
        job: JobID(rawValue: "job1aaaaaaaa"),
        number: 1,
        incarnation: Incarnation(rawValue: 1),
        hasAddress: true
    )

    @Test func theSourceGivesTheNetworkWhenItIsHandedOverAndNotBefore() {
        var operation = MigrationSourceOperation(Self.addressed, now: Self.start)
        let before = reportFailure(&operation, Self.untilMarked)
        #expect(!before.contains(.offerNetwork) && !before.contains(.leaveNetwork))
        #expect(reportFailure(&operation, [.handedOver]) == [.serve, .offerNetwork])
        #expect(reportFailure(&operation, [.destinationRuns]) == [.leaveNetwork])
        #expect(reportFailure(&operation, [.released, .stopped]).contains(.finished(.released)))

        // The state was ahead of the answer.
        var late = MigrationSourceOperation(Self.addressed, now: Self.start)
        #expect(reportFailure(&late, Self.untilMarked + [.destinationRuns]).last == .handOver(downtime: .zero))
        #expect(reportFailure(&late, [.handedOver]) == [.serve, .offerNetwork, .leaveNetwork])
    }

    @Test(arguments: [false, true])
    func aSourceThatKeepsItsContainerTakesTheNetworkBack(_ isResumed: Bool) {
        var operation =
            isResumed
            ? MigrationSourceOperation(resuming: Self.addressed, now: Self.start)
            : MigrationSourceOperation(Self.addressed, now: Self.start)
        let events =
            (isResumed ? [] : Self.untilMarked + [.handedOver]) + [.ownershipRetained(reason: "failed"), .thawed]
        #expect(
            reportFailure(&operation, events).suffix(5) == [
                .restoreQuota, .thaw, .takeNetworkBack, .removeWorkFiles, .finished(.keptRunning(reason: "failed")),
            ]
        )
    }

    private func arrived() -> MigrationDestinationOperation {
        var operation = MigrationDestinationOperation(isHandedOver: true, hasAddress: true, now: Self.start)
        operation.receive(.fetched(bytes: .mebibytes(1)), now: Self.start)
        operation.receive(.restored, now: Self.start)
        return operation
    }

    @Test func theDestinationConnectsTheContainerBeforeAnnouncingIt() {
        var operation = arrived()
        #expect(operation.drainEffects() == [.fetch, .restore, .restoreQuota, .fetchPackets])
        operation.receive(.packetsFetched, now: Self.start)
        #expect(operation.drainEffects() == [.connect])
        operation.receive(.connected, now: Self.start)
        #expect(operation.drainEffects() == [.announce])
    }

    /// If the source is gone, slow or refuses, buffered packets are lost but the migration succeeds.
    @Test(arguments: [false, true])
    func unavailableFramesAreNotAwaited(_ isSilent: Bool) {
        var operation = arrived()
        _ = operation.drainEffects()
        if isSilent {
            operation.tick(now: Self.start + .seconds(3))
        } else {
            operation.receive(.failed(during: .connecting, reason: "cut", isFinal: true), now: Self.start)
        }
        let effects = operation.drainEffects()
        #expect(effects.first == .cancelFetch && effects.last == .connect)
        // What comes too late is not taken for an answer to something else.
        operation.receive(.packetsFetched, now: Self.start)
        #expect(operation.drainEffects().isEmpty && operation.phase == .connecting)
    }

    @Test func aFailedConnectIsRetriedAndThenReported() {
        var operation = arrived()
        operation.receive(.packetsFetched, now: Self.start)
        var now = Self.start
        var attempts = 0
        var isWarned = false
        while operation.phase == .connecting {
            for effect in operation.drainEffects() where effect == .connect { attempts += 1 }
            operation.receive(.failed(during: .connecting, reason: "no bridge", isFinal: true), now: now)
            now = (operation.deadline ?? now) + .milliseconds(1)
            operation.tick(now: now)
        }
        for effect in operation.drainEffects() { if case .warn = effect { isWarned = true } }
        #expect(attempts == 5 && isWarned && operation.phase == .announcing)
    }
}
