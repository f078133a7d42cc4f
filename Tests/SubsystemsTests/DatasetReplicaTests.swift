import ClusterState
import ControlMessages
import DatasetFiles
import JobModel
import Testing

@testable import Agent
@testable import Datasets

/// `scans` stays at the site north, with the nodes a, b and c, and was uploaded to a.
///
/// The node s is in the south.
struct DatasetReplicaTests {
    private let olga = UserID(rawValue: "olga")
    private let id = DatasetVersionID(DatasetID(rawValue: "scans"), 1)
    private let holder = NodeID(rawValue: "a")
    private let outsider = NodeID(rawValue: "s")
    private let digest = String(repeating: "1", count: 64)
    private var state = ClusterState()
    private var controller = ReplicaController()

    init() throws {
        for (member, name) in zip(UInt64(1)..., ["a", "b", "c", "s"]) {
            let site = SiteID(rawValue: name == "s" ? "south" : "north")
            let node = NodeRegistration(
                node: NodeID(rawValue: name),
                member: member,
                site: site,
                address: "\(name):7443",
                vcpus: 1,
                memory: .gibibytes(1),
                time: .epoch
            )
            try apply(.node(.registerNode(node)))
        }
        let dataset = Dataset(name: id.name, owner: olga, created: .epoch, sites: [SiteID(rawValue: "north")])
        let content = DatasetContent(manifest: digest, size: .bytes(1), fileCount: 1)
        try apply(.dataset(.createDataset(dataset, first: NewDatasetVersion(content, holder: holder))))
    }

    private mutating func apply(_ command: Command) throws {
        if let refusal = state.apply(command).refusal { throw refusal }
    }

    /// Runs a pass, lets the wanted holders answer, and returns them.
    @discardableResult
    private mutating func pass(at seconds: Double = 0, succeeds: Bool) throws -> [NodeID] {
        for command in controller.commands(for: state, suspects: [], now: Timestamp(seconds: seconds)) {
            try apply(.dataset(command))
        }
        let wanted = state.datasets[id]?.wantedHolders ?? []
        for node in wanted { try apply(.dataset(.holdDataset(id, node: node, isHeld: succeeds))) }
        return wanted
    }

    @Test mutating func `After a failure the next node of the sites is asked, and the first again later`() throws {
        var asked: [[NodeID]] = []
        for seconds in [0.0, 1, 2, 15] { asked.append(try pass(at: seconds, succeeds: false)) }
        #expect(Set(asked[0] + asked[1]).map(\.rawValue).sorted() == ["b", "c"])
        #expect(asked[2].isEmpty && asked[3] == asked[0])
    }

    private func change(_ change: DatasetChange, by user: UserID? = nil) -> Command {
        .dataset(.manageDataset(change, name: id.name, by: user ?? olga, isAdministrator: false, time: .epoch))
    }

    @Test mutating func `A copy at another site is kept beside the replicas until it is given up`() throws {
        let south = SiteID(rawValue: "south")
        try pass(succeeds: true)
        let replicas = try #require(state.datasets[id]?.holders)
        let restricted = state.apply(change(.copy(version: nil, site: south))).refusal
        #expect(restricted?.message.contains("may not leave north") == true)
        try apply(change(.release(version: 1)))
        let stranger = UserID(rawValue: "eve")
        for command in [
            change(.copy(version: 1, site: south), by: stranger),
            change(.copy(version: 1, site: SiteID(rawValue: "x"))),
            change(.removeCopy(version: nil, site: south)),
        ] {
            let refusal = state.apply(command).refusal
            #expect(refusal?.code == .notFound)
        }

        try apply(change(.copy(version: nil, site: south)))
        var asked: [[NodeID]] = []
        for (seconds, succeeds) in [(0.0, false), (1, true), (15, true), (16, true)] {
            asked.append(try pass(at: seconds, succeeds: succeeds))
        }
        #expect(asked == [[outsider], [], [outsider], []])
        #expect(state.datasets[id]?.holders == replicas + [outsider])
        try apply(change(.removeCopy(version: nil, site: south)))
        try pass(at: 17, succeeds: true)
        #expect(state.datasets[id]?.holders == replicas)
    }

