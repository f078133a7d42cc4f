import BatchSystem
import ClusterState
import JobModel
import Testing

@testable import Jobs

/// A batch system that loses answers and forgets jobs, and an agent that is killed at any moment.
private struct MirrorSimulation {
    var random: SeededGenerator
    var now = Timestamp(seconds: 1_700_000_000)
    var jobs: [BatchJob] = []
    /// Submissions that have not reached the queue yet.
    var inFlight: [Timestamp] = []
    var markers = MirrorCore.MarkerFiles()
    var runs = 0
    var made = 0
    var stored = MirrorCore.Journal()
    var core: MirrorCore
    /// The longest that a submission is under way.
    let delay: Int
    let code: Int32

    init(seed: UInt64, delay: Int) {
        random = SeededGenerator(seed: seed)
        self.delay = delay
        code = Int32(seed % 3)
        core = MirrorCore(stored, now: now)
    }

    mutating func happens(_ chance: Double) -> Bool { Double.random(in: 0..<1, using: &random) < chance }

    mutating func enqueue() -> String {
        made += 1
        jobs.append(BatchJob(id: "\(made)", token: "t", state: .pending))
        return "\(made)"
    }

    mutating func advanceBatchSystem() {
        now = now + .seconds(Int.random(in: 1...10, using: &random))
        let arrived = inFlight.count { $0 <= now }
        inFlight = inFlight.filter { $0 > now }
        for _ in 0..<arrived { _ = enqueue() }
        for index in jobs.indices.reversed() where happens(0.3) {
            switch jobs[index].state {
            case .pending where markers.claim == nil:
                jobs[index].state = .running
                jobs[index].cpus = 4
                markers.claim = (jobs[index].id, 4, now)
                runs += 1
            case .pending: (jobs[index].state, jobs[index].exitCode) = (.failed, 75)
            case .running:
                jobs[index].state = code == 0 ? .completed : .failed
                jobs[index].exitCode = Int(code)
                markers.exit = (code, now)
            default: jobs.remove(at: index)
            }
        }
    }

    /// False if the agent is killed meanwhile.
    mutating func carryOut(_ effects: [MirrorCore.Effect]) -> Bool {
        for effect in effects {
            switch effect {
            case .cancel(let id):
                for index in jobs.indices where jobs[index].id == id && !jobs[index].state.isFinal {
                    jobs[index].state = .cancelled
                }
            case .submit where happens(0.2): core.receive(.failure(BatchError(.unavailable, "down")), now: now)
            case .submit:
                stored = core.journal
                guard happens(0.5) else {
                    core.receive(.success(enqueue()), now: now)
                    continue
                }
                if happens(0.8) { inFlight.append(now + .seconds(Int.random(in: 0...delay, using: &random))) }
                if happens(0.5) { return false }
                core.receive(.failure(BatchError(.uncertain, "timed out")), now: now)
            }
        }
        return !happens(0.1)
    }

    mutating func run(cancellingAt cancellation: Int = .max) -> MirrorCore.End? {
        var lastIntent: MirrorCore.Intent?
        for step in 0..<2000 {
            let intent: MirrorCore.Intent = step >= cancellation ? .cancel : happens(0.1) ? .unknown : .run
            let effects =
                intent != lastIntent ? core.receive(intent, now: now) : core.receive(jobs, listed: now, markers, intent)
            lastIntent = intent
            if carryOut(effects) {
                stored = core.journal
                if let end = stored.end { return end }
            } else {
                for _ in 0..<Int.random(in: 0...20, using: &random) { advanceBatchSystem() }
                core = MirrorCore(stored, now: now)
                lastIntent = nil
            }
            advanceBatchSystem()
        }
        return nil
    }
}

struct MirrorCoreTests {
    private static let start = Timestamp(seconds: 1_700_000_000)

    /// A core whose batch job has the ID 7.
    private func submitted() -> MirrorCore {
        var core = MirrorCore(MirrorCore.Journal(), now: Self.start)
        _ = core.receive(.run, now: Self.start)
        core.receive(.success("7"), now: Self.start)
        return core
    }

