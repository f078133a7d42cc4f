import ClusterState
import JobModel
import Testing

/// Ada owns the image `app`, and Olga the advisories `osv`.
struct DatasetImageTests {
    private static let olga = UserID(rawValue: "olga")
    private static let app = DatasetID(rawValue: "app")
    private static let osv = DatasetID(rawValue: "osv")
    private static let time = Bench.start
    private var flow = FlowTests()
    private var state: ClusterState { flow.bench.state }

    init() {
        apply(.node(.registerNode(Bench.registration(1) { $0.speaks = 11 })))
        apply(.dataset(.createDataset(Dataset(name: Self.app, owner: Bench.user, created: Self.time), first: nil)))
        apply(.dataset(.createDataset(Dataset(name: Self.osv, owner: Self.olga, created: Self.time), first: nil)))
        upload("1")
    }

    private mutating func apply(_ command: Command) { flow.bench.apply(command) }

    private static func content(_ digit: Character) -> DatasetContent {
        DatasetContent(manifest: String(repeating: digit, count: 64), size: .bytes(1), fileCount: 1)
    }

    private mutating func upload(_ digit: Character, isImage: Bool = true, to name: DatasetID = app) {
        var version = NewDatasetVersion(Self.content(digit), holder: Bench.node)
        if isImage { version.image = ImageFacts(digest: "sha256:\(digit)") }
        apply(
            .dataset(
                .addDatasetVersion(version, name: name, by: name == Self.osv ? Self.olga : Bench.user, time: Self.time)
            )
        )
    }

    private mutating func allow(_ scope: String, refusing severity: ImageScan.Severity? = nil) {
        var rule = ImageRule(scope)
        rule.refusedSeverity = severity
        apply(.access(.setImageRule(rule, by: Self.olga, time: Self.time)))
    }

    private mutating func requireScans() {
        upload("a", isImage: false, to: Self.osv)
        apply(.access(.setAdvisories(Self.osv, by: Self.olga, time: Self.time)))
        allow("dataset://*", refusing: .high)
    }

    private mutating func job(_ name: String, after other: String? = nil) throws -> Submission {
        try flow.submission(name, after: other.map { [($0, .success)] } ?? []) {
            $0.image = .dataset(DatasetReference(Self.app))
        }
    }

    private mutating func submit(_ name: String, after other: String? = nil) throws {
        let job = try job(name, after: other)
        flow.submit(job)
    }

    private mutating func refusal() throws -> String {
        let job = try job("refused")
        return flow.bench.refusal(.job(.submit(job)))?.message ?? ""
    }

    /// Submits a scan of `app@1`, and returns the command with which its node would report a finding.
    private mutating func scan(_ name: String, finding severity: ImageScan.Severity) throws -> Command {
        let image = DatasetVersionID(Self.app, 1)
        let advisories = try #require(state.currentAdvisories)
        var job = try flow.submission(name)
        job.specification = ImageScanJob.specification(of: image, advisories: advisories, id: job.id, at: Self.time)
        job.specification.name = name
        flow.submit(job)
        let findings = [ImageScan.Finding("CVE-1", in: "zlib 1", severity: severity)]
        let result = ImageScan(job: job.id, advisories: advisories, time: Self.time, findings: findings)
        return .dataset(.recordImageScan(result, of: image))
    }

    @Test mutating func `A job keeps its image, and one that waits gets the image of the job that it awaits`() throws {
        try submit("early")
        let build = try flow.submission("build") { $0.files.output = JobOutput(.dataset(Self.app)) }
        flow.submit(build)
        try submit("late", after: "build")
        apply(.job(.assign(job: build.id, node: Bench.node, reason: "It fits.", time: Self.time)))
        try flow.run("build", code: nil)
        let incarnation = try flow["build"].incarnation
        let facts = ImageFacts(digest: "sha256:2", build: .init(key: "k"))
        apply(
            .dataset(
                .addDatasetOutput(
                    Self.content("2"),
                    job: build.id,
                    incarnation: incarnation,
                    time: Self.time,
                    image: facts
                )
            )
        )
        upload("3")
        try flow.run("build")
        #expect(try flow["early"].pinnedImage.name == "dataset://app@1")
        #expect(try flow["late"].pinnedImage.name == "dataset://app@2")
        #expect(try flow["late"].datasetMounts.isEmpty)
        #expect(state.datasets[Self.app]?.usableImage(buildKey: "k")?.id.number == 2)
    }

    @Test mutating func `Other files are no image, until the same upload is recognized as one`() throws {
        upload("2", isImage: false)
        #expect(try refusal().contains("holds no image"))
        upload("2")
        try submit("job")
        #expect(try flow["job"].imageVersion?.number == 2)
    }

    @Test mutating func `An uploaded image needs a rule for datasets`() throws {
        for scope in ["docker.io", "/", "builds", "dataset://osv"] {
            allow(scope)
            #expect(try refusal().contains("matches no image rule"), "\(scope)")
        }
        allow("dataset://app")
        try submit("job")
    }

    @Test mutating func `A job waits for the scan that a rule needs`() throws {
        requireScans()
        try submit("job")
        #expect(try flow["job"].blockers.lock == .imageScan)
        apply(try scan("scan", finding: .medium))
        #expect(try flow["job"].blockers.lock == nil)
        upload("b", isImage: false, to: Self.osv)
        try submit("next")
        #expect(try flow["next"].blockers.lock == .imageScan)
        apply(try scan("rescan", finding: .high))
        #expect(try refusal().contains("CVE-1 (high)"))
        let next = try flow["next"]
        let state = state
        #expect(throws: AccessDenial.self) {
            try state.imageRule(for: next.specification, version: next.imageVersion)
        }
    }

    @Test mutating func `A cancelled scan ends the wait, and leaves the image not scanned`() throws {
        requireScans()
        try submit("job")
        _ = try scan("scan", finding: .low)
        try flow.cancel("scan")
        #expect(try flow["job"].blockers.lock == nil)
        #expect(try refusal().contains("is not scanned"))
        apply(try scan("second", finding: .low))
        _ = try scan("third", finding: .low)
        try flow.cancel("third")
        try submit("allowed")
    }

    @Test mutating func `Only a scan job with the current advisories gives a result`() throws {
        requireScans()
        let image = DatasetVersionID(Self.app, 1)
        let advisories = DatasetVersionID(Self.osv, 1)
        let lookalike = try flow.submission("lookalike") {
            $0.datasets = [Self.app, Self.osv].map { DatasetUse(DatasetReference($0), target: "/\($0)") }
        }
        flow.submit(lookalike)
        for job in [lookalike.id, nil] {
            let clean = ImageScan(job: job, advisories: advisories, time: Self.time)
            _ = flow.bench.refusal(.dataset(.recordImageScan(clean, of: image)))
        }
        let late = try scan("scan", finding: .low)
        upload("b", isImage: false, to: Self.osv)
        _ = flow.bench.refusal(late)
        #expect(state.datasets[image]?.image?.scan == nil)
    }
}
