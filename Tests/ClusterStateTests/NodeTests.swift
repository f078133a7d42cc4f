import JobModel
import ClusterState
import Testing

extension Bench {
    static func nodeID(_ number: Int) -> NodeID { NodeID(rawValue: "n\(number)") }

    static func registration(
        _ number: Int,
        at seconds: Double = 0,
        _ change: (inout NodeRegistration) -> Void = { _ in }
    ) -> NodeRegistration {
        var registration = NodeRegistration(
            node: nodeID(number),
            member: UInt64(number),
            site: SiteID(rawValue: "north"),
            address: "10.0.0.\(number):7420",
            vcpus: 4,
            memory: .gibibytes(8),
            time: at(seconds)
        )
        change(&registration)
        return registration
    }

    mutating func register(_ numbers: Int...) {
        for number in numbers { apply(.node(.registerNode(Self.registration(number)))) }
    }

    mutating func assign(_ number: Int = 1, to node: Int, at seconds: Double = 0.5) {
        apply(.job(.assign(job: Self.id(number), node: Self.nodeID(node), reason: "It fits.", time: Self.at(seconds))))
    }

    mutating func begin(on node: Int, at seconds: Double = 1) {
        apply(.job(.begin(job: Self.id(1), node: Self.nodeID(node), time: Self.at(seconds))))
    }

    mutating func lose(_ node: Int, at seconds: Double) {
        apply(.node(.nodeLost(node: Self.nodeID(node), reason: "no answer for 40 s", time: Self.at(seconds))))
    }

    /// Takes a checkpoint on the node that runs job 1.
    mutating func checkpoint(on node: Int, consumed: Duration, at seconds: Double) {
        apply(.checkpoint(.beginCheckpoint(job: Self.id(1), incarnation: job.incarnation, time: Self.at(seconds))))
        var entry = entry(consumed: consumed, at: seconds)
        entry.node = Self.nodeID(node)
        apply(.checkpoint(.checkpointRecorded(job: Self.id(1), entry: entry, time: Self.at(seconds + 0.5))))
    }

    mutating func reading(_ consumed: Duration, at seconds: Double) {
        let reading = LedgerReading(job: Self.id(1), incarnation: job.incarnation, consumed: consumed)
        apply(.job(.ledger(readings: [reading], time: Self.at(seconds))))
    }

    /// A job that runs on node 1 of three since second 2.
    static func onNodeOne(_ change: (inout JobSpecification) -> Void = { _ in }) -> Bench {
        var bench = Bench()
        bench.register(1, 2, 3)
        bench.submit(specification("job", change))
        bench.assign(to: 1)
        bench.begin(on: 1)
        bench.started()
        return bench
    }

    func record(_ number: Int) -> NodeRecord? { state.node(Self.nodeID(number)) }
}

