import Testing

@testable import Raft

/// A group with nothing to do speaks seldom, and loses nothing by it.
struct RestTests {
    /// Members 1 to 3 vote and member 1 leads; those from 4 on learn.
    private func restingGroup(learners: Int = 0, mayQuiesce: Bool = true) throws -> Group {
        var configuration = RaftConfiguration()
        configuration.quiescenceDelay = .milliseconds(600)
        var group = Group(3, configuration: configuration)
        group.elect(1)
        let others = (0..<learners).map { id(UInt64($0) + 4) }
        for other in others { group.add(other, PersistedState(founding: Membership())) }
        if learners > 0 { try group[1].changeMembership(MembershipChange(others.map { .learner($0) }), now: group.now) }
        for member in group.nodes.keys { group.nodes[member]?.mayQuiesce = mayQuiesce }
        group.pass(.seconds(1))
        #expect(group[1].isQuiescent == mayQuiesce)
        group.delivered = []
        return group
    }

    /// How long it takes until the other voters have begun a term; a split vote may cost another one.
    private func failover(_ group: inout Group) -> Duration {
        let (start, term) = (group.now, group[1].term)
        while group[2].term == term, group.now - start < .seconds(5) { group.pass(.milliseconds(10)) }
        let time = group.now - start
        group.pass(.seconds(1))
        #expect(!group[1].isLeader && (group[2].isLeader || group[3].isLeader))
        return time
    }

    @Test func `Voters hear twice a second, and nobody stands`() throws {
        var group = try restingGroup()
        let term = group[1].term
        group.pass(.seconds(10))
        #expect(group.delivered.count { $0.to == id(2) } == 20)
        #expect(group.delivered.count == 80 && group[1].term == term && group[2].leader == id(1))
    }

    @Test func `A member that may not know of rest is never told of it`() throws {
        var group = try restingGroup(mayQuiesce: false)
        group.pass(.seconds(2))
        #expect(group.delivered.count { $0.to == id(2) } >= 32)
        #expect(!group.delivered.contains { if case .quiescentHeartbeat = $0.body { true } else { false } })
    }

    @Test(arguments: 0..<5)
    func `An entry is committed at once, and a leader that dies after it is replaced as soon as ever`(age: Int) throws {
        var group = try restingGroup()
        group.pass(.milliseconds(100 * age))
        try group.propose("a", at: 1)
        group.settle()
        #expect(group.texts(at: 2) == ["a"] && !group[1].isQuiescent)
        group.pass(.milliseconds(100))
        #expect(group[1].isLeader)
        group.isolated = [id(1)]
        #expect(failover(&group) <= .milliseconds(510))
    }

    @Test(arguments: 0..<5)
    func `A leader whose connections end is replaced as soon as ever, a silent one within 1.2 s`(age: Int) throws {
        var silent = try restingGroup()
        silent.pass(.milliseconds(100 * age))
        silent.isolated = [id(1)]
        var killed = silent
        for number in [2, 3] as [UInt64] { killed[number].lostConnection(to: id(1), now: killed.now) }
        #expect(failover(&killed) <= .milliseconds(510))
        #expect(failover(&silent) <= .milliseconds(1200))
    }

    @Test(arguments: 0..<5)
    func `One voter whose connection ends deposes nobody`(age: Int) throws {
        var group = try restingGroup()
        group.pass(.milliseconds(100 * age))
        let term = group[1].term
        group[2].lostConnection(to: id(1), now: group.now)
        group.pass(.seconds(3))
        #expect(group[1].isLeader && group[1].term == term && group[2].leader == id(1))
    }

    @Test func `A heartbeat that nobody gets wakes the leader in time`() throws {
        var group = try restingGroup()
        let term = group[1].term
        group.now = group[1].deadline
        group[1].tick(now: group.now)
        group.drain(1)
        #expect(group.wire.count == 2)
        group.wire = []
        group.pass(.milliseconds(200))
        #expect(!group[1].isQuiescent)
        group.pass(.seconds(2))
        #expect(group[1].isQuiescent && group[1].term == term)
    }

    @Test func `There is no rest while a voter is gone`() throws {
        var group = try restingGroup()
        group.isolated = [id(3)]
        group.pass(.seconds(3))
        #expect(group[1].isLeader && !group[1].isQuiescent)
    }

