import JobModel
import Placement
import Testing

/// Node 1 leads.
struct ReplicaPlanTests {
    private var nodes: [VoterMember] = []

    private var voters: [UInt64] { nodes.filter(\.isVoter).map(\.member) }
    private var standbys: [UInt64] { nodes.filter { $0.hasLog && !$0.isVoter }.map(\.member) }

    private mutating func add(_ count: Int, at site: String = "north", hasLog: Bool = false) {
        for _ in 0..<count {
            var node = VoterMember(
                node: NodeID(rawValue: "node\(nodes.count + 1)"),
                member: UInt64(nodes.count + 1),
                site: SiteID(rawValue: site),
                role: .worker,
                isVoter: nodes.isEmpty,
                health: .live(.seconds(600))
            )
            node.hasLog = hasLog || nodes.isEmpty
            nodes.append(node)
        }
    }

    /// Follows both plans as the leader does, and returns the number of changes.
    @discardableResult
    private mutating func settle(leader: UInt64 = 1) -> Int {
        for count in 0..<100 {
            let voterStep = VoterPlan().next(nodes.filter(\.hasLog), leader: leader).step
            switch (ReplicaPlan().next(nodes, leader: leader), voterStep) {
            case (.add(let members)?, _): for member in members { nodes[Int(member) - 1].hasLog = true }
            case (_, .promote(let members)?): for member in members { nodes[Int(member) - 1].isVoter = true }
            case (_, .demote(let members)?): for member in members { nodes[Int(member) - 1].isVoter = false }
            case (.remove(let members)?, _): for member in members { nodes[Int(member) - 1].hasLog = false }
            default: return count
            }
        }
        Issue.record("The plans do not settle.")
        return .max
    }

    @Test(arguments: [false, true])
    mutating func `Five voters and two standbys hold the log`(haveLog: Bool) {
        add(100, hasLog: haveLog)
        settle()
        #expect(voters == [1, 2, 3, 4, 5])
        #expect(standbys == [6, 7])
    }

    @Test(arguments: 2...7)
    mutating func `In a small cluster every node keeps the log, even a failed one`(count: Int) {
        add(count)
        settle()
        nodes[count - 1].health = .silent(.seconds(3600))
        settle()
        #expect(voters.count + standbys.count == count)
    }

    @Test mutating func `Workers at a new site become voters and a standby`() {
        add(10)
        settle()
        add(10, at: "south")
        settle()
        #expect(voters == [1, 2, 3, 11, 12])
        #expect(standbys == [4, 13])
    }

    @Test mutating func `A standby is replaced only after a long silence, and does not come back`() {
        add(10)
        settle()
        nodes[5].health = .silent(.seconds(200))
        settle()
        #expect(standbys == [6, 7])
        nodes[5].health = .silent(.seconds(400))
        settle()
        nodes[5].health = .live(.seconds(600))
        settle()
        #expect(standbys == [7, 8])
    }

    @Test(arguments: 0..<4)
    mutating func `No learner leaves while a remaining replica is unhealthy`(fault: Int) {
        add(7)
        settle()
        add(3, hasLog: true)
        switch fault {
        case 0: nodes[1].health = .silent(.seconds(3))
        case 1: nodes[5].health = .live(.seconds(3))
        case 2: nodes[6].isCaughtUp = false
        default: nodes[0].hasHistory = false
        }
        #expect(ReplicaPlan().next(nodes, leader: 1) == nil)
    }

    @Test mutating func `A node that opted out is no standby, but one that is only not named is`() {
        add(3, hasLog: true)
        nodes[1].mayVote = false
        nodes[1].mayHoldLog = false
        nodes[2].mayVote = false
        settle()
        #expect(standbys == [3])
    }

    @Test(arguments: UInt64(0)..<50)
    mutating func `Any cluster settles with as many voters as all its nodes allow`(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        for _ in 0..<Int.random(in: 1...25, using: &generator) {
            add(1, at: "site\(UInt64.random(in: 0...seed % 6, using: &generator))", hasLog: .random(using: &generator))
            if Int.random(in: 0..<6, using: &generator) == 0 { nodes[nodes.count - 1].role = .gateway }
        }
        settle()
        settle(leader: voters[voters.count - 1])
        #expect(voters.count == VoterPlan.desiredVoterCount(at: nodes.map(\.site)))
        #expect(standbys.count == min(2, nodes.count - voters.count))
    }
}
