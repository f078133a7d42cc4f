import ClusterState
import JobModel
import Placement
import Testing

/// Nodes 1 and 2 are at north, and nodes 3 and 4 at south; each has 4 vCPUs.
struct AgreementTests {
    private static let (north, south) = (SiteID(rawValue: "north"), SiteID(rawValue: "south"))
    private static let account = AccountID(rawValue: "ada")
    private var bench = Bench()

    init() {
        for number in 1...4 { bench.node(number) { $0.site = number > 2 ? Self.south : Self.north } }
    }

    private static func command(_ sites: [SiteAgreement]) -> Command {
        var settings = ShareAccount(name: account)
        settings.sites = sites
        return .share(.setAccountShare(settings, by: Bench.user, time: Bench.start))
    }

    private mutating func agree(_ sites: SiteAgreement...) { bench.apply(Self.command(sites)) }

    /// Submits jobs that wait for their vCPUs.
    private mutating func submit(_ numbers: ClosedRange<Int>, cpus: VCPUCount, in account: AccountID = account) {
        for number in numbers {
            bench.job(number, at: Double(number) / 1000) {
                $0.resources.cpus = cpus
                $0.scheduling.account = account
            }
        }
    }

    private func sites(_ numbers: ClosedRange<Int>) -> String {
        numbers.map { bench.place(of: $0).flatMap(bench.state.node)?.site.rawValue ?? "-" }.joined(separator: " ")
    }

    private func message(_ number: Int) -> String { bench.state.job(Bench.id(number))?.message ?? "" }

    @Test mutating func `The preferred site is used up to its limit, and the wait names both causes`() {
        agree(SiteAgreement(site: Self.north), SiteAgreement(site: Self.south, preference: 5, vcpus: 4))
        submit(1...4, cpus: 4)
        bench.plan()
        #expect(sites(1...4) == "south north north -")
        #expect(message(4).hasPrefix("Waits for vCPUs"))
        #expect(message(4).contains("Account 'ada' may have 4.00 vCPUs at site south"))
        let second = bench.plan()
        #expect(second.isEmpty)
    }

    @Test mutating func `An account at its limit keeps no node from other accounts`() {
        agree(SiteAgreement(site: Self.south, vcpus: 4))
        submit(1...3, cpus: 4)
        submit(4...6, cpus: 4, in: AccountID(rawValue: "other"))
        bench.plan()
        #expect(sites(1...3) == "south - -")
        #expect(!sites(4...6).contains("-"))
        #expect(bench.state.job(Bench.id(2))?.waitReason?.code == .quotaReached)
        #expect(bench.state.job(Bench.id(2))?.waitReason?.names["fullSites"] == "south")
    }

    @Test(arguments: [(60.0, false), (10_000, true)])
    mutating func `A deadline that is expected to pass in the wait for a limit is refused`(
        frame: Double,
        isAdmitted: Bool
    ) {
        agree(SiteAgreement(site: Self.south, vcpus: 4))
        // Its run time is guessed, as an hour.
        submit(1...1, cpus: 4)
        bench.plan()
        let now = Bench.at(2)
        var due = JobSpecification(name: "due", kind: .batch, image: .rootFolder(path: "/r"))
        due.resources.cpus = 1
        due.scheduling.account = Self.account
        due.objective = .cpuTime(amount: .seconds(1), frame: .seconds(frame))
        var scheduler = Scheduler()
        scheduler.sync(to: bench.state, now: now)
        var forecast = SubmissionForecast(
            AdmissionSummary(verdict: .feasible, reason: "", deadline: now + .seconds(frame)),
            scheduler.dryRun(of: due, by: Bench.user, limit: 10)
        )
        forecast.reviseVerdict(for: due, by: Bench.user, in: bench.state, suspects: [], now: now)
        #expect(forecast.admission.verdict.isAdmitted == isAdmitted, "\(forecast.admission.reason)")
    }