struct NodeTests {
    @Test func registeringAgainChangesNothing() {
        var bench = Bench()
        bench.register(1)
        let before = bench.state
        #expect(bench.apply(.node(.registerNode(Bench.registration(1, at: 60))))?.changedNodes == [])
        #expect(bench.state == before)
        #expect(bench.state.nextMember == 2)
        #expect(
            bench.state.audit.map(\.what) == [
                "Node n1 joined the cluster (member 1, site north, worker, 10.0.0.1:7420)."
            ]
        )
    }

    @Test func aNodeJoinsAndIsReadyLater() {
        var bench = Bench()
        bench.apply(.node(.registerNode(Bench.registration(1) { $0.isReady = false })))
        #expect(bench.record(1)?.state == .joining)
        bench.submit()
        #expect(
            bench.refusal(.job(.assign(job: Bench.id(1), node: Bench.nodeID(1), reason: "r.", time: Bench.at(1))))
                != nil
        )
        bench.apply(.node(.registerNode(Bench.registration(1, at: 5))))
        #expect(bench.record(1)?.state == .active)
        #expect(bench.record(1)?.joined == Bench.at(0))
        #expect(bench.record(1)?.since == Bench.at(5))
        // A repeated JOIN does not take back that it is ready.
        bench.apply(.node(.registerNode(Bench.registration(1, at: 6) { $0.isReady = false })))
        #expect(bench.record(1)?.state == .active)
    }

    @Test func aNodeThatComesBackElsewhereIsUpdated() {
        var bench = Bench()
        bench.register(1)
        bench.apply(.node(.registerNode(Bench.registration(1, at: 9) { $0.address = "10.0.0.99:7420" })))
        #expect(bench.record(1)?.address == "10.0.0.99:7420")
        #expect(bench.state.audit.last?.what == "Node n1 moved to 10.0.0.99:7420.")
        bench.lose(1, at: 50)
        bench.apply(.node(.registerNode(Bench.registration(1, at: 90) { $0.member = 7 })))
        #expect(bench.record(1)?.member == 7)
        #expect(bench.record(1)?.state == .active)
        #expect(bench.state.nextMember == 8)
    }

    @Test func aNameInUseIsRefusedInWords() {
        var bench = Bench()
        bench.register(1, 2)
        let refusal = bench.refusal(.node(.registerNode(Bench.registration(1) { $0.member = 9 })))
        #expect(refusal?.code == .conflict)
        #expect(refusal?.message.contains("is active as member 1") == true)
        #expect(refusal?.message.contains("godwit node remove n1") == true)
        #expect(
            bench.refusal(.node(.registerNode(Bench.registration(3) { $0.member = 2 })))?.message.contains("is node n2")
                == true
        )
    }

    @Test(
        arguments: [
            { $0.member = 0 }, { $0.address = "" }, { $0.vcpus = VCPUCount(.nan) }, { $0.memory = .bytes(-1) },
            { $0.deviceCount = -1 }, { $0.labels = [.init(key: "a", value: "1"), .init(key: "a", value: "2")] },
            { $0.node = NodeID(rawValue: "No") }, { $0.site = SiteID(rawValue: "") },
        ] as [@Sendable (inout NodeRegistration) -> Void]
    )
    func whatCannotBeIsRefused(change: @Sendable (inout NodeRegistration) -> Void) {
        var bench = Bench()
        #expect(bench.refusal(.node(.registerNode(Bench.registration(1, at: 0, change))))?.code == .invalid)
    }

    @Test func moreNodesThanTheGroupHoldsAreRefused() {
        var bench = Bench()
        let limit = NodeTable.limitWithoutViews
        func register(_ number: Int) -> Command { .node(.registerNode(Bench.registration(number) { $0.speaks = 10 })) }
        for number in 1...limit { bench.apply(register(number)) }
        #expect(bench.refusal(register(limit + 1))?.code == .exhausted)
        bench.apply(.node(.nodeLeft(NodeDeparture(node: Bench.nodeID(5), by: Bench.user, time: Bench.at(1)))))
        bench.apply(register(limit + 1))
        #expect(bench.state.nodes.count == limit + 1)
        #expect(bench.state.nodes.map(\.node) == bench.state.nodes.map(\.node).sorted())
    }

    @Test func anOlderProgramIsRefusedOnceAllKnowMore() {
        var bench = Bench()
        let newer = ClusterState.newestVersion + 1
        bench.apply(.node(.registerNode(Bench.registration(1) { $0.speaks = newer })))
        #expect(bench.state.version == newer)
        #expect(
            bench.refusal(.node(.registerNode(Bench.registration(2))))?.message.contains("Install a newer godwitd")
                == true
        )
        bench.apply(.node(.registerNode(Bench.registration(2) { $0.speaks = newer + 1 })))
        #expect(bench.state.version == newer)
        bench.apply(.node(.registerNode(Bench.registration(1) { $0.speaks = newer + 1 })))
        #expect(bench.state.version == newer + 1)
    }

    @Test func theVersionWaitsForTheLastNode() {
        var bench = Bench()
        bench.apply(.node(.registerNode(Bench.registration(1) { $0.speaks = 2 })))
        bench.apply(.node(.registerNode(Bench.registration(2) { $0.speaks = 2 })))
        bench.apply(.node(.registerNode(Bench.registration(1) { $0.speaks = 3 })))
        #expect(bench.state.version == 2)
        let entry = Command.trust(.auditEntry(by: "node:n1", what: "Renewed a certificate.", time: Bench.at(9)))
        #expect(bench.refusal(entry)?.message.contains("upgrade node n2") == true)
        bench.lose(2, at: 10)
        #expect(bench.state.version == 3)
        bench.apply(entry)
        #expect(bench.state.audit.last?.by == "node:n1" && bench.state.audit.last?.what == "Renewed a certificate.")
        #expect(bench.refusal(.trust(.auditEntry(by: "", what: "x", time: Bench.at(9))))?.code == .invalid)
    }
}

struct AssignmentTests {
    @Test func onlyTheAssignedNodeBeginsAJob() {
        var bench = Bench()
        bench.register(1, 2)
        bench.submit()
        func begin(_ node: Int) -> Command {
            .job(.begin(job: Bench.id(1), node: Bench.nodeID(node), time: Bench.at(1)))
        }
        #expect(bench.refusal(begin(1))?.message.contains("not assigned to a node yet") == true)
        bench.assign(to: 2)
        #expect(bench.job.assignedNode == Bench.nodeID(2))
        #expect(bench.decisions.last?.kind == .placed)
        #expect(bench.refusal(begin(1))?.message.contains("assigned to node n2, not to n1") == true)
        #expect(bench.refusal(begin(9))?.message.contains("not registered") == true)
        bench.apply(begin(2))
        #expect(bench.job.node == Bench.nodeID(2))
        #expect(bench.state.jobsLeft(on: Bench.nodeID(2)).map(\.id) == [Bench.id(1)])
    }

    @Test func anAgentAloneBeginsWhatItLikes() {
        var bench = Bench()
        bench.submit()
        bench.begin()
        #expect(bench.job.node == Bench.node)
    }

