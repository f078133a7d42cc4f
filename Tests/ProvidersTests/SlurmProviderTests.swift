import BatchSystem
import ClusterModel
import LinuxSystem
import Providers
import Synchronization
import Testing

/// A batch system in virtual time, whose answers can get lost.
private final class ScriptedBatch: BatchCommands {
    struct State {
        var now = Timestamp(seconds: 1_700_000_000)
        var jobs: [BatchJob] = []
        /// Submissions that arrive at the next step, after their clients have given up.
        var late: [BatchRequest] = []
        var submitted: [BatchRequest] = []
        var queryCount = 0
        var fault: Fault?

        mutating func accept(_ request: BatchRequest) -> String {
            submitted.append(request)
            jobs.append(BatchJob(id: "\(submitted.count)", token: request.token, state: .pending))
            return "\(submitted.count)"
        }
    }

    enum Fault: CaseIterable { case refuses, isDown, losesRequest, losesAnswer, isLate }

    let state = Mutex(State())

    func submit(_ request: BatchRequest) async throws(BatchError) -> String {
        try state.withLock { state throws(BatchError) in
            switch state.fault {
            case nil: return state.accept(request)
            case .refuses: throw BatchError(.refused, "Invalid partition name specified")
            case .isDown: throw BatchError(.unavailable, "connect failure")
            case .losesRequest: break
            case .losesAnswer: _ = state.accept(request)
            case .isLate: state.late.append(request)
            }
            throw BatchError(.uncertain, "Socket timed out")
        }
    }

    func query() async throws(BatchError) -> [BatchJob] {
        try state.withLock { state throws(BatchError) in
            state.queryCount += 1
            guard state.fault != .isDown else { throw BatchError(.unavailable, "connect failure") }
            return state.jobs
        }
    }

    func cancel(_ id: String) async throws(BatchError) {
        try state.withLock { state throws(BatchError) in
            guard state.fault == nil else { throw BatchError(.uncertain, "Socket timed out") }
            if let index = state.jobs.firstIndex(where: { $0.id == id }) { state.jobs[index].state = .cancelled }
        }
    }

    /// Half a minute passes, in which late submissions arrive and ended jobs are forgotten.
    func step() {
        state.withLock { state in
            state.now = state.now + .seconds(30)
            state.jobs.removeAll(where: \.state.isFinal)
            for request in state.late { _ = state.accept(request) }
            state.late = []
        }
    }

    /// That of an agent that has just started.
    func provider(in bench: Workbench, interval: Duration = .zero) -> SlurmProvider {
        let now: @Sendable () -> Timestamp = { self.state.withLock(\.now) }
        return SlurmProvider(queue: BatchQueue(self, interval: interval, now: now), folder: bench.folder, now: now)
    }
}

struct SlurmProviderTests {
    private let batch = ScriptedBatch()
    private var launch = LaunchParameters(
        className: "a",
        options: ["partition": "main"],
        vcpus: 1.5,
        identity: "a secret"
    )

    init() { launch.timeLimit = .seconds(90) }