    @Test mutating func `A drained holder may leave only when it is replaced`() throws {
        let departure = Command.node(.nodeLeft(NodeDeparture(node: holder, time: .epoch)))
        try apply(.node(.drain(node: holder, restartsJobs: false, by: olga, time: .epoch)))
        try pass(succeeds: false)
        let refusal = state.apply(departure).refusal
        #expect(refusal?.code == .conflict)
        for _ in 0..<2 { try pass(at: 15, succeeds: true) }
        #expect(state.datasets[id]?.holders.map(\.rawValue) == ["b", "c"])
        try apply(departure)
    }

    @Test mutating func `Only nodes that keep a version may fetch it without a job`() throws {
        let second = try pass(succeeds: true)
        let request = WireDatasetReadRequest(id, for: JobID(rawValue: "invented"))
        let admitted = state.nodes.map(\.node).filter { (try? state.version(for: request, of: $0)) != nil }
        #expect(admitted == [holder] + second)
    }

    @Test mutating func `A withdrawal purges what was written before it, and nothing later`() throws {
        func retention(_ digest: String, _ count: Int = 0, on node: NodeID) -> Retention {
            Retention(of: digest, purgeCount: count, in: state.datasets[id.name], on: node, needed: [])
        }
        let before = [retention(digest, on: holder), retention(digest, on: outsider), retention("draft", on: holder)]
        #expect(before == [.keep, .cache(size: .bytes(1), keepsManifest: false), .unknown])
        let change = DatasetChange.withdraw(versions: [1], successor: nil)
        try apply(.dataset(.manageDataset(change, name: id.name, by: olga, isAdministrator: false, time: .epoch)))
        let count = state.datasets[id.name]?.purgeCount(for: digest) ?? 0
        let after = [
            retention(digest, on: holder), retention("draft", on: holder), retention(digest, count, on: holder),
        ]
        #expect(after == [.purge, .purge, .unknown])
    }

    @Test mutating func `An adopted version keeps its sites, and takes the next number if its own is in use`() throws {
        func addition(_ digit: String) -> Command {
            let content = DatasetContent(manifest: String(repeating: digit, count: 64), size: .bytes(1), fileCount: 1)
            return .dataset(.addDatasetVersion(.init(content, holder: holder), name: id.name, by: olga, time: .epoch))
        }
        var lost = state
        _ = lost.apply(addition("2"))
        let dataset = try #require(lost.datasets[id.name])
        let note = DatasetSidecar(dataset.versions[1], of: dataset, in: lost.datasets)
        try apply(addition("3"))
        let accepted = [outsider, holder, holder].map {
            state.apply(.dataset(.adoptDatasetVersion(note, holders: [$0], by: olga, time: .epoch))).refusal == nil
        }
        #expect(accepted == [false, true, false])
        #expect(state.datasets[DatasetVersionID(id.name, 3)]?.content == note.version.content)
    }

    @Test func `A node does not take its disk out of a site with restricted data`() throws {
        try state.requireResidency(of: outsider, at: SiteID(rawValue: "north"))
        #expect(throws: AgentProgram.Failure.self) {
            try state.requireResidency(of: holder, at: SiteID(rawValue: "south"))
        }
    }

    @Test func `A search finds a renamed file, but not an equal label of somebody else`() throws {
        func file(_ path: String, _ digit: Character) -> Manifest.Entry {
            Manifest.Entry(.file, path: path, size: 1, content: String(repeating: digit, count: 64))
        }
        let old = try Manifest(entries: [file("renamed", "1"), file("p10", "2")])
        let new = try Manifest(entries: [
            .init(.folder, path: "p1"), file("p1/scan", "1"), file("p1/label", "2"), file("p10", "2"),
        ])
        var search = FileSearch(paths: ["./p1/", "p"])
        for manifest in [old, new] { search.collectDigests(from: manifest) }
        #expect(
            (old.entries + new.entries).filter(search.matches).map(\.path) == ["renamed", "p1", "p1/label", "p1/scan"]
        )
        #expect(search.unmatchedPaths == ["p"])
    }
}
