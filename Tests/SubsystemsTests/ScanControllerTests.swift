import ClusterState
import JobModel
import Testing

@testable import Datasets

/// Ada owns the images `a`, `b` and `c`, and Olga the advisories `osv`.
struct ScanControllerTests {
    private let ada = UserID(rawValue: "ada")
    private let olga = UserID(rawValue: "olga")
    private let osv = DatasetID(rawValue: "osv")
    private let node = NodeID(rawValue: "north1")
    private var state = ClusterState()
    private var scans: [JobRecord] { state.jobs(in: .usingDatasets).filter { $0.specification.scansImage } }

    init() throws {
        var registration = NodeRegistration(
            node: node,
            member: 1,
            site: SiteID(rawValue: "north"),
            address: "north1:7443",
            vcpus: 1,
            memory: .gibibytes(1),
            time: .epoch
        )
        registration.speaks = 11
        try apply(.node(.registerNode(registration)))
        for name in ["a", "b", "c"] {
            var first = version("1")
            first.image = ImageFacts(digest: "sha256:\(name)")
            let dataset = Dataset(name: DatasetID(rawValue: name), owner: ada, created: .epoch)
            try apply(.dataset(.createDataset(dataset, first: nil)))
            try apply(.dataset(.addDatasetVersion(first, name: dataset.name, by: ada, time: .epoch)))
        }
        try apply(.dataset(.createDataset(Dataset(name: osv, owner: olga, created: .epoch), first: version("1"))))
    }

    private func version(_ digit: Character) -> NewDatasetVersion {
        let content = DatasetContent(manifest: String(repeating: digit, count: 64), size: .bytes(1), fileCount: 1)
        return NewDatasetVersion(content, holder: node)
    }

    private mutating func apply(_ command: Command) throws {
        if let refusal = state.apply(command).refusal { throw refusal }
    }

    /// Runs a pass, and returns the images whose scans it has submitted.
    private mutating func pass() throws -> [String] {
        let before = Set(scans.map(\.id))
        var generator = SystemRandomNumberGenerator()
        for command in ScanController.commands(for: state, at: .epoch, using: &generator) { try apply(command) }
        return scans.filter { !before.contains($0.id) }.compactMap { $0.specification.scannedImage?.description }
            .sorted()
    }

    private mutating func finishScans() throws {
        for job in scans {
            let inputs = try #require(job.datasets?.inputs)
            let result = ImageScan(job: job.id, advisories: inputs[1], time: .epoch)
            try apply(.dataset(.recordImageScan(result, of: inputs[0])))
            try apply(.job(.requestCancel(job: job.id, grace: .zero, by: ada, time: .epoch)))
        }
    }

    @Test mutating func `Each image is scanned once for each version of the advisories, two at a time`() throws {
        var passes = [try pass()]
        try apply(.access(.setAdvisories(osv, by: olga, time: .epoch)))
        for _ in 0..<2 { passes.append(try pass()) }
        #expect(scans.map(\.submitter) == [ada, ada])
        for _ in 0..<2 {
            try finishScans()
            passes.append(try pass())
        }
        try apply(.dataset(.addDatasetVersion(version("2"), name: osv, by: olga, time: .epoch)))
        passes.append(try pass())
        #expect(passes == [[], ["a@1", "b@1"], [], ["c@1"], [], ["a@1", "b@1"]])
    }
}