    @Test mutating func `An unconstrained job follows its own account, or else the default one`() {
        var fallback = ShareAccount(name: ShareAccount.defaultName)
        fallback.sites = [SiteAgreement(site: Self.south)]
        for settings in [fallback, ShareAccount(name: AccountID(rawValue: "free"))] {
            bench.apply(.share(.setAccountShare(settings, by: Bench.user, time: Bench.start)))
        }
        agree(SiteAgreement(site: Self.north))
        let expected: [(String, [Int])] = [("ada", [3, 4]), ("free", []), ("unlisted", [1, 2])]
        for (name, refused) in expected {
            let choice = bench.choice { $0.scheduling.account = AccountID(rawValue: name) }
            #expect(choice.refusals.map(\.node) == refused.map { Bench.node($0) })
            #expect(choice.reason.contains("of \(4 - refused.count) nodes"))
        }
    }

    @Test mutating func `A job that shares vCPUs is limited too, and goes on when another one ends`() {
        agree(SiteAgreement(site: Self.south, vcpus: 1))
        for number in 1...2 { bench.job(number, at: Double(number) / 1000) { $0.resources.cpus = 1 } }
        bench.plan()
        #expect(sites(1...2) == "south -")
        bench.apply(.job(.requestCancel(job: Bench.id(1), grace: .seconds(1), by: Bench.user, time: Bench.at(2))))
        bench.plan(at: 3)
        #expect(sites(2...2) == "south")
    }

    @Test mutating func `A job that only other sites could run is told so, with the remedy`() {
        agree(SiteAgreement(site: Self.south))
        bench.job(1) { $0.constraints.nodes = [Bench.node(1)] }
        bench.job(2) { $0.constraints.sites = [Self.north] }
        bench.plan()
        #expect(sites(1...2) == "- -")
        for number in 1...2 {
            #expect(message(number).contains("outside site south of account 'ada'"))
            #expect(message(number).contains("`godwit account set ada --site`"))
        }
    }

    @Test mutating func `The members of a gang count at their own sites`() {
        agree(SiteAgreement(site: Self.north, vcpus: 4), SiteAgreement(site: Self.south, vcpus: 8))
        bench.gang(1, of: 4) { $0.gang?.spansSites = true }
        bench.gang(2, of: 3, at: 0.1) { $0.gang?.spansSites = true }
        bench.plan()
        #expect(bench.nodes(ofGang: 1).isEmpty)
        #expect(message(1).contains("4.00 vCPUs at site north"))
        #expect(bench.nodes(ofGang: 2).count { $0 > 2 } == 2)
        #expect(bench.nodes(ofGang: 2).count { $0 <= 2 } == 1)
    }

    @Test mutating func `A migration respects the limit, except within the job's site`() {
        agree(SiteAgreement(site: Self.north), SiteAgreement(site: Self.south, vcpus: 1))
        bench.runningJob(1, on: 1) { $0.resources.cpus = 1 }
        bench.runningJob(2, on: 3) { $0.resources.cpus = 1 }
        let time = Bench.at(10)
        let views = NodeView.all(of: bench.state, suspects: [], now: time)
        func choice(_ number: Int) -> MigrationPlan.Choice? {
            bench.state.job(Bench.id(number)).map { MigrationPlan().choose($0, to: "node4", among: views, now: time) }
        }
        #expect(choice(1)?.reason.contains("account 'ada' may have 1.00 vCPUs") == true)
        #expect(choice(2)?.destination == Bench.node(4))
        let order = MigrationOrder(job: Bench.id(1), to: Bench.node(4), by: nil, reason: "r.", time: time)
        let outcome = bench.state.apply(.migration(.beginMigration(order)))
        #expect(outcome.refusal?.message.contains("no further job at site south") == true)
    }