    @Test(arguments: [5, 300])
    func theScriptRunsOnceWhateverIsLost(delay: Int) throws {
        for seed in UInt64(0)..<500 {
            var simulation = MirrorSimulation(seed: seed, delay: delay)
            let result = simulation.run()
            let end = try #require(result, "seed \(seed)")
            #expect(simulation.jobs.allSatisfy { $0.state.isFinal }, "seed \(seed)")
            if case .notStarted = end.exit {
                #expect(simulation.stored.attempts == MirrorCore.attemptLimit && simulation.runs == 0, "seed \(seed)")
                continue
            }
            #expect(end.exit == .exited(code: simulation.code) && simulation.runs == 1, "seed \(seed)")
            #expect(simulation.stored.progress?.status.cpus == 4, "seed \(seed)")
            // Only a submission that is slower than the agent's wait is repeated.
            #expect(delay > 5 || simulation.made == 1, "seed \(seed)")
        }
    }

    @Test func aCancellationLeavesNoBatchJob() {
        for seed in UInt64(0)..<500 {
            var simulation = MirrorSimulation(seed: seed, delay: 5)
            let end = simulation.run(cancellingAt: Int(seed % 8))
            #expect(end != nil && simulation.inFlight.isEmpty, "seed \(seed)")
            #expect(simulation.jobs.allSatisfy { $0.state.isFinal }, "seed \(seed)")
        }
    }

    @Test func `A refused submission fails the job with the batch system's message`() {
        var core = MirrorCore(MirrorCore.Journal(), now: Self.start)
        _ = core.receive(.run, now: Self.start)
        core.receive(.failure(BatchError(.refused, "no such partition")), now: Self.start)
        #expect(core.journal.end?.exit == .notStarted(reason: "the batch system refused it: no such partition"))
    }

    @Test func aForgottenJobWithoutTracesIsLostAndNotSubmittedAgain() {
        var core = submitted()
        let first = core.receive([], listed: Self.start + .seconds(30), .init(), .run)
        #expect(first.isEmpty && core.journal.end == nil)
        let second = core.receive([], listed: Self.start + .seconds(100), .init(), .run)
        #expect(second.isEmpty && core.journal.end?.exit == .lost)
    }

    @Test func aTimeoutIsNoSuccessWhateverTheScriptReturned() {
        var core = submitted()
        var job = BatchJob(id: "7", token: "t", state: .timeout)
        job.exitCode = 0
        let markers = MirrorCore.MarkerFiles(claim: ("7", 1, Self.start), exit: (0, Self.start))
        _ = core.receive([job], listed: Self.start + .seconds(90), markers, .run)
        #expect(core.journal.end?.exit == .exited(code: 1) && core.journal.progress?.status.state == "timeout")
    }

    @Test func aRequeuedJobIsNotOverAlthoughItsScriptHasExited() {
        var core = submitted()
        let markers = MirrorCore.MarkerFiles(claim: ("7", 1, Self.start), exit: (143, Self.start))
        let effects = core.receive([BatchJob(id: "7", token: "t", state: .pending)], listed: Self.start, markers, .run)
        #expect(effects.isEmpty && core.journal.end == nil && core.journal.progress?.status.cpus == 0)
    }

    @Test func aRequeuedJobThatCannotStartAgainFailsWhateverItsFirstRunReturned() {
        var core = submitted()
        var job = BatchJob(id: "7", token: "t", state: .failed)
        job.exitCode = 1
        let markers = MirrorCore.MarkerFiles(claim: ("7", 1, Self.start), exit: (0, Self.start))
        _ = core.receive([job], listed: Self.start + .seconds(90), markers, .run)
        #expect(core.journal.end?.exit == .exited(code: 1))
    }

    @Test func theWrapperHasOnlyTheLeadingDirectives() throws {
        func wrapper(_ script: String) -> String? {
            try? MirrorScript.wrapping(Array(script.utf8), name: "a", folder: "/f")
        }
        let text = try #require(wrapper("#!/bin/sh\n#SBATCH -N 2\n\n  # why\n#PBS -q x\nwork\n#SBATCH -N 9\n"))
        #expect(text.contains("\n#SBATCH -N 2\n") && text.contains("\n#PBS -q x\n") && !text.contains("-N 9"))
        for bad in ["", "work\n", "#!/bin/sh\r\nwork\r\n", "#!/bin/sh\n#SBATCH -N 1 --array=1-3\n"] {
            #expect(wrapper(bad) == nil)
        }
    }
}
