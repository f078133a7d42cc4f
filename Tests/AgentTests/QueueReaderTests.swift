import ClusterState
import ControlMessages
import Foundation
import FunctionMessages
import JobModel
import Methods
import Raft
import Replication
import Secrets
import SwiftProtobuf
import Synchronization
import TLS
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Functions
@testable import Triggers

/// The leader's reader against a queue in memory; no call can start, so the window of calls stays full.
@Suite(.timeLimit(.minutes(5)))
struct QueueReaderTests {
    private final class InMemoryQueue: TriggerSource, QueueConnection {
        struct Content {
            var waiting: [String] = []
            var unacknowledged: [String] = []
            var acknowledged: [String] = []
            /// The number of exchanges with acknowledgements that fail before one arrives.
            var failures = 0
            var closeCount = 0
        }

        let content: Mutex<Content>

        init(_ content: Content = Content()) { self.content = Mutex(content) }

        func list(_ function: JobRecord, page: ([SourceObject]) -> Void) -> ListingSummary { ListingSummary() }
        func watch(_ function: JobRecord, onChange: @escaping @Sendable () -> Void) {}
        func connect(toQueueOf function: JobRecord) -> any QueueConnection { self }

        func exchange(acknowledging receipts: [String], taking count: Int) throws -> QueueBatch {
            try content.withLock { content in
                if !receipts.isEmpty, content.failures > 0 {
                    content.failures -= 1
                    throw ListingError("the broker has gone")
                }
                content.unacknowledged.removeAll(where: receipts.contains)
                content.acknowledged += receipts
                let taken = Array(content.waiting.prefix(count))
                content.waiting.removeFirst(taken.count)
                content.unacknowledged += taken
                var batch = QueueBatch()
                batch.messages = taken.map { QueueMessage(id: $0, receipt: $0, content: "RG9lIEphbmU=") }
                batch.backlog = content.waiting.count
                return batch
            }
        }

        func close() {
            content.withLock { content in
                content.waiting = content.unacknowledged + content.waiting
                content.unacknowledged = []
                content.closeCount += 1
            }
        }
    }

    private let ada = PlantedWork.user("ada")

    /// The agent's own reader connects nowhere, because the function's secret does not exist.
    private func withReader(of queue: InMemoryQueue, _ body: (ClusterAgent, JobID) async throws -> Void) async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let agent = agents[0]
            let replica = agent.replica
            var job = JobSpecification(name: "read", kind: .batch, image: .registry(reference: "read:1"))
            job.function = FunctionSettings()
            job.function?.atOnce = 2
            job.constraints.excludedNodes = [agent.node]
            job.files.trigger = FunctionTrigger(.queue(try #require(QueueLocation(text: "amqp://broker.invalid/q"))))
            job.files.trigger?.login = "missing"
            let id = JobID(rawValue: "function0001")
            let file = Submission(
                id: id,
                specification: job,
                submitter: UserID(rawValue: "ada"),
                time: agent.base.now()
            )
            try await ClusterBench.until {
                guard await replica.state.encryptsSecrets else { return false }
                return try await replica.propose(.function(.applyFunction(file, skipped: nil))).refusal == nil
            }
            let link = bench.network.link(of: agent.node, member: replica.member, directory: agent.base.directory)
            let secrets = agent.base.secrets(over: link)
            let reader = QueueReader(
                of: try #require(await replica.state.job(id)),
                in: try #require(await replica.leadingTerm),
                FunctionDependencies(replica: replica, secrets: secrets, source: queue, now: agent.base.now)
            )
            try await withThrowingDiscardingTaskGroup { group in
                group.addTask { await reader.run() }
                defer { group.cancelAll() }
                try await body(agent, id)
            }
        }
    }

    @Test func `Messages beyond the window stay in the queue, and count as backlog`() async throws {
        let queue = InMemoryQueue(.init(waiting: ["a", "b", "c", "d", "e"]))
        try await withReader(of: queue) { agent, id in
            try await ClusterBench.until { queue.content.withLock { $0.acknowledged.count == 4 } }
            queue.content.withLock { $0.waiting += ["f", "g"] }
            try await ClusterBench.until { await agent.replica.state.job(id)?.function?.backlog == 3 }
            let calls = Array(await agent.replica.state.jobs(in: .children(of: id)))
            #expect(calls.map(\.specification.files.call?.inputs.first?.content) == ["", "", "", ""])
            #expect(queue.content.withLock { $0.unacknowledged } == [])
        }
        #expect(queue.content.withLock { $0.closeCount } == 1)
    }

    @Test func `A lost acknowledgement makes no second call, and removal needs a pause`() async throws {
        let queue = InMemoryQueue(.init(waiting: ["a", "b"], failures: 1))
        try await withReader(of: queue) { agent, id in
            try await ClusterBench.until { queue.content.withLock { $0.acknowledged == ["a", "b"] } }
            #expect(await agent.replica.state.job(id)?.function?.lastCall == 2)
            func change(_ action: String) async throws {
                _ = try await agent.ask(.functionChange, .with { ($0.function, $0.action) = ("read", action) }, as: ada)
            }
            let failure = await #expect(throws: RPCFailure.self) { try await change("remove") }
            #expect(failure?.code == .conflict)
            try await change("pause")
            try await change("remove")
        }
    }

    @Test func `A node gives back the messages of a leader that has gone or was replaced`() async throws {
        let function = JobID(rawValue: "f")
        let idle = InMemoryQueue()
        _ = try await QueueSessions(idleLimit: .milliseconds(1)).add(idle, of: function)
        try await ClusterBench.until { idle.content.withLock { $0.closeCount == 1 } }

        let sessions = QueueSessions(idleLimit: .seconds(600))
        let replaced = InMemoryQueue(.init(waiting: ["a"]))
        let first = QueueSession(node: NodeID(rawValue: "n"), session: try await sessions.add(replaced, of: function)) {
            try await sessions.exchange($0)
        }
        #expect(try await first.exchange(acknowledging: [], taking: 5).messages.map(\.id) == ["a"])
        _ = try await sessions.add(InMemoryQueue(), of: function)
        try await ClusterBench.until { replaced.content.withLock { $0.waiting == ["a"] } }
        await #expect(throws: ListingError.self) { try await first.exchange(acknowledging: ["a"], taking: 0) }
    }
}
