import JobModel
import ClusterState
import Glibc
import LinuxSystem
import ResourceSamples
import Storage
import Synchronization
import Testing

@testable import AgentTestSupport
@testable import Jobs
@testable import Telemetry

/// What is measured reaches the policy, the cgroups, and the history.
@Suite(.timeLimit(.minutes(5)))
struct NodeControllerSamplingTests {
    @Test func aDeadlineIsKeptByWeightsBesideGreedyNeighbours() async throws {
        let bench = try await Bench.started()
        _ = try await bench.running(Bench.specification("greedy") { $0.resources.cpus = 2 })
        let id = try await bench.running(Bench.deadline("urgent", cpuTime: 150, within: 100))
        await bench.quiet()
        await bench.advance(3)
        let urgent = try #require(bench.host.container(bench.key(id)))
        let greedy = try #require(bench.host.running.first { $0.job != id }.flatMap { bench.host.container($0) })
        #expect(urgent.weight.rawValue >= 1.4, "150 CPU seconds in 100 s take 1.5 vCPUs")
        #expect(greedy.weight < urgent.weight)
        #expect(urgent.quota == nil && greedy.quota == nil, "a share is a weight, never a quota")
        #expect(bench.host.journal.allSatisfy { !$0.hasPrefix("setCPULimit") })
        await bench.stop()
    }