    @Test func aClassBecomesOptionsOfSbatch() async throws {
        let bench = try Workbench()
        defer { bench.remove() }
        try await batch.provider(in: bench).start(machineIdentity("a-1"), launch)
        let request = try #require(batch.state.withLock { $0.submitted.first })
        #expect(
            Set(request.options).isSuperset(of: ["--cpus-per-task=2", "--mem=1280M", "--time=2", "--partition=main"])
        )
        #expect(try !FileSystem.readText(request.script).contains("a secret"))
        #expect(
            try await ProcessRunner.run(ProgramCommand("bash", ["-n", request.script]), timeout: .seconds(60)).isSuccess
        )
    }

    @Test func aRefusalHasSlurmsWordsAndLeavesNothing() async throws {
        let bench = try Workbench()
        defer { bench.remove() }
        batch.state.withLock { $0.fault = .refuses }
        let error = try await failure { try await batch.provider(in: bench).start(machineIdentity("a-1"), launch) }
        #expect(error == ProviderError(.refused, "Invalid partition name specified"))
        #expect(try FileSystem.list(bench.folder).isEmpty)
    }

    @Test func allPilotsShareOneQueryAndNoneIsMadeWithoutThem() async throws {
        let bench = try Workbench()
        defer { bench.remove() }
        let idle = batch.provider(in: bench)
        for _ in 1...3 { #expect(try await idle.list(of: "test").isEmpty) }
        #expect(batch.state.withLock(\.queryCount) == 1)
        let provider = batch.provider(in: bench, interval: .seconds(3600))
        for number in 1...3 {
            try await provider.start(machineIdentity("a-\(number)"), launch)
            #expect(try await provider.list(of: "test").map(\.condition) == Array(repeating: .running, count: number))
        }
        #expect(batch.state.withLock(\.queryCount) == 2)
    }

    @Test func aHopelessWaitAPreemptionAndAnEndAreListed() async throws {
        let bench = try Workbench()
        defer { bench.remove() }
        let provider = batch.provider(in: bench)
        try await provider.start(machineIdentity("a-1"), launch)
        batch.state.withLock { $0.jobs[0].reason = "PartitionTimeLimit" }
        let never = "batch job 1 can never start (PartitionTimeLimit)"
        #expect(try await provider.list(of: "test").map(\.condition) == [.failed(never)])
        batch.state.withLock { ($0.jobs[0].state, $0.jobs[0].preemptedAt) = (.running, $0.now) }
        #expect(try await provider.list(of: "test").map(\.condition) == [.reclaimed])
        batch.state.withLock { ($0.jobs[0].state, $0.jobs[0].exitCode) = (.failed, 78) }
        try FileSystem.writeAtomically("first\nno certificate\n", to: "\(bench.folder)/a-1.log")
        let words = "batch job 1 has ended (failed, exit status 78); see \(bench.folder)/a-1.log: no certificate"
        #expect(try await provider.list(of: "test").map(\.condition) == [.failed(words)])
    }

    @Test(arguments: 1...10 as ClosedRange<UInt64>)
    func noPilotIsForgottenOrSubmittedTwice(seed: UInt64) async throws {
        let bench = try Workbench()
        defer { bench.remove() }
        var (generator, provider) = (SeededGenerator(seed: seed), batch.provider(in: bench))
        var (wanted, givenUp): ([MachineIdentity], [MachineIdentity]) = ([], [])
        for step in 0..<70 {
            let isCalm = step >= 55
            let fault = !isCalm && Bool.random(using: &generator) ? ScriptedBatch.Fault.allCases : []
            batch.state.withLock { [fault = fault.randomElement(using: &generator)] in $0.fault = fault }
            switch isCalm ? 3 : Int.random(in: 0..<5, using: &generator) {
            case 0, 1: wanted.append(MachineIdentity(clusterID: "test", name: "a-\(step % 3)", token: "\(step)"))
            case 2: provider = batch.provider(in: bench)
            case 3 where !wanted.isEmpty: givenUp.append(wanted.removeFirst())
            default: break
            }
            if isCalm { (wanted, givenUp) = ([], givenUp + wanted) }
            // A new leader repeats every order.
            for machine in wanted { try? await provider.start(machine, launch) }
            for machine in givenUp where (try? await provider.destroy(machine)) != nil {
                givenUp.removeAll { $0 == machine }
            }
            batch.step()
            guard let listed = try? await provider.list(of: "test") else { continue }
            let live = batch.state.withLock { $0.jobs.filter { !$0.state.isFinal }.map(\.token) }
            #expect(Set(listed.map { "pilot:test:\($0.identity.name):\($0.identity.token)" }).isSuperset(of: live))
        }
        let tokens = batch.state.withLock { $0.submitted.map(\.token) }
        #expect(!tokens.isEmpty && Set(tokens).count == tokens.count)
        #expect(batch.state.withLock(\.jobs).isEmpty)
        #expect(try FileSystem.list(bench.folder).isEmpty)
    }

    @Test func theExitCodesOfNewerReleasesAreRead() {
        let lines = ["3:0", "0:9"].map { "1|FAILED|\($0)|N/A|N/A|N/A|1|0|None|godwit:a|" }
        let jobs = SlurmCommands.jobs(in: lines.joined(separator: "\n"))
        #expect(jobs.map(\.exitCode) == [3, nil])
        #expect(jobs.map(\.signal) == [nil, 9])
    }

    @Test func theOutputOfSqueueIsRead() throws {
        let jobs = SlurmCommands.jobs(
            in: """
                1|FAILED|768|1798696559|1798696560|N/A|1|0|NonZeroExitCode|godwit:a|
                2|PENDING|0|N/A|N/A|N/A|4|0|Priority|godwit:b|
                3|RUNNING|0|1798696559|1798700219|N/A|1|0|None|another | comment|
                4|RUNNING|0|1798696559|1798700219|1798696600|1|0|None|godwit:c|
                """
        )
        try #require(jobs.map(\.token) == ["a", "b", "c"])
        #expect(jobs.map(\.state) == [.failed, .pending, .running] && jobs.map(\.exitCode) == [3, nil, nil])
        #expect(jobs[1].reason == "Priority" && jobs[1].start == nil && jobs[2].preemptedAt != nil)
    }
}