    @Test mutating func `A job that no site would ever take is refused, and so are bad agreements`() throws {
        agree(SiteAgreement(site: Self.south, vcpus: 2))
        var job = JobSpecification(name: "big", kind: .batch, image: .rootFolder(path: "/r"))
        let shares = bench.state.shares
        for (cpus, sites, isAdmitted) in [(2.0, [], true), (3, [], false), (1, [Self.north], false)]
            as [(Double, [SiteID], Bool)]
        {
            job.resources.cpus = VCPUCount(cpus)
            job.constraints.sites = sites
            let admitted = try? shares.admit(job, of: Bench.user, isAdministrator: true, at: Bench.start)
            #expect((admitted != nil) == isAdmitted)
        }
        let plain = SiteAgreement(site: Self.north)
        let bad: [[SiteAgreement]] = [
            [], [plain, plain], [SiteAgreement(site: SiteID(rawValue: "A b"))],
            [SiteAgreement(site: Self.north, preference: 101)], [SiteAgreement(site: Self.north, gpus: -1)],
        ]
        for sites in bad {
            let outcome = bench.state.apply(Self.command(sites))
            #expect(outcome.refusal?.code == .invalid)
        }
    }

    @Test(arguments: 0..<10 as Range<UInt64>)
    mutating func `Random jobs never exceed a limit, and all get their turn`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let limits: [SiteID: Double] = [Self.north: 3, Self.south: 5]
        agree(SiteAgreement(site: Self.north, preference: 1, vcpus: 3), SiteAgreement(site: Self.south, vcpus: 5))
        for number in 1...15 { submit(number...number, cpus: VCPUCount(Double(Int.random(in: 1...4, using: &random)))) }
        var scheduler = Scheduler()
        for step in 1...15 {
            let time = Bench.at(Double(step))
            scheduler.sync(to: bench.state, now: time)
            for command in scheduler.plan() { bench.apply(command) }
            let placed = (1...15).compactMap { bench.state.job(Bench.id($0)) }.filter {
                !$0.state.isFinal && $0.assignedNode != nil
            }
            for (site, limit) in limits {
                let local = placed.filter { $0.assignedNode.flatMap(bench.state.node)?.site == site }
                #expect(local.map(\.demand.vcpus).reduce(0, +) <= limit)
            }
            guard let job = placed.randomElement(using: &random) else {
                Issue.record("nothing runs in step \(step)")
                return
            }
            bench.apply(.job(.requestCancel(job: job.id, grace: nil, by: Bench.user, time: time)))
        }
    }

    /// Class `a` is cheap and at north, and class `b` is expensive and at south.
    private func cloud(_ sites: SiteAgreement...) -> Cloud {
        var cloud = Cloud()
        cloud.set("a") { $0.price = 1 }
        cloud.set("b") {
            $0.price = 5
            $0.site = Self.south
            $0.join = ["gateway:7420"]
        }
        cloud.bench.apply(Self.command(sites))
        return cloud
    }

    @Test func `Machines start at the preferred site up to its limit, whatever they cost`() {
        var cloud = cloud(SiteAgreement(site: Self.north), SiteAgreement(site: Self.south, preference: 1, vcpus: 8))
        cloud.submit(runs: 1000)
        cloud.run(10, "b-1 booting")
        for _ in 0..<2 { cloud.submit(runs: 1000) }
        cloud.run(100, "a-1 on, b-1 on, b-2 on")
        #expect(cloud.state.jobs(in: .active).count { $0.state == .running } == 3)
    }

    @Test func `No machine starts beyond the limit or at another site, and the job is told why`() {
        var cloud = cloud(SiteAgreement(site: Self.south, vcpus: 4))
        cloud.submit(runs: 1000)
        let second = cloud.submit(runs: 1000)
        cloud.run(100, "b-1 on")
        #expect(cloud.state.job(second)?.waitReason?.code == .quotaReached)
    }

    @Test func `A deadline gets its machine at the preferred site`() {
        var cloud = cloud(SiteAgreement(site: Self.north), SiteAgreement(site: Self.south, preference: 1))
        cloud.submit(due: (work: 400, frame: 600)) { $0.scheduling.account = Self.account }
        cloud.run(10, "b-1 booting")
    }
}
