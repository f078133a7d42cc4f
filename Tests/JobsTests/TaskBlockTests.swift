import JobModel
import ClusterState
import Testing

@testable import AgentTestSupport
@testable import Jobs
@testable import Replication

/// The real controller and scheduler run an array in blocks.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct TaskBlockTests {
    private func submit(to bench: Bench, count: Int, _ change: (inout JobSpecification) -> Void) async throws -> JobID {
        try await bench.submit(
            Bench.specification("a") {
                $0.array = .init(indices: .init(count: count))
                change(&$0)
            }
        )
    }

    /// The containers that run, as soon as there are any; none when the array has ended.
    private func running(_ bench: Bench, of array: JobID) async throws -> [ContainerKey] {
        var nextTick = ContinuousClock.now + .milliseconds(100)
        try await Bench.wait {
            if !bench.host.running.isEmpty { return true }
            // Seldom, because all tests share the controllers' actor.
            guard .now >= nextTick else { return false }
            await bench.controller.tick()
            nextTick = .now + .milliseconds(100)
            return try await bench.job(array).state.isFinal
        }
        return bench.host.running
    }

    private func starts(_ bench: Bench) -> [String] { bench.host.journal.filter { $0.hasPrefix("start ") } }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func `Each attempt runs once and within atOnce, through restarts, holds and expired blocks`(
        seed: UInt64
    ) async throws {
        var chance = SeededGenerator(seed: seed)
        let bench = try await Bench.started { $0.capacity = 8 }
        let atOnce = Int(seed % 3) + 1
        let array = try await submit(to: bench, count: 120) {
            $0.array?.atOnce = atOnce
            $0.retries.limit = 100
            $0.retries.backoff = .zero
        }
        var failures = 0
        var ranAhead = 0
        while let key = try await running(bench, of: array).randomElement(using: &chance) {
            #expect(bench.host.running.count <= atOnce)
            if try await bench.job(key.job).lease != nil { ranAhead += 1 }
            var code: Int32 = 0
            switch Int.random(in: 0..<40, using: &chance) {
            case 0, 1: (code, failures) = (1, failures + 1)
            case 2: bench.time.advance(.seconds(4))
            case 3:
                for verb in [JobControl.Verb.hold, .release] {
                    let control = JobControl(verb, by: Bench.user, time: bench.time.now)
                    try await bench.propose(.steer(.steer(control, jobs: [array])))
                    await bench.controller.tick()
                }
            case 4:
                // What is not reported by now is left to the next agent.
                let controller = bench.controller
                let replica = bench.replica
                await bench.stop()
                try await Bench.wait { await controller.isQuiet }
                await controller.detach()
                try await replica.propose(.job(.note([])))
                await replica.close()
                if Bool.random(using: &chance) { bench.host.end(key, .exited(code: 0)) }
                try await bench.start()
            default: break
            }
            bench.host.end(key, .exited(code: code))
        }
        #expect(try await bench.job(array).counts?.done == 120)
        #expect(starts(bench).count == 120 + failures && Set(starts(bench)).count == 120 + failures)
        #expect(ranAhead > 0)
        try await bench.unclaimed()
        await bench.stop()
    }

    @Test(arguments: [true, false])
    func `Tasks hand their GPU on, and run ahead of the log only if they may run twice`(mayRepeat: Bool) async throws {
        let bench = try await Bench.started { $0.devices = [0] }
        let array = try await submit(to: bench, count: 40) {
            $0.resources.gpus = 1
            $0.checkpoint.recovery = mayRepeat ? .restart : .fail
        }
        var hasBlocks = false
        while let key = try await running(bench, of: array).first {
            #expect(bench.host.running == [key] && bench.host.container(key)?.plan.devices == [0])
            if try await bench.job(key.job).flow?.block != nil { hasBlocks = true }
            bench.host.end(key, .exited(code: 0))
        }
        #expect(hasBlocks == mayRepeat && starts(bench).count == 40)
        await bench.stop()
    }
}

extension NodeController {
    /// Stops watching the containers that were still starting when the controller stopped.
    fileprivate func detach() { for container in containers { container.exitWatcher?.cancel() } }
}
