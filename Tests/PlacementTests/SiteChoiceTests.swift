import ClusterState
import JobModel
import Placement
import Testing

/// Nodes 1 and 2 are at north, and node 3 is at south.
struct SiteChoiceTests {
    private static let (north, south) = (SiteID(rawValue: "north"), SiteID(rawValue: "south"))
    private var bench = Bench()

    init() {
        for number in 1...3 { bench.node(number) { $0.site = number == 3 ? Self.south : Self.north } }
    }

    /// Creates a dataset on a node, and returns the job key that reads it.
    private mutating func data(on node: Int, sites: [SiteID]? = nil) throws -> [DatasetUse] {
        let content = DatasetContent(manifest: String(repeating: "0", count: 64), size: .gibibytes(5), fileCount: 1)
        let dataset = Dataset(name: DatasetID(rawValue: "scans"), owner: Bench.user, created: Bench.start, sites: sites)
        bench.apply(.dataset(.createDataset(dataset, first: NewDatasetVersion(content, holder: Bench.node(node)))))
        return [DatasetUse(try #require(DatasetReference(text: "scans")), target: "/data")]
    }

    private mutating func set(_ site: SiteID, _ policy: SitePolicy) {
        var change = SiteChange(site: site, by: Bench.user, time: Bench.start)
        change.policy = policy
        bench.apply(.site(.setSite(change)))
    }

    private mutating func cutSouth(from start: Double, to end: Double) {
        bench.apply(.site(.setCutOff(site: Self.south, since: Bench.at(start), time: Bench.at(start))))
        bench.apply(.site(.setCutOff(site: Self.south, since: nil, time: Bench.at(end))))
    }

    /// The sites of three new jobs, of which a node has capacity for two.
    private func sites(reading datasets: [DatasetUse]? = nil) -> String {
        var bench = bench
        for number in 1...3 { bench.job(number) { ($0.datasets, $0.resources.cpus) = (datasets, 2) } }
        bench.plan()
        let nodes: [NodeRecord] = (1...3).compactMap { bench.place(of: $0).flatMap(bench.state.node) }
        return nodes.map(\.site.rawValue).joined(separator: " ")
    }

    @Test mutating func `Data comes before the score, and a full site overflows`() throws {
        set(Self.south, SitePolicy(preference: 10))
        #expect(sites() == "south south north")
        cutSouth(from: -5 * 3600, to: 0)
        #expect(sites() == "north north north")
        set(Self.north, SitePolicy(price: 0.04))
        #expect(sites() == "south south north")
        let scans = try data(on: 1)
        #expect(sites(reading: scans) == "north north north")
        bench.job(1) { $0.datasets = scans }
        bench.plan()
        let reason: String = bench.state.job(Bench.id(1))?.assignment?.reason ?? ""
        #expect(reason.contains("south lacks 5 GiB and scores -5 (available 97.02 %, preference 10"))
    }

    @Test mutating func `A gang takes the best site that has capacity for all members`() {
        bench.node(4) { $0.site = Self.south }
        set(Self.south, SitePolicy(preference: 1))
        for number in 1...2 { bench.gang(number, of: 2) }
        bench.plan()
        #expect(bench.nodes(ofGang: 1) == [3, 4])
        #expect(bench.nodes(ofGang: 2) == [1, 2])
    }

    @Test mutating func `An outage alone changes no placement`() {
        let before = sites()
        cutSouth(from: -86400, to: 0)
        #expect(sites() == before && before.contains("south"))
    }

    @Test mutating func `Outages expire, also at a site that fails every hour`() {
        for hour in 1...500 { cutSouth(from: Double(hour * 3600 - 360), to: Double(hour * 3600)) }
        let record = bench.state.sites[Self.south]
        let recent: Double = record.availability(at: Bench.at(500 * 3600))
        #expect(abs(recent - 0.9) < 0.01)
        #expect(record.availability(at: Bench.at(700 * 3600)) == 1)
    }

    @Test mutating func `A restricted job and its checkpoints stay, whatever is preferred or proposed`() throws {
        let scans = try data(on: 1, sites: [Self.north])
        set(Self.south, SitePolicy(preference: 100))
        #expect(sites(reading: scans) == "north north north")
        bench.runningJob(1, on: 1) { ($0.datasets, $0.checkpoint.otherSite, $0.checkpoint.replicas) = (scans, true, 2) }
        bench.sealed(1, at: 10)
        bench.copyPlan(at: 11)
        #expect(bench.newest(1)?.wantedCopies == [Bench.node(2)])

        let time = Bench.at(12)
        let outside = Bench.node(3)
        for node in 1...2 {
            bench.apply(.node(.drain(node: Bench.node(node), restartsJobs: false, by: Bench.user, time: time)))
        }
        #expect(MigrationPlan().commands(bench.state, now: time).isEmpty)
        bench.job(2, at: 12) { $0.datasets = scans }
        bench.job(3, at: 12)
        bench.plan(at: 12)
        #expect(bench.place(of: 2) == nil && bench.place(of: 3) == outside)
        let commands: [Command] = [
            .job(.assign(job: Bench.id(2), node: outside, reason: "r.", time: time)),
            .migration(
                .beginMigration(MigrationOrder(job: Bench.id(1), to: outside, by: nil, reason: "r.", time: time))
            ),
            .copy(.placeCopies(job: Bench.id(1), generation: .init(rawValue: 1), nodes: [outside], time: time)),
        ]
        for command in commands {
            let outcome = bench.state.apply(command)
            #expect(outcome.refusal != nil)
        }
    }
}
