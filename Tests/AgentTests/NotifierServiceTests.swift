import AgentConfiguration
import LinuxSystem
import Raft
import Synchronization
import Testing

@testable import Agent
@testable import Replication

struct NotifierServiceTests {
    /// What systemd hears, and the sentence that the agent would say now.
    private final class Manager: Sendable {
        let status = Mutex("")
        let messages: AsyncStream<ServiceNotifier.Message>
        private let entry: AsyncStream<ServiceNotifier.Message>.Continuation

        init() { (messages, entry) = AsyncStream.makeStream() }

        func service() -> NotifierService {
            NotifierService({ self.entry.yield($0) }, period: .milliseconds(1)) { self.status.withLock(\.self) }
        }
    }

    @Test func `An agent that finds no cluster is ready, and says what it waits for`() async throws {
        let manager = Manager()
        manager.status.withLock { $0 = "waits for node1" }
        let service = manager.service()
        let waiting = Task { await service.reportWaiting() }
        var heard = manager.messages.makeAsyncIterator()
        #expect(await heard.next() == .status("waits for node1"))
        #expect(await heard.next() == .ready(status: "waits for node1"))
        manager.status.withLock { $0 = "answers" }
        #expect(await heard.next() == .status("answers"))
        waiting.cancel()
        await waiting.value
    }

    @Test func `What is waited for is told by what is missing`() throws {
        let seeds = try ["node1", "10.0.0.2:7420"].map { try PeerAddress($0) }
        var status = ReplicaStatus(
            member: RaftMemberID(rawValue: 1),
            term: .zero,
            membership: Membership(),
            isAlone: false,
            applied: 0,
            committed: 0,
            lastIndex: 0,
            peers: []
        )
        #expect(status.waitDescription(from: seeds)?.contains("node1:7420 or 10.0.0.2:7420") == true)
        status.membership = Membership(voters: [status.member])
        #expect(status.waitDescription(from: seeds)?.contains("quorum") == true)
        status.leader = status.member
        #expect(status.waitDescription(from: seeds) == nil)
    }
}
