import JobModel
import ClusterState
import Placement
import Testing

extension Bench {
    /// A job that runs on a node since second 2.
    mutating func runningJob(_ number: Int, on node: Int, _ change: (inout JobSpecification) -> Void = { _ in }) {
        job(number, change)
        apply(.job(.assign(job: Self.id(number), node: Self.node(node), reason: "r.", time: Self.at(0))))
        run(number)
    }

    mutating func sealed(_ number: Int, at seconds: Double) { sealed(Self.id(number), at: seconds) }

    mutating func sealed(_ id: JobID, at seconds: Double) {
        guard let record = state.job(id), let node = record.node else { return }
        apply(.checkpoint(.beginCheckpoint(job: record.id, incarnation: record.incarnation, time: Self.at(seconds))))
        let entry = CatalogEntry(
            generation: record.checkpoints.lastGeneration.next,
            taken: Self.at(seconds),
            node: node,
            incarnation: record.incarnation,
            frozen: .zero,
            total: .zero,
            raw: .mebibytes(64),
            stored: .mebibytes(20),
            consumed: .zero,
            completedIterations: 0,
            seal: ImageEncryptionInfo(key: 1, digest: String(repeating: "0", count: 64))
        )
        apply(.checkpoint(.checkpointRecorded(job: record.id, entry: entry, time: Self.at(seconds))))
    }

    /// Plans copies, applies, and gives the plan.
    @discardableResult
    mutating func copyPlan(
        _ plan: CopyPlan = CopyPlan(),
        suspects: Set<NodeID> = [],
        at seconds: Double
    ) -> [Command] {
        let commands = plan.commands(state, suspects: suspects, now: Self.at(seconds))
        for command in commands { apply(command) }
        return commands
    }

    /// Every node that is to fetch a copy has it.
    mutating func fetchAll(at seconds: Double) {
        for job in state.jobs {
            for entry in job.checkpoints.catalog {
                for node in entry.wantedCopies {
                    apply(
                        .copy(.copyHeld(job: job.id, generation: entry.generation, node: node, time: Self.at(seconds)))
                    )
                }
            }
        }
    }

    /// A node declines the first job's first checkpoint for lack of space.
    mutating func decline(by node: NodeID, at seconds: Double) {
        apply(
            .copy(
                .copyDeclined(
                    job: Self.id(1),
                    generation: CheckpointGeneration(rawValue: 1),
                    node: node,
                    reason: "No room.",
                    time: Self.at(seconds)
                )
            )
        )
    }

    func newest(_ number: Int) -> CatalogEntry? { state.job(Self.id(number))?.checkpoints.catalog.last }
}

struct CopyPlanTests {
    @Test("a checkpoint gets as many copies as its job asks for, and then the plan is silent")
    func count() {
        var bench = Bench()
        for number in 1...4 { bench.node(number) }
        bench.runningJob(1, on: 1) { $0.checkpoint.replicas = 2 }
        bench.sealed(1, at: 10)
        bench.copyPlan(at: 11)
        #expect(bench.newest(1)?.wantedCopies.count == 2)
        #expect(bench.newest(1)?.wantedCopies.contains(Bench.node(1)) == false)
        #expect(bench.copyPlan(at: 12).isEmpty)
        bench.fetchAll(at: 13)
        #expect(bench.copyPlan(at: 14).isEmpty)
        #expect(bench.newest(1)?.holders.count == 3)
    }

