import ClusterState
import JobModel
import Synchronization
import Testing

@testable import AgentTestSupport
@testable import Jobs

/// The order of a job's containers, also across a failure and a restart of the agent.
@Suite(.timeLimit(.minutes(5)))
struct ExtraContainerSupervisorTests {
    /// Extra containers that run until the test ends them.
    private final class Extras: ExtraContainerHost {
        private struct State {
            var journal: [String] = []
            var exits: [String: ContainerExit] = [:]
            var waiters: [String: [CheckedContinuation<ContainerExit, Never>]] = [:]
        }

        private let state = Mutex(State())

        var journal: [String] { state.withLock { $0.journal } }

        func end(_ name: String, _ exit: ContainerExit) {
            let waiters = state.withLock { state in
                state.exits[name] = exit
                return state.waiters.removeValue(forKey: name) ?? []
            }
            for waiter in waiters { waiter.resume(returning: exit) }
        }

        func fetchImage(ofExtra plan: ContainerPlan) -> [String] { [] }

        func startExtra(_ plan: ContainerPlan) throws {
            let name = plan.extraContainer?.name ?? ""
            if name == "broken" { throw SimulatedContainerHost.PlantedFailure(description: "no such program") }
            state.withLock { state in
                state.journal.append(name)
                state.exits[name] = nil
            }
        }

        func hasStarted(_ name: String, beside key: ContainerKey) -> Bool { journal.contains(name) }

        func exit(ofExtra name: String, beside key: ContainerKey) async -> ContainerExit {
            await withCheckedContinuation { continuation in
                state.withLock { state in
                    if let exit = state.exits[name] { return continuation.resume(returning: exit) }
                    state.waiters[name, default: []].append(continuation)
                }
            }
        }

        func stopExtras(beside key: ContainerKey, grace: Duration) {
            state.withLock { $0.journal.append("stop") }
            for name in state.withLock({ Array($0.waiters.keys) }) { end(name, .killed) }
        }

        func isWaiting(_ key: ContainerKey) -> Bool { !journal.contains("main") }
        func startProgram(of key: ContainerKey) { state.withLock { $0.journal.append("main") } }
        func addLogLine(_ text: String, toWaiting key: ContainerKey) {}
    }

    private let bench = Bench()
    private let extras = Extras()

    private func startAgent() async throws {
        try await bench.start(hooks: [ExtraContainersHook(host: extras, decrypt: { $0.specification })])
    }

    private func submit(_ containers: KeyValuePairs<String, ExtraContainer.Role>) async throws -> JobID {
        try await startAgent()
        var job = Bench.specification()
        job.extraContainers = containers.map { ExtraContainer(name: $0.key, role: $0.value) }
        return try await bench.submit(job)
    }

    private func awaitJournal(_ lines: [String]) async throws {
        try await Bench.wait { extras.journal.count >= lines.count }
        #expect(extras.journal == lines)
    }

    @Test func `A restarted agent continues the order, and restarts a sidecar alone`() async throws {
        let id = try await submit(["one": .initial, "two": .initial, "late": .sidecar, "early": .earlySidecar])
        try await awaitJournal(["early", "one"])
        extras.end("one", .exited(code: 0))
        try await awaitJournal(["early", "one", "two"])
        await bench.stop()
        extras.end("two", .exited(code: 0))
        try await startAgent()
        try await awaitJournal(["early", "one", "two", "late", "main"])

        extras.end("late", .exited(code: 0))
        try await awaitJournal(["early", "one", "two", "late", "main", "late"])
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "its end") { $0.state == .completed }
        #expect(extras.journal.last == "stop")
        await bench.stop()
    }

    @Test(arguments: [("check", 3), ("broken", 125)])
    func `A failed init container fails the job before its program runs`(name: String, code: Int) async throws {
        try await startAgent()
        var job = Bench.specification()
        job.extraContainers = [ExtraContainer(name: name, role: .initial)]
        let id = try await bench.submit(job)
        if name == "check" {
            try await awaitJournal([name])
            extras.end(name, .exited(code: 3))
        }
        let record = try await bench.until(id, "its failure") { $0.state == .failed }
        #expect(record.message.contains("\(code)"))
        #expect(!extras.journal.contains("main"))
        #expect(try await bench.sentences(id, .warned).contains { $0.contains("init container '\(name)'") })
        await bench.stop()
    }
}