    @Test func `Reaching the CPU time of an objective is recorded at once`() async throws {
        let bench = try await Bench.started { $0.historyPeriod = .seconds(3000) }
        let id = try await bench.running(Bench.deadline("solver", cpuTime: 10, within: 100))
        await bench.quiet()
        await bench.advance(9)
        #expect(try await bench.job(id).progress.metDeadline == nil)
        await bench.advance(1)
        let record = try await bench.job(id)
        #expect(record.progress.metDeadline == true)
        #expect(record.state == .running, "a job may run on after its objective")
        #expect(
            try await bench.sentences(id, .deadlineMet) == [
                "It got all its \(Duration.seconds(10).text) of CPU time \(Duration.seconds(90).text) before the deadline."
            ]
        )
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "it completed") { $0.state == .completed }
        await bench.gone(id)
        #expect(bench.registry.render().contains("godwit_deadlines_met_total 1.0\n"))
        await bench.stop()
    }

    @Test func aDeadlineIsMetWhenTheJobEndsInTimeHoweverItDoes() async throws {
        let bench = try await Bench.started()
        let ends: [(String, ContainerExit, Int)] = [
            ("done", .exited(code: 0), 10), ("failing", .exited(code: 1), 10), ("late", .exited(code: 0), 100),
            ("failing-late", .exited(code: 1), 100),
        ]
        for (name, exit, seconds) in ends {
            let id = try await bench.running(Bench.deadline(name, cpuTime: 10, within: 100))
            await bench.quiet()
            await bench.advance(20)
            #expect(try await bench.job(id).progress.metDeadline == true)
            await bench.advance(seconds)
            bench.host.end(bench.key(id), exit)
            try await bench.until(id, "it ended") { $0.state.isFinal }
            await bench.gone(id)
        }
        #expect(bench.registry.render().contains("godwit_deadlines_met_total 2.0\n"))
        #expect(bench.registry.render().contains("godwit_deadlines_missed_total 2.0\n"))
        await bench.stop()
    }

    @Test func aJobThatDeclaredTooLittleIsToldWhyItIsLate() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.deadline("late", cpuTime: 10, within: 100))
        await bench.quiet()
        await bench.advance(113)
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "it ended") { $0.state.isFinal }
        await bench.gone(id)
        let why = try await bench.sentences(id, .warned).last
        #expect(why?.hasPrefix("The job ended 13 s after its deadline: it used ") == true, "\(why ?? "nothing")")
        #expect(why?.hasSuffix(" s of CPU time, and 10 s were declared.") == true)
        await bench.stop()
    }

    @Test func `CPU usage outside containers counts as external load`() async throws {
        let readings = Mutex(0)
        let bench = try await Bench.started { settings in
            settings.processorTimes = {
                var times = ProcessorTimes()
                times.user = .milliseconds(
                    1500
                        * readings.withLock {
                            $0 += 1; return $0
                        }
                )
                return times
            }
        }
        await bench.advance(3)
        #expect(await bench.controller.externalLoad == 1.5)
        await bench.stop()
    }

    @Test func eachPassLeavesAPointOfHistory() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        await bench.advance(20)
        await bench.stop()
        let samples = try await bench.store.samples(of: id, from: .epoch, limit: 100)
        #expect(samples.count >= 20)
        let last = try #require(samples.last)
        #expect(last.consumed == .seconds(20))
        #expect(last.usage == 1)
        #expect(last.memory == .mebibytes(100))
        #expect(zip(samples, samples.dropFirst()).allSatisfy { $0.time < $1.time && $0.consumed <= $1.consumed })
    }

    @Test func `History follows its period, and the last sample is written at the end`() async throws {
        let bench = try await Bench.started { settings in
            settings.period = .seconds(1000)
            settings.recordPeriod = .seconds(5000)
        }
        let id = try await bench.running()
        await bench.quiet()
        for _ in 1...20 {
            bench.time.advance(.seconds(1000))
            await bench.controller.tick()
        }
        await bench.stop()
        let samples = try await bench.store.samples(of: id, from: .epoch, limit: 100)
        #expect((4...5).contains(samples.count), "\(samples.count) points")
        try await bench.start()
        #expect(try await bench.job(id).progress.ledger.total == .seconds(20_000))
        await bench.stop()
    }

    @Test func `The CPU policy runs once per control period`() async throws {
        func passes(controlPeriod: Duration) async throws -> Int {
            let bench = try await Bench.started { settings in
                settings.period = .seconds(1000)
                settings.controlPeriod = controlPeriod
            }
            let id = try await bench.running()
            await bench.quiet()
            let before = Self.count(of: "godwit_control_seconds_count", in: bench.registry.render())
            for _ in 1...12 {
                bench.time.advance(.seconds(1000))
                await bench.controller.tick()
            }
            // What is known of the job follows its readings, whether the policy was asked or not.
            #expect(await bench.controller.runtimeStatus(of: id)?.consumedCPUTime == .seconds(12_000))
            let after = Self.count(of: "godwit_control_seconds_count", in: bench.registry.render())
            await bench.stop()
            return after - before
        }
        #expect(try await passes(controlPeriod: .seconds(1000)) == 12)
        #expect((3...5).contains(try await passes(controlPeriod: .seconds(3000))))
    }

    /// Else one that mostly waits would be called on time for minutes after each start of the agent.
    @Test func `A restarted agent remembers how many vCPUs its jobs can use`() async throws {
        let file = "/tmp/godwit-policy-\(getpid())-\(UInt32.random(in: 0..<UInt32.max))"
        defer { for path in [file, file + ".new"] { try? FileSystem.removeAll(path) } }
        let bench = try await Bench.started { $0.cpuPolicyStore = CPUPolicyStore(path: file) }
        let id = try await bench.running(Bench.deadline("waiting", cpuTime: 200, within: 1000))
        await bench.quiet()
        bench.host.change(bench.key(id)) { $0.appetite = 0.1 }
        await bench.advance(250)
        let deadline = try #require(try await bench.job(id).deadline)
        let before = try #require(await bench.controller.runtimeStatus(of: id)?.predictedEnd)
        #expect(before > deadline)
        try await bench.restart()
        await bench.advance(1)
        let after = try #require(await bench.controller.runtimeStatus(of: id)?.predictedEnd)
        #expect(after > deadline)
        // What cannot be read is learned anew.
        await bench.stop()
        try FileSystem.replace(file, with: "{}")
        try await bench.start()
        await bench.advance(1)
        #expect(try #require(await bench.controller.runtimeStatus(of: id)?.predictedEnd) < deadline)
        await bench.stop()
    }

    @Test func `The policy's state is saved twice a minute, and soon after a decision`() async throws {
        let file = "/tmp/godwit-policy-\(getpid())-\(UInt32.random(in: 0..<UInt32.max))"
        defer { for path in [file, file + ".new"] { try? FileSystem.removeAll(path) } }
        let bench = try await Bench.started { $0.cpuPolicyStore = CPUPolicyStore(path: file) }
        func writes(within seconds: Int) async throws -> Int {
            var count = 0
            for _ in 0..<seconds {
                try FileSystem.removeAll(file)
                await bench.advance(1)
                if FileSystem.exists(file) { count += 1 }
            }
            return count
        }
        #expect(try await writes(within: 61) == 2)
        _ = try await bench.running(Bench.deadline("urgent", cpuTime: 150, within: 100))
        await bench.quiet()
        #expect(try await writes(within: 10) > 0)
        await bench.stop()
    }

    @Test func aClockThatIsSetBackStopsNothing() async throws {
        let bench = try await Bench.started()
        _ = try await bench.running(Bench.specification("greedy") { $0.resources.cpus = 2 })
        let id = try await bench.running(Bench.deadline("urgent", cpuTime: 150, within: 100))
        await bench.quiet()
        await bench.advance(10)
        let metric = "godwit_control_seconds_count"
        let passes = Self.count(of: metric, in: bench.registry.render())
        let points = try await bench.store.samples(of: id, from: .epoch, limit: 1000).count
        let used = try await bench.job(id).progress.ledger.total
        bench.time.set(by: .seconds(-3600))
        await bench.advance(20)
        #expect(Self.count(of: metric, in: bench.registry.render()) >= passes + 20)
        #expect(try await bench.store.samples(of: id, from: .epoch, limit: 1000).count >= points + 15)
        #expect(try await bench.job(id).progress.ledger.total >= used + .seconds(15))
        #expect(await bench.controller.runtimeStatus(of: id)?.consumedCPUTime == .seconds(30))
        #expect(await bench.controller.runtimeStatus(of: id)?.usage == 1)
        // The policy still takes the job for one that needs more than its half.
        let urgent = try #require(bench.host.container(bench.key(id)))
        #expect(urgent.weight > 1)
        await bench.stop()
    }

    @Test func theTimeOfThePolicyNeverGoesBackAndMeetsTheClockAgain() async throws {
        let bench = try await Bench.started()
        await bench.controller.allocateCPUs()
        let start = try #require(await bench.controller.policyTime?.moment)
        bench.time.set(by: .seconds(-10))
        var last = start
        for _ in 1...30 {
            await bench.advance(1)
            let told = try #require(await bench.controller.policyTime?.moment)
            #expect(told > last)
            last = told
        }
        #expect(last == bench.time.now, "20 s after a step of 10 s they agree")
        await bench.stop()
    }

    private static func count(of metric: String, in text: String) -> Int {
        text.split(separator: "\n").first { $0.hasPrefix(metric + " ") }
            .flatMap { Int($0.dropFirst(metric.count + 1)) } ?? 0
    }

    @Test func `The history of a job stops at its end, however long its container takes to go`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running()
        await bench.quiet()
        await bench.advance(2)
        // Writes the pending history now, so that only the exit can reach the gate.
        _ = try await bench.decisions(of: id)
        let gate = bench.disk.hold()
        let end = bench.time.now
        bench.host.end(bench.key(id), .exited(code: 0))
        await gate.reached()
        // A pass while the end is being written.
        async let passed: Void = bench.advance(1)
        try await Bench.wait { await bench.controller.lastHistoryPoint == bench.time.steady && bench.time.now > end }
        gate.open()
        await passed
        await bench.gone(id)
        await bench.stop()
        #expect(try await bench.store.samples(of: id, from: end, limit: 10).last?.time == end)
    }

    @Test func aJobThatHasEndedLeavesNoGauges() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(Bench.specification("solver"))
        await bench.quiet()
        await bench.advance(2)
        #expect(bench.registry.render().contains("godwit_job_cpu_seconds{job=\"solver\",user=\"ada\"} 2.0\n"))
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "it completed") { $0.state == .completed }
        await bench.gone(id)
        #expect(!bench.registry.render().contains("solver"))
        await bench.stop()
    }

    @Test func `Admission counts existing guarantees`() async throws {
        let bench = try await Bench.started()
        let candidate = Bench.deadline("candidate", cpuTime: 100, within: 100)
        let alone = await bench.controller.admission(of: candidate, at: bench.time.now)
        #expect(alone.verdict == .feasible)
        #expect(alone.deadline == bench.time.now + .seconds(100))
        _ = try await bench.running(Bench.deadline("first", cpuTime: 170, within: 100))
        let beside = await bench.controller.admission(of: candidate, at: bench.time.now)
        #expect(beside.verdict == .infeasible)
        #expect(beside.available < alone.available)
        #expect(beside.reason.hasSuffix("."))
        let bestEffort = await bench.controller.admission(of: Bench.specification(), at: bench.time.now)
        #expect(bestEffort.verdict == .bestEffort)
        await bench.stop()
    }

    @Test func `Node usage is the sum over its containers`() async throws {
        let bench = try await Bench.started()
        let first = try await bench.running(Bench.specification("first"))
        _ = try await bench.running(Bench.specification("second"))
        await bench.quiet()
        bench.host.change(bench.key(first)) { $0.appetite = 0.25 }
        await bench.advance(2)
        let use = await bench.controller.totalUsage
        #expect(use.vcpus == 1.25)
        #expect(use.memory == .mebibytes(200))
        await bench.stop()
    }
}