    @Test func assigningAgainSaysNothing() {
        var bench = Bench()
        bench.register(1, 2)
        bench.submit()
        bench.assign(to: 1)
        let before = bench.state
        bench.assign(to: 1, at: 9)
        #expect(bench.state == before)
        bench.assign(to: 2, at: 10)
        #expect(bench.job.assignedNode == Bench.nodeID(2))
        bench.apply(.job(.unassign(job: Bench.id(1), reason: "Node n2 is slow.", time: Bench.at(11))))
        #expect(bench.job.assignedNode == nil)
        #expect(bench.job.message == "Node n2 is slow.")
        #expect(bench.refusal(.job(.unassign(job: Bench.id(1), reason: "r.", time: Bench.at(12)))) != nil)
    }

    @Test func nodesThatTakeNothingAreRefused() {
        var bench = Bench()
        bench.register(1, 2, 3)
        bench.submit()
        bench.apply(.node(.cordon(node: Bench.nodeID(1), by: Bench.user, time: Bench.at(1))))
        bench.apply(.node(.drain(node: Bench.nodeID(2), restartsJobs: false, by: Bench.user, time: Bench.at(1))))
        bench.lose(3, at: 1)
        for (node, word) in [(1, "cordoned"), (2, "draining"), (3, "lost"), (4, "no node")] {
            let assign = Command.job(
                .assign(job: Bench.id(1), node: Bench.nodeID(node), reason: "r.", time: Bench.at(2))
            )
            #expect(bench.refusal(assign)?.message.contains(word) == true)
        }
    }

    @Test func aRetryIsPlacedAnew() {
        var bench = Bench.onNodeOne { $0.retries.limit = 1 }
        bench.exited(.exited(code: 1), at: 5)
        #expect(bench.job.state == .queued)
        #expect(bench.job.assignedNode == nil)
    }
}

struct DepartureTests {
    private func leave(_ node: Int, by user: UserID? = Bench.user, force: Bool = false) -> Command {
        .node(
            .nodeLeft(
                NodeDeparture(node: Bench.nodeID(node), by: user, abandonsCheckpoints: force, time: Bench.at(100))
            )
        )
    }

    @Test func aNodeWithContainersCannotLeave() {
        var bench = Bench.onNodeOne()
        #expect(bench.refusal(leave(1))?.message.contains("still runs 'job'") == true)
        bench.exited(.exited(code: 0), at: 50)
        bench.apply(leave(1, by: nil))
        #expect(bench.record(1)?.state == .left)
        #expect(bench.state.audit.last?.by == "node:n1")
    }

    @Test func theOnlyCheckpointOfAJobIsNotTakenAwaySilently() {
        var bench = Bench.onNodeOne()
        bench.apply(.checkpoint(.requestCheckpoint(job: Bench.id(1), stops: true, by: Bench.user, time: Bench.at(9))))
        bench.checkpoint(on: 1, consumed: .seconds(5), at: 10)
        bench.lose(1, at: 60)
        #expect(bench.refusal(leave(1))?.message.contains("the only checkpoints of 'job'") == true)
        bench.apply(leave(1, force: true))
        #expect(bench.job.state == .suspended)
        #expect(bench.job.checkpoints.catalog.isEmpty)
    }

    /// Nobody will report that the files of a node that is gone are deleted.
    @Test func endedJobsOfANodeThatLeftCanBeForgotten() {
        var bench = Bench.onNodeOne()
        bench.checkpoint(on: 1, consumed: .seconds(5), at: 10)
        bench.exited(.exited(code: 0), at: 50)
        #expect(bench.job.checkpoints.catalog.count == 1)
        bench.apply(leave(1))
        #expect(bench.job.checkpoints.catalog.isEmpty)
        let later = Bench.at(101) + bench.state.limits.endedRetention
        #expect(bench.apply(.job(.prune(time: later)))?.pruned == [Bench.id(1)])
        #expect(bench.record(1) == nil)
        #expect(bench.state.nodes.count == 2)
    }

    /// A machine that hands over its kept output drops a label just when the leader stops it.
    @Test func aRegistrationThatIsOvertakenByTheDepartureChangesNothing() {
        var bench = Bench()
        bench.register(1, 2)
        bench.apply(leave(1))
        let before = bench.state
        bench.apply(.node(.registerNode(Bench.registration(1, at: 99))))
        #expect(bench.state == before)
    }

    @Test func aNameThatLeftIsFree() {
        var bench = Bench()
        bench.register(1, 2)
        bench.apply(.node(.cordon(node: Bench.nodeID(1), by: Bench.user, time: Bench.at(1))))
        bench.apply(leave(1))
        #expect(bench.refusal(leave(1))?.code == .stale)
        bench.apply(.node(.registerNode(Bench.registration(1, at: 200) { $0.member = 3 })))
        #expect(bench.record(1)?.state == .active)
        #expect(bench.record(1)?.isCordoned == false)
        #expect(bench.record(1)?.joined == Bench.at(200))
    }
}
