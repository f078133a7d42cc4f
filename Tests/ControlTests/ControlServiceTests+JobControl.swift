import Checkpointing
import JobModel
import ClusterState
import ControlAPI
import ControlMessages
import Methods
import Storage
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import AgentTestSupport
@testable import Control
@testable import Jobs
@testable import Replication
@testable import Telemetry

/// Checkpoints, restores and resizes on request.
extension ControlServiceTests {
    @Test func aCheckpointIsAnsweredWhenItIsThereAndARestoreWhenItRuns() async throws {
        try await ControlBench.with { control in
            try await control.running()
            await control.bench.advance(10)
            let stop = WireJobCheckpointRequest.with {
                $0.job = .named("solver")
                $0.stop = true
            }
            let taken = try await control.ask { try await $0.call(.jobCheckpoint, stop) }
            #expect(taken.checkpoint.generation == 1)
            #expect(taken.checkpoint.cpuSeconds == 10)
            #expect(taken.checkpoint.state == "complete")
            let back = try await control.ask { try await $0.call(.jobRestore, .with { $0.job = .named("solver") }) }
            #expect(back.generation == 1)
            #expect(back.message.hasPrefix("Restored from checkpoint 1"))
            let shown = try await control.ask { try await $0.call(.jobShow, .with { $0.job = .named("solver") }) }
            #expect(shown.job.state == "running" && shown.job.incarnation == 2)
            #expect(shown.checkpoints.map(\.generation) == [1])
        }
    }

    @Test func `A restore request is answered when no node can take the checkpoint`() throws {
        var state = ClusterState()
        let id = JobID(rawValue: "job1aaaaaaaa")
        let time = Timestamp(seconds: 1_700_000_000)
        _ = state.apply(
            .job(.submit(Submission(id: id, specification: Bench.specification(), submitter: Bench.user, time: time)))
        )
        func isDecided(after reason: String) throws -> Bool {
            _ = state.apply(.job(.waiting(job: id, reason: reason, time: time)))
            return RestoreHandler.isRestoreDecided(try #require(state.job(id)), from: Incarnation(rawValue: 1))
        }
        #expect(try !isDecided(after: "Waits for memory: it needs 2 GiB; node1 has 1 GiB of 4 GiB free."))
        #expect(try isDecided(after: "Waits for a node that can go on from checkpoint 1: node1 has an older CRIU."))
    }

    @Test func aRestoreOfAJobThatEndedAtOnceIsASuccess() throws {
        var state = ClusterState()
        let id = JobID(rawValue: "job1aaaaaaaa")
        let time = Timestamp(seconds: 1_700_000_000)
        let submission = Submission(id: id, specification: Bench.specification(), submitter: Bench.user, time: time)
        let first = Incarnation(rawValue: 1)
        _ = state.apply(.job(.submit(submission)))
        _ = state.apply(.job(.begin(job: id, node: Bench.node, time: time)))
        _ = state.apply(.job(.started(job: id, incarnation: first, time: time)))
        let restored = Decision(
            time: time,
            job: id,
            kind: .restored,
            sentence: "Restored from checkpoint 3 in 0.2 s.",
            numbers: [.init(name: "generation", value: 3)]
        )
        let running = try #require(state.job(id))
        #expect(try RestoreHandler.restoreReply(running, [restored], fromBeginning: false).generation == 3)
        var failed = state
        _ = state.apply(.job(.exited(job: id, incarnation: first, exit: .exited(code: 0), consumed: nil, time: time)))
        let completed = try #require(state.job(id))
        let reply = try RestoreHandler.restoreReply(completed, [restored], fromBeginning: false)
        #expect(reply.generation == 3)
        #expect(reply.message.hasPrefix("Restored from checkpoint 3 in 0.2 s. Completed after "))
        _ = failed.apply(.job(.exited(job: id, incarnation: first, exit: .exited(code: 4), consumed: nil, time: time)))
        let ended = try #require(failed.job(id))
        let failure = #expect(throws: RPCFailure.self) {
            try RestoreHandler.restoreReply(ended, [restored], fromBeginning: false)
        }
        #expect(failure?.message.hasPrefix("'job' was restored and then ended: ") == true)
    }

