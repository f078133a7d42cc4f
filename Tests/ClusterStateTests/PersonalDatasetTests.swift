import ClusterState
import JobModel
import Testing

struct PersonalDatasetTests {
    private static let code = DatasetID(personal: "code", of: Bench.user)
    private static let results = DatasetID(personal: "results", of: Bench.user)
    private var flow = FlowTests()
    private var state: ClusterState { flow.bench.state }

    init() {
        flow.bench.apply(.node(.registerNode(Bench.registration(1) { $0.speaks = 11 })))
        flow.bench.apply(
            .dataset(.createDataset(Dataset(name: Self.code, owner: Bench.user, created: Bench.start), first: nil))
        )
        for number in 1...4 { upload(number, day: 0) }
    }

    private static func day(_ number: Int) -> Timestamp { Bench.start + .seconds(86400 * number) }

    private static func version(_ number: Int) -> NewDatasetVersion {
        let digest = String(repeating: "0", count: 64 - "\(number)".count) + "\(number)"
        return NewDatasetVersion(DatasetContent(manifest: digest, size: .bytes(1), fileCount: 1), holder: Bench.node)
    }

    private mutating func upload(_ number: Int, day: Int) {
        let version = Self.version(number)
        flow.bench.apply(.dataset(.addDatasetVersion(version, name: Self.code, by: Bench.user, time: Self.day(day))))
    }

    private mutating func submit(_ name: String, reads number: Int?, _ change: (inout JobSpecification) -> Void) throws
    {
        let job = try flow.submission(name, after: []) {
            $0.datasets = [DatasetUse(DatasetReference(Self.code, number), target: "/project", isCopy: true)]
            change(&$0)
        }
        flow.submit(job)
    }

    /// Prunes, and returns the usable versions.
    private mutating func kept(_ name: DatasetID = code, day: Int) -> [Int] {
        flow.bench.apply(.dataset(.pruneDatasets(state.datasetPruning(at: Self.day(day)), time: Self.day(day))))
        return state.datasets[name]?.versions.filter(\.isUsable).map(\.id.number) ?? []
    }

    @Test mutating func othersCannotCreateOneOrTellWhetherItExists() {
        let other = UserID(rawValue: "olga")
        for name in [Self.code, Self.results] {
            let dataset = Dataset(name: name, owner: other, created: Bench.start)
            var copy = state
            #expect(copy.apply(.dataset(.createDataset(dataset, first: nil))).refusal == .noDataset(name, for: other))
            var job = JobSpecification(name: "a", kind: .batch, image: .rootFolder(path: "/i"))
            job.files.output = JobOutput(.dataset(name))
            #expect(throws: Refusal.noDataset(name, for: other)) {
                try state.admitDatasets(of: [job], for: other, at: Bench.start)
            }
        }
    }

    @Test(arguments: [false, true])
    mutating func aCopyOfASharedFolderIsRefusedAtSubmission(startsLater: Bool) throws {
        var content = Self.version(5).content
        content.origin = .folder(path: "/mnt/export")
        let dataset = Dataset(name: DatasetID(rawValue: "export"), owner: Bench.user, created: Bench.start)
        flow.bench.apply(.dataset(.createDataset(dataset, first: NewDatasetVersion(content, holder: Bench.node))))
        func admit(isCopy: Bool) throws {
            var job = JobSpecification(name: "a", kind: .batch, image: .rootFolder(path: "/i"))
            job.datasets = [DatasetUse(DatasetReference(dataset.name, nil), target: "/data", isCopy: isCopy)]
            if startsLater { job.schedule = .init(when: "R//P1D") }
            _ = try state.admitDatasets(of: [job], for: Bench.user, at: Bench.start)
        }
        try admit(isCopy: false)
        let refusal = #expect(throws: Refusal.self) { try admit(isCopy: true) }
        #expect(refusal?.message.contains("cannot be copied") == true)
    }

    @Test mutating func uploadsExpireAfterTheirLastUse() {
        #expect(kept(day: 6) == [1, 2, 3, 4])
        #expect(kept(day: 7) == [4])
        upload(4, day: 20)
        #expect(kept(day: 49) == [4])
        #expect(kept(day: 50) == [])
    }

    @Test mutating func whatLiveWorkNamesIsKeptEvenFromAnEarlierPlan() throws {
        let plan = state.datasetPruning(at: Self.day(400))
        try submit("waits", reads: 1) { _ in }
        try submit("nightly", reads: 2) { $0.schedule = .init(when: "R//P1D") }
        try submit("newest", reads: nil) { $0.schedule = .init(when: "R//P1D") }
        flow.bench.apply(.dataset(.pruneDatasets(plan, time: Self.day(400))))
        #expect(kept(day: 400) == [1, 2, 4])
    }

    @Test(arguments: [false, true])
    mutating func resultsAreKeptLongerUntilTheyAreFetched(isFetched: Bool) throws {
        try submit("run", reads: 1) { $0.files.output = JobOutput(.dataset(Self.results)) }
        let id = try flow["run"].id
        flow.bench.apply(.job(.assign(job: id, node: Bench.node, reason: "It fits.", time: Bench.start)))
        try flow.run("run", code: nil)
        let incarnation = try flow["run"].incarnation
        flow.bench.apply(
            .dataset(.addDatasetOutput(Self.version(9).content, job: id, incarnation: incarnation, time: Bench.start))
        )
        try flow.run("run")
        let result = DatasetVersionID(Self.results, 1)
        if isFetched { flow.bench.apply(.dataset(.readDataset(result, by: Bench.user, time: Self.day(10)))) }
        let end = isFetched ? 40 : 90
        for day in [8, end - 1] { #expect(kept(Self.results, day: day) == [1]) }
        #expect(state.datasets.ancestry(of: [result]).map(\.id) == [result, DatasetVersionID(Self.code, 1)])
        #expect(kept(Self.results, day: end) == [])
    }

    @Test func aHundredNewProjectsEachMonthNeverReachALimit() throws {
        var table = DatasetTable()
        var count = 0
        for day in stride(from: 0, through: 310, by: 31) {
            for _ in 0..<100 {
                count += 1
                let name = DatasetID(personal: "p\(count)", of: Bench.user)
                try table.create(Dataset(name: name, owner: Bench.user, created: Self.day(day)))
                _ = try table.add(Self.version(count), to: #require(table[name]), by: Bench.user, at: Self.day(day))
            }
            for minute in 1...2 {
                let time = Self.day(day) + .seconds(60 * minute)
                _ = table.prune(table.pruning(sparing: DatasetNeeds(), at: time), sparing: DatasetNeeds(), at: time)
            }
        }
        let first = DatasetID(personal: "p1", of: Bench.user)
        #expect(table[first] == nil)
        try table.create(Dataset(name: first, owner: Bench.user, created: Self.day(311)))
        #expect(table[first]?.lastNumber ?? 0 >= 1, "a version number was used again")
    }
}
