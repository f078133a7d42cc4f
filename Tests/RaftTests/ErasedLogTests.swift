import ClusterModel
import Testing

@testable import Raft

/// A member that has erased its log votes as if it still had it.
struct ErasedLogTests {
    private let own = RaftMemberID(rawValue: 1)
    private let other = RaftMemberID(rawValue: 2)
    private let start = ContinuousClock.now

    private func erasedMember(in membership: Membership = Membership()) throws -> RaftNode {
        var persisted = PersistedState(founding: membership)
        persisted.hardState = HardState(term: Term(rawValue: 3), vote: nil, commit: 0)
        var node = try RaftNode(id: own, persisted: persisted, seed: 1, now: start)
        node.erasedLogEnd = LogEnd(term: Term(rawValue: 3), index: 50)
        return node
    }

    @Test(arguments: [(2, 90, false), (3, 49, false), (3, 50, true), (4, 10, true)] as [(UInt64, UInt64, Bool)])
    func itRefusesACandidateThatIsBehindTheErasedLog(term: UInt64, index: UInt64, isGranted: Bool) throws {
        var node = try erasedMember()
        let request = VoteRequest(kind: .vote, lastIndex: index, lastTerm: Term(rawValue: term))
        let message = Message(from: other, to: own, term: Term(rawValue: 5), body: .voteRequest(request))
        node.receive(message, now: start + .seconds(60))
        let replies = node.ready()?.messages.map(\.body)
        #expect(replies == [.voteResponse(kind: .vote, isGranted: isGranted)])
    }

    @Test func itDoesNotLeadWhileItReplaysTheTimeWhenItWasTheOnlyVoter() throws {
        var node = try erasedMember(in: Membership(voters: [own]))
        node.tick(now: start + .seconds(60))
        #expect(!node.isLeader)
    }

    @Test func aSecondErasureKeepsTheLaterEnd() throws {
        let node = try erasedMember()
        #expect(node.remainsOfErasure.end == node.erasedLogEnd)
        #expect(node.remainsOfErasure.hardState.term == node.term)
    }
}