    @Test func `A blocked restore is answered, and continues later`() async throws {
        try await ControlBench.with { control in
            let id = try await control.running()
            try await control.bench.checkpoint(id, stops: true)
            await control.bench.gone(id)
            control.bench.images.failExtracting(.unavailable(reason: "No room in memory."))
            let failure = await control.failure {
                _ = try await $0.call(.jobRestore, .with { $0.job = .named("solver") })
            }
            #expect(failure?.code == .conflict)
            #expect(
                failure?.message.hasPrefix(
                    "'solver' was not restored yet. Waits to resume from checkpoint 1. No room in memory. It is retried automatically"
                ) == true
            )
            let back = try await control.ask { try await $0.call(.jobRestore, .with { $0.job = .named("solver") }) }
            #expect(back.generation == 1)
            let anew = try await control.ask {
                try await $0.call(
                    .jobRestore,
                    .with {
                        $0.job = .named("solver")
                        $0.fromBeginning = true
                    }
                )
            }
            #expect(anew.generation == 0 && anew.message.hasPrefix("Restarts from the beginning, as requested."))
            #expect(control.bench.host.container(control.bench.key(id, 4))?.images == nil)
        }
    }

    @Test func aCheckpointThatFailsIsAnsweredWithItsReason() async throws {
        try await ControlBench.with { control in
            try await control.running()
            control.bench.host.fail(.prepareCheckpoint, "the job uses io_uring, which CRIU cannot dump")
            let failure = await control.failure {
                _ = try await $0.call(.jobCheckpoint, .with { $0.job = .named("solver") })
            }
            #expect(failure?.code == .conflict)
            #expect(
                failure?.message == "no checkpoint was taken of 'solver': Checkpoint 1 failed: "
                    + "the job uses io_uring, which CRIU cannot dump"
            )
            let none = await control.failure { _ = try await $0.call(.jobRestore, .with { $0.job = .named("solver") }) }
            #expect(none?.code == .conflict)
            #expect(none?.message.contains("it has no complete checkpoint") == true)
        }
    }

    @Test func aResizeIsAnsweredWhenTheCgroupIsWritten() async throws {
        try await ControlBench.with { control in
            let id = try await control.running()
            let reply = try await control.ask {
                try await $0.call(
                    .jobResize,
                    .with {
                        $0.job = .named("solver")
                        $0.vcpus = 0.5
                        $0.cpuLimitVcpus = 0.75
                        $0.memoryBytes = 64 << 20
                    }
                )
            }
            #expect(reply.allocationVcpus == 0.5)
            #expect(reply.message.hasPrefix("Resized by ada: "))
            let container = try #require(control.bench.host.container(control.bench.key(id)))
            #expect(container.weight == 0.5)
            #expect(container.quota == 0.75)
            #expect(container.memoryLimit == .mebibytes(64))
            let nothing = await control.failure {
                _ = try await $0.call(.jobResize, .with { $0.job = .named("solver") })
            }
            #expect(nothing?.code == .invalid)
        }
    }

    @Test func aMemoryLimitThatWasSetIsLiftedAgain() async throws {
        try await ControlBench.with { control in
            let id = try await control.running()
            func limit(_ bytes: Int64) async throws -> ByteCount? {
                _ = try await control.ask {
                    try await $0.call(.jobResize, .with { ($0.job, $0.memoryBytes) = (.named("solver"), bytes) })
                }
                return control.bench.host.container(control.bench.key(id))?.memoryLimit
            }
            #expect(try await limit(64 << 20) == .mebibytes(64))
            #expect(try await limit(-1) == nil)
            #expect(await control.bench.controller.runners[id]?.claim?.memory == .zero)
        }
    }

    @Test(arguments: [SimulatedContainerHost.Step.setAllocation, .setCPULimit, .setMemoryLimit])
    func aResizeThatTheKernelRefusesIsAnsweredWithItsReason(step: SimulatedContainerHost.Step) async throws {
        try await ControlBench.with { control in
            let id = try await control.running(ControlBench.job("solver", "resources: {memory: 1GiB}\n"))
            let resize = WireJobResizeRequest.with {
                $0.job = .named("solver")
                $0.vcpus = 0.5
                $0.cpuLimitVcpus = 0.75
                $0.memoryBytes = 64 << 20
            }
            control.bench.host.failAlways(step, "device or resource busy")
            let failure = await control.failure { _ = try await $0.call(.jobResize, resize) }
            #expect(failure?.code == .conflict)
            // Of the memory it is known that it stays as it was, and the rest is done.
            let what = step == .setMemoryLimit ? "was not resized in full" : "was not resized"
            #expect(failure?.message.hasPrefix("'solver' \(what): device or resource busy. ") == true)
            // A memory limit that the job does not fit into is not kept for its next start.
            let kept = try await control.bench.job(id).memoryLimit
            #expect(kept == (step == .setMemoryLimit ? .gibibytes(1) : .mebibytes(64)))
            #expect(
                failure?.message.hasSuffix("It keeps its memory limit of 1 GiB") == (step == .setMemoryLimit)
            )
            let claim = await control.bench.controller.runners[id]?.claim?.memory
            #expect(claim == (step == .setMemoryLimit ? .gibibytes(1) : .mebibytes(64)))
            // A warning for each refusal, not for each try.
            await control.bench.advance(3)
            let warnings = try await control.bench.sentences(id, .warned)
            #expect(warnings.count <= 1)
            control.bench.host.heal(step)
            _ = try await control.ask { try await $0.call(.jobResize, resize) }
            let container = try #require(control.bench.host.container(control.bench.key(id)))
            #expect(container.weight == 0.5)
            #expect(container.quota == 0.75)
            #expect(container.memoryLimit == .mebibytes(64))
            #expect(await control.bench.controller.runners[id]?.claim?.memory == .mebibytes(64))
        }
    }

    @Test func aResizeToMoreMemoryThanTheNodeHasIsRefused() async throws {
        try await ControlBench.with { control in
            let id = try await control.running(ControlBench.job("solver", "resources: {memory: 1GiB}\n"))
            let failure = await control.failure {
                _ = try await $0.call(
                    .jobResize,
                    .with {
                        $0.job = .named("solver")
                        $0.memoryBytes = 5 << 30
                    }
                )
            }
            #expect(failure?.code == .invalid)
            #expect(
                failure?.message
                    == "'solver' cannot have 5 GiB of memory: the node has 4 GiB for jobs; ask for less"
            )
            #expect(try await control.bench.job(id).memoryLimit == .gibibytes(1))
            #expect(control.bench.host.container(control.bench.key(id))?.memoryLimit == .gibibytes(1))
        }
    }

    @Test func aResizeBelowWhatTheCheckpointHoldsIsRefused() async throws {
        try await ControlBench.with { control in
            try await control.running(ControlBench.job("solver", "resources: {memory: 1GiB}\n"))
            _ = try await control.ask {
                try await $0.call(
                    .jobCheckpoint,
                    .with {
                        $0.job = .named("solver")
                        $0.stop = true
                    }
                )
            }
            func resize(to bytes: Int64) async -> RPCFailure? {
                await control.failure {
                    _ = try await $0.call(
                        .jobResize,
                        .with {
                            $0.job = .named("solver")
                            $0.memoryBytes = bytes
                        }
                    )
                }
            }
            let failure = await resize(to: 32 << 20)
            #expect(failure?.code == .conflict)
            let reason = "checkpoint 1 holds 64 MiB of memory and files; restore it first"
            #expect(failure?.message.contains(reason) == true)
            #expect(await resize(to: 64 << 20) == nil)
        }
    }

    @Test func `Pinned allocations cannot exceed their node's capacity`() async throws {
        try await ControlBench.with { control in
            for name in ["one", "two"] { try await control.running(ControlBench.job(name)) }
            let all = control.bench.controller.settings.capacity.rawValue
            func hold(_ name: String, at vcpus: Double) async -> RPCFailure? {
                await control.failure {
                    _ = try await $0.call(
                        .jobResize,
                        .with {
                            $0.job = .named(name)
                            $0.vcpus = vcpus
                        }
                    )
                }
            }
            #expect(await hold("one", at: all) == nil)
            #expect(await hold("two", at: all)?.message.contains("are held for others") == true)
            #expect(await hold("one", at: all / 2) == nil)
            #expect(await hold("two", at: all / 2) == nil)
        }
    }
}
