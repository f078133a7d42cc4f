import JobModel
import ClusterState
import Placement
import Testing

private let south = SiteID(rawValue: "south")
private let origin = ContinuousClock().systemEpoch

extension Bench {
    mutating func limit(_ other: String, _ megabits: Int) {
        let link = LinkLimit(between: SiteID(rawValue: other), and: SiteID(rawValue: "north"), megabits: megabits)
        apply(.site(.setSite(SiteChange(site: link.first, link: link, by: Self.user, time: Self.start))))
    }
}

/// Node 1 leads in the north, node 2 is in the south.
struct SitePlanTests {
    private var bench = Bench()
    private var liveness = Self.leadership(at: 0)
    private var plan = SitePlan()

    init() {
        bench.node(1)
        bench.node(2) { $0.site = south }
    }

    private static func leadership(at seconds: Double) -> NodeLiveness {
        NodeLiveness(configuration: .init(), term: Term(rawValue: 1), leadingSince: origin + .seconds(seconds))
    }

    private static func set(_ seconds: Int) -> Command {
        .site(.setSite(SiteChange(site: south, partitionTimeout: .seconds(seconds), by: Bench.user, time: Bench.start)))
    }

    /// Renews these nodes' leases, runs the plan, and returns the notes for jobs.
    @discardableResult
    private mutating func hear(_ nodes: Int..., at seconds: Double = 1) -> [String] {
        let moment = origin + .seconds(seconds)
        for node in nodes {
            liveness.recordContact(from: Bench.node(node), confirmedRevision: bench.state.sites.revision, at: moment)
        }
        return plan.commands(bench.state, liveness: liveness, voters: [1, 2], at: moment, now: Bench.at(seconds))
            .flatMap { bench.apply($0)?.decisions ?? [] }.map(\.decision.sentence)
    }

    /// The timeout that node 2 applies, and the one that the leader assumes.
    private var times: [Double] {
        let state = bench.state
        return [
            state.partitionTimeout(usedBy: Bench.node(2), member: 2, at: south),
            state.partitionTimeout(assumedFor: state.nodes[1]),
        ]
        .map(\.inSeconds)
    }

    @Test mutating func allNodesConfirmALongerTimeoutAndOnlyTheSiteAShorterOne() {
        bench.apply(Self.set(600))
        hear(2)
        #expect(times == [0, 0])
        hear(1)
        #expect(times == [600, 600])
        #expect(bench.state.partitionTimeout(usedBy: Bench.node(2), member: 9, at: south) == .zero)
        bench.apply(Self.set(60))
        hear()
        #expect(times == [60, 600])
        #expect(bench.state.apply(.site(.settlePartitionTimeout(site: south, revision: 1))).refusal?.code == .stale)
        hear(2)
        #expect(times == [60, 60])
        bench.apply(.node(.nodeLost(node: Bench.node(2), reason: "", time: Bench.at(99))))
        #expect(times == [0, 60])
    }

    @Test(arguments: [8, 9])
    func `Only a node without jobs at the site of its leader may pause, once all agents know of that`(version: Int) {
        var bench = Bench()
        for number in 1...4 { bench.node(number) { ($0.speaks, $0.site) = (version, number == 4 ? south : $0.site) } }
        bench.job(1) { $0.constraints.nodes = [Bench.node(3)] }
        bench.plan()
        let pausing = (1...5).filter { bench.state.mayRenewLessOften(Bench.node($0), under: Bench.node(1)) }
        #expect(pausing == (version == 9 ? [1, 2] : []))
    }

    @Test mutating func `The long lease period of a large cluster is no partition`() {
        liveness.scale = ClusterScale(nodeCount: 10_000)
        hear(1, at: 8)
        #expect(bench.state.sites[south].cutOffSince == nil)
        liveness.recordContact(from: Bench.node(2), pause: .seconds(4), at: origin + .seconds(8))
        hear(1, at: 16)
        #expect(bench.state.sites[south].cutOffSince == nil)
        hear(1, at: 17)
        #expect(bench.state.sites[south].cutOffSince == Bench.at(8))
    }

    @Test mutating func aRecoveredLogWaitsForWhatMayHaveBeenSettled() {
        bench.apply(Self.set(600))
        bench.state.begin(Recovery(lineage: 7, node: Bench.node(1), time: Bench.at(1)), member: 9)
        #expect(times == [0, 600])
        #expect(bench.state.apply(Self.set(0)).refusal?.code == .conflict)
    }

    @Test func aLongerTimeoutAppliesToLaterLeasesAndAShorterOneToAll() {
        var authority = NodeLease(configuration: .init())
        authority.applySiteTimeout(.seconds(600), at: origin + .seconds(1))
        authority.recordGrant(index: 0, toRequestSentAt: origin)
        #expect(authority.deadline == origin + .seconds(30))
        authority.recordGrant(index: 0, toRequestSentAt: origin + .seconds(2))
        authority.recordGrant(index: 5, toRequestSentAt: origin + .seconds(3))
        #expect(authority.deadline == origin + .seconds(602))
        authority.applySiteTimeout(.seconds(60), at: origin + .seconds(4))
        authority.recordApplied(through: 5)
        #expect(authority.deadline == origin + .seconds(63))
    }

    @Test mutating func aSiteStaysCutOffUnderANewLeaderUntilItIsHeard() {
        bench.runningJob(1, on: 1)
        bench.runningJob(2, on: 2)
        hear(1, 2, at: 10)
        #expect(hear(1, at: 14).isEmpty)
        let told = hear(1, at: 15)
        #expect(
            told.map { $0.hasPrefix("Site south is cut off since \(Bench.at(10)). The job keeps running there for 30") }
                == [
                    true
                ]
        )
        liveness = Self.leadership(at: 20)
        plan = SitePlan()
        #expect(hear(1, at: 21).isEmpty)
        #expect(hear(1, 2, at: 22) == ["Site south is back after \(Duration.seconds(12).text)."])
    }

    @Test mutating func votersWaitLongerBeforeHeartbeatsBecomeRarerAndTheOtherWayRound() {
        var timing = ElectionTimeoutPlan(defaultTimeout: .milliseconds(250))
        func measure(_ milliseconds: Int?, at seconds: Int) -> [Double] {
            let trips = [milliseconds.map(Duration.milliseconds)]
            let command = timing.command(
                bench.state,
                roundTrips: trips,
                at: origin + .seconds(seconds),
                now: Bench.start
            )
            if let command { bench.apply(command) }
            return [bench.state.sites.electionTimeout.longer, bench.state.sites.electionTimeout.shorter].map(
                \.inSeconds
            )
        }
        #expect(measure(60, at: 0) == [0, 0])
        #expect(measure(195, at: 1) == [1, 0])
        hear(1)
        #expect(measure(240, at: 2) == [1, 0])
        hear(2)
        #expect(measure(nil, at: 3) == [1, 1])
        #expect(measure(10, at: 70) == [1, 1])
        #expect(measure(10, at: 130) == [1, 0])
        #expect(measure(9000, at: 131) == [5, 1])
    }
}