    @Test func `The lease is no longer at rest, and an unhurried read waits for the next heartbeat`() throws {
        var group = try restingGroup()
        group.pass(group[1].deadline - group.now + .milliseconds(300))
        group.delivered = []
        try group[1].requestRead(1, mode: .nextHeartbeat, now: group.now)
        group.settle()
        #expect(group.reads.isEmpty && group.delivered.isEmpty)
        var hurried = group
        try hurried[1].requestRead(2, mode: .lease, now: hurried.now)
        hurried.settle()
        #expect(hurried.reads.map(\.context) == [1, 2] && hurried.delivered.count == 4 && hurried[1].isQuiescent)
        group.pass(.milliseconds(200))
        #expect(group.reads == [ReadIndexResult(context: 1, index: group[1].commitIndex)])
    }

    @Test(arguments: [27, 997])
    func `Learners that ask for the leader cost no message, however many they are`(learners: Int) throws {
        var group = try restingGroup(learners: learners)
        let numbers = 4..<UInt64(4 + learners)
        for _ in 0..<3 {
            for number in numbers {
                group[1].recordRequest(from: id(number), now: group.now)
                group[number].recordReply(from: id(1), now: group.now)
            }
            group.pass(.seconds(1))
        }
        #expect(group.delivered.count == 3 * 8)
        #expect(numbers.allSatisfy { group[$0].leader == id(1) })
    }

    @Test func `A learner that stops asking hears again before it forgets the leader`() throws {
        var group = try restingGroup(learners: 1)
        group[1].recordRequest(from: id(4), now: group.now)
        group[4].recordReply(from: id(1), now: group.now)
        for _ in 0..<300 {
            group.pass(.milliseconds(10))
            #expect(group[4].leader == id(1))
        }
    }

    private func pausingGroup() throws -> Group {
        var group = try restingGroup(learners: 1)
        group[1].recordRequest(from: id(4), pause: .seconds(4), now: group.now)
        group[4].recordReply(from: id(1), pause: .seconds(4), now: group.now)
        return group
    }

    @Test func `A learner that pauses hears nothing, keeps its leader, and hears again when it is overdue`() throws {
        var group = try pausingGroup()
        let began = group.now
        for step in 1...800 {
            group.pass(.milliseconds(10))
            #expect(group[4].leader == id(1) && group[1].isQuiescent)
            guard step == 500 else { continue }
            #expect(!group.delivered.contains { $0.to == id(4) })
            let peer = try #require(group[1].peers.last)
            #expect(peer.lastContact == began && peer.silentSince == began + .seconds(4))
            #expect(group[4].lastLeaderContact == began && group[4].leaderHeardUntil == peer.silentSince)
        }
        #expect(group.delivered.contains { $0.to == id(4) })
    }

    @Test func `A pause ends with the rest, and with the connection on either side`() throws {
        var (woken, ended) = (try pausingGroup(), try pausingGroup())
        woken.isolated = [id(4)]
        _ = try woken[1].propose([[1]], now: woken.now)
        woken.pass(.seconds(1))
        #expect(try #require(woken[1].peers.last).silentSince < woken.now)

        var cut = ended
        ended[1].lostConnection(to: id(4), now: ended.now)
        ended.pass(.seconds(2))
        #expect(ended.delivered.contains { $0.to == id(4) })

        cut.isolated = [id(4)]
        cut[4].lostConnection(to: id(1), now: cut.now)
        cut.pass(.seconds(3))
        #expect(cut[4].leader == nil)
    }

    @Test func `A closed connection shortens a timer that began with a longer timeout`() throws {
        var group = try restingGroup(mayQuiesce: false)
        let followers: [UInt64] = [2, 3]
        for number in followers { group[number].extendTimeouts(ownTimeout: .seconds(2), commonTimeout: .zero) }
        group.pass(.milliseconds(100))
        group.isolated = [id(1)]
        for number in followers {
            group[number].extendTimeouts(ownTimeout: .zero, commonTimeout: .zero)
            group[number].lostConnection(to: id(1), now: group.now)
        }
        #expect(failover(&group) <= .milliseconds(510))
    }
}