    @Test("copies go where the fewest are, and the same state gives the same plan")
    func spread() {
        var bench = Bench()
        for number in 1...4 { bench.node(number) }
        for number in 1...6 {
            bench.runningJob(number, on: 1)
            bench.sealed(number, at: 10)
            bench.copyPlan(at: 11)
            bench.fetchAll(at: 12)
        }
        let holders = (1...6).compactMap { bench.newest($0)?.holders.last }
        for node in 2...4 { #expect(holders.count { $0 == Bench.node(node) } == 2) }
        let plan = CopyPlan()
        bench.sealed(1, at: 20)
        #expect(plan.commands(bench.state, now: Bench.at(21)) == plan.commands(bench.state, now: Bench.at(21)))
    }

    private func record(_ bench: Bench) throws -> JobRecord { try #require(bench.state.job(Bench.id(1))) }

    @Test("the next generation goes where the one before is, which is known before it is stored")
    func sameHolders() throws {
        var bench = Bench()
        for number in 1...6 { bench.node(number) }
        bench.runningJob(1, on: 1) { $0.checkpoint.replicas = 2 }
        let first = CopyPlan().likelyHolders(
            of: try record(bench),
            taking: CheckpointGeneration(rawValue: 1),
            in: bench.state,
            now: Bench.at(9)
        )
        #expect(first.count == 2 && !first.contains(Bench.node(1)))
        bench.sealed(1, at: 10)
        bench.copyPlan(at: 11)
        #expect(bench.newest(1)?.wantedCopies == first.sorted())
        bench.fetchAll(at: 12)
        // These two keep most by now.
        for second in [20.0, 30.0] {
            let likely = CopyPlan().likelyHolders(
                of: try record(bench),
                taking: try record(bench).checkpoints.lastGeneration.next,
                in: bench.state,
                now: Bench.at(second)
            )
            bench.sealed(1, at: second)
            bench.copyPlan(at: second + 1)
            #expect(bench.newest(1)?.wantedCopies == first.sorted() && likely.sorted() == first.sorted())
            bench.fetchAll(at: second + 2)
        }
        bench.apply(.node(.drain(node: first[0], restartsJobs: false, by: Bench.user, time: Bench.at(40))))
        bench.sealed(1, at: 41)
        bench.copyPlan(at: 42)
        #expect(bench.newest(1)?.wantedCopies.contains(first[1]) == true)
        #expect(bench.newest(1)?.wantedCopies.contains(first[0]) == false)
    }

    @Test("one copy goes to a site that has joined, unless the job is older, says no or is bound to its site")
    func furtherSite() {
        var bench = Bench()
        for number in 1...3 { bench.node(number) }
        var earlier = bench
        for number in 4...5 { bench.node(number) { $0.site = SiteID(rawValue: "south") } }
        earlier.node(4) { ($0.site, $0.time) = (SiteID(rawValue: "south"), Bench.at(5)) }
        func sites(_ bench: Bench, _ change: (inout JobSpecification) -> Void = { _ in }) -> [String]? {
            var bench = bench
            bench.runningJob(1, on: 1, change)
            bench.sealed(1, at: 10)
            bench.copyPlan(at: 11)
            return bench.newest(1)?.wantedCopies.compactMap { bench.state.node($0)?.site.rawValue }
        }
        #expect(sites(bench) == ["south"])
        #expect(sites(bench) { $0.checkpoint.replicas = 2 } == ["north", "south"])
        #expect(sites(bench) { $0.checkpoint.otherSite = false } == ["north"])
        #expect(sites(bench) { $0.constraints.sites = [SiteID(rawValue: "north")] } == ["north"])
        #expect(sites(earlier) == ["north"])
    }

    @Test("among the sites of an earlier release copies stay where they are, unless the job asks for another one")
    func sites() {
        var bench = Bench()
        bench.node(1) { $0.speaks = 6 }
        bench.node(2)
        bench.node(3) { $0.site = SiteID(rawValue: "south") }
        bench.runningJob(1, on: 1) { $0.checkpoint.replicas = 2 }
        bench.sealed(1, at: 10)
        bench.copyPlan(at: 11)
        #expect(bench.newest(1)?.wantedCopies == [Bench.node(2)])
        bench.runningJob(2, on: 1) { $0.checkpoint.otherSite = true }
        bench.sealed(2, at: 10)
        bench.copyPlan(at: 11)
        #expect(bench.newest(2)?.wantedCopies == [Bench.node(3)])
    }

    @Test("nodes that are full, draining, suspected or have declined are not asked")
    func unfit() {
        var bench = Bench()
        bench.node(1)
        bench.node(2) { $0.labels = [CopyPlan.fullLabel] }
        for number in 3...6 { bench.node(number) }
        bench.apply(.node(.drain(node: Bench.node(3), restartsJobs: false, by: Bench.user, time: Bench.at(0))))
        bench.runningJob(1, on: 1)
        bench.sealed(1, at: 10)
        let suspects: Set = [Bench.node(4), Bench.node(5)]
        bench.copyPlan(suspects: suspects, at: 11)
        #expect(bench.newest(1)?.wantedCopies == [Bench.node(6)])
        bench.decline(by: Bench.node(6), at: 12)
        #expect(bench.copyPlan(suspects: suspects, at: 13).isEmpty)
        bench.copyPlan(suspects: [Bench.node(4)], at: 14)
        #expect(bench.newest(1)?.wantedCopies == [Bench.node(5)])
    }

    @Test("a node that declined is asked again after a while, ever more rarely, and after those that did not decline")
    func declinedForNow() {
        var bench = Bench()
        for number in 1...3 { bench.node(number) }
        bench.runningJob(1, on: 1)
        bench.sealed(1, at: 10)
        bench.copyPlan(at: 11)
        let first = bench.newest(1)?.wantedCopies.first ?? Bench.node(9)
        let second = first == Bench.node(2) ? Bench.node(3) : Bench.node(2)
        bench.decline(by: first, at: 12)
        bench.copyPlan(at: 13)
        #expect(bench.newest(1)?.wantedCopies == [second])
        bench.decline(by: second, at: 14)
        #expect(bench.copyPlan(at: 71.9).isEmpty)
        bench.copyPlan(at: 72)
        #expect(bench.newest(1)?.wantedCopies == [first])
        // The other may be asked again as well by now, and the one that declined twice may not.
        bench.decline(by: first, at: 100)
        bench.copyPlan(at: 101)
        #expect(bench.newest(1)?.wantedCopies == [second])
        bench.copyPlan(suspects: [second], at: 219.9)
        #expect(bench.newest(1)?.wantedCopies == [])
        bench.copyPlan(suspects: [second], at: 220)
        #expect(bench.newest(1)?.wantedCopies == [first])
        // The backoff is capped.
        var moment = 230.0
        for _ in 0..<20 {
            bench.decline(by: first, at: moment)
            #expect(bench.copyPlan(suspects: [second], at: moment + 239).isEmpty)
            bench.copyPlan(suspects: [second], at: moment + 600)
            #expect(bench.newest(1)?.wantedCopies == [first])
            moment += 601
        }
        // A node that never declined comes first, whatever its other ranks.
        bench.node(4)
        bench.decline(by: first, at: moment)
        bench.copyPlan(at: moment + 700)
        #expect(bench.newest(1)?.wantedCopies == [Bench.node(4)])
    }

    @Test("a node that stops while it fetches is replaced")
    func replaced() {
        var bench = Bench()
        for number in 1...3 { bench.node(number) }
        bench.runningJob(1, on: 1)
        bench.sealed(1, at: 10)
        bench.copyPlan(at: 11)
        guard let first = bench.newest(1)?.wantedCopies.first else { return #expect(Bool(false)) }
        bench.copyPlan(suspects: [first], at: 12)
        #expect(bench.newest(1)?.wantedCopies.count == 1)
        #expect(bench.newest(1)?.wantedCopies != [first])
    }

    @Test("a node fetches no more copies at once than it may")
    func bound() {
        var bench = Bench()
        for number in 1...2 { bench.node(number) }
        for number in 1...5 {
            bench.runningJob(number, on: 1)
            bench.sealed(number, at: 10)
        }
        bench.copyPlan(at: 11)
        #expect((1...5).count { bench.newest($0)?.wantedCopies.isEmpty == false } == 2)
        var rounds = 0
        while (1...5).contains(where: { bench.newest($0)?.holders.count == 1 }), rounds < 10 {
            bench.fetchAll(at: 12)
            bench.copyPlan(at: 13)
            rounds += 1
        }
        #expect(rounds == 3)
    }

    @Test("one generation of a job is copied at a time, the newest first")
    func newestFirst() {
        var bench = Bench()
        for number in 1...3 { bench.node(number) }
        bench.runningJob(1, on: 1)
        bench.sealed(1, at: 10)
        bench.sealed(1, at: 20)
        bench.copyPlan(at: 21)
        #expect(bench.state.job(Bench.id(1))?.checkpoints.catalog.map(\.wantedCopies.count) == [0, 1])
        bench.fetchAll(at: 22)
        bench.copyPlan(at: 23)
        #expect(bench.state.job(Bench.id(1))?.checkpoints.catalog.map(\.wantedCopies.count) == [1, 0])
    }

    @Test(
        "copies of a lost node are replaced after a delay, those of a departed node at once, and stale ones are dropped"
    )
    func repair() {
        var bench = Bench()
        for number in 1...4 { bench.node(number) }
        bench.runningJob(1, on: 1)
        bench.sealed(1, at: 10)
        bench.copyPlan(at: 11)
        bench.fetchAll(at: 12)
        guard let second = bench.newest(1)?.holders.last else { return #expect(Bool(false)) }
        bench.apply(.node(.nodeLost(node: second, reason: "silent", time: Bench.at(20))))
        #expect(bench.copyPlan(at: 30).isEmpty)
        bench.copyPlan(at: 20 + 601)
        #expect(bench.newest(1)?.wantedCopies.count == 1)
        bench.fetchAll(at: 630)
        bench.copyPlan(at: 631)
        #expect(bench.newest(1)?.holders.count == 2)
        #expect(bench.newest(1)?.holders.contains(second) == false)
        guard let third = bench.newest(1)?.holders.last else { return #expect(Bool(false)) }
        bench.apply(.node(.nodeLeft(NodeDeparture(node: third, time: Bench.at(640)))))
        bench.copyPlan(at: 641)
        #expect(bench.newest(1)?.wantedCopies.count == 1)
    }

    @Test("copies leave a node that is drained before it goes")
    func drained() {
        var bench = Bench()
        for number in 1...4 { bench.node(number) }
        bench.runningJob(1, on: 1)
        bench.sealed(1, at: 10)
        bench.copyPlan(at: 11)
        bench.fetchAll(at: 12)
        guard let second = bench.newest(1)?.holders.last else { return #expect(Bool(false)) }
        bench.apply(.node(.drain(node: second, restartsJobs: false, by: Bench.user, time: Bench.at(20))))
        bench.copyPlan(at: 21)
        bench.fetchAll(at: 22)
        bench.copyPlan(at: 23)
        #expect(bench.newest(1)?.holders.contains(second) == false)
        #expect(bench.newest(1)?.holders.count == 2)
    }

    @Test("a restore goes where the job ran, else where a copy is, else anywhere that can fetch one")
    func restart() {
        var bench = Bench()
        for number in 1...4 { bench.node(number) }
        bench.runningJob(1, on: 1)
        bench.sealed(1, at: 10)
        bench.copyPlan(at: 11)
        bench.fetchAll(at: 12)
        guard let second = bench.newest(1)?.holders.last else { return #expect(Bool(false)) }
        var crashed = bench
        crashed.apply(
            .job(
                .exited(
                    job: Bench.id(1),
                    incarnation: Incarnation(rawValue: 1),
                    exit: .lost,
                    consumed: nil,
                    time: Bench.at(90)
                )
            )
        )
        crashed.plan(at: 91)
        #expect(crashed.place(of: 1) == Bench.node(1))
        bench.apply(.node(.nodeLost(node: Bench.node(1), reason: "silent", time: Bench.at(90))))
        var cordoned = bench
        bench.plan(at: 91)
        #expect(bench.place(of: 1) == second)
        cordoned.apply(.node(.cordon(node: second, by: Bench.user, time: Bench.at(91))))
        cordoned.plan(at: 92)
        #expect(cordoned.place(of: 1) != nil)
        #expect(cordoned.state.job(Bench.id(1))?.message.contains("fetches its checkpoint") == true)
    }
}

struct DrainPlanTests {
    private static func key(_ bench: inout Bench) {
        let secret = SecretBytes([UInt8](repeating: 1, count: 32))
        bench.apply(
            .trust(.addCheckpointKey(CheckpointKey(number: 1, secret: secret, gossipKey: 1, time: Bench.at(0))))
        )
    }

    @Test("a gang stops for a drain only if another site can take all its members", arguments: [1, 2])
    func gang(nodesInSouth: Int) {
        var bench = Bench()
        for number in 1...2 { bench.node(number) }
        bench.gang(1, of: 2) { $0.resources.memory = .gibibytes(5) }
        bench.runGang(1)
        for number in 1...nodesInSouth { bench.node(2 + number) { $0.site = SiteID(rawValue: "south") } }
        Self.key(&bench)
        bench.apply(.node(.drain(node: Bench.node(1), restartsJobs: false, by: Bench.user, time: Bench.at(5))))
        for command in DrainPlan().commands(bench.state, now: Bench.at(6)) { bench.apply(command) }
        let expected: JobState = nodesInSouth == 2 ? .checkpointing : .running
        #expect(bench.state.job(Bench.id(1))?.state == expected)
    }

    @Test("jobs leave a drained node a few at a time, as long as another node can take them")
    func few() {
        var bench = Bench()
        bench.node(1)
        bench.node(2) { $0.memory = .gibibytes(2) }
        for number in 1...4 {
            bench.runningJob(number, on: 1) { $0.resources.memory = .gibibytes(1) }
            // After two failed migrations, a job leaves with a checkpoint.
            for attempt: UInt64 in 1...2 {
                let (job, time) = (Bench.id(number), Bench.at(3))
                let order = MigrationOrder(job: job, to: Bench.node(2), by: Bench.user, reason: "r.", time: time)
                bench.apply(.migration(.beginMigration(order)))
                bench.apply(
                    .migration(.abortMigration(job: job, number: attempt, reason: "no", declinedBy: nil, time: time))
                )
            }
        }
        bench.runningJob(5, on: 1) { $0.resources.memory = .gibibytes(3) }
        bench.runningJob(6, on: 1) { $0.checkpoint.recovery = .fail }
        bench.apply(.node(.drain(node: Bench.node(1), restartsJobs: false, by: Bench.user, time: Bench.at(5))))
        let plan = DrainPlan()
        #expect(plan.commands(bench.state, now: Bench.at(6)).isEmpty, "without a key no checkpoint leaves its node")
        Self.key(&bench)
        #expect(plan.commands(bench.state, suspects: [Bench.node(2)], now: Bench.at(6)).isEmpty)
        for command in plan.commands(bench.state, now: Bench.at(6)) { bench.apply(command) }
        let asked = bench.state.liveJobs.filter { $0.request?.isEviction == true }.map(\.id)
        #expect(asked == [Bench.id(1), Bench.id(2)])
        #expect(plan.commands(bench.state, now: Bench.at(7)).isEmpty)
    }
}
