import ClusterState
import Foundation
import JobModel
import Testing

/// Ada has the volume `a` on node n1 at the site north, and the dataset `scans`, which stays there.
struct VolumeAccessTests {
    private static let time = Bench.at(0)
    private static let id = VolumeID("a", of: Bench.user)
    private static let scans = DatasetVersionID(DatasetID(rawValue: "scans"), 1)
    private static let north = [SiteID(rawValue: "north")]
    private static let content = DatasetContent(manifest: String(repeating: "1", count: 64), size: .zero, fileCount: 1)
    private static let saving = VolumeAccess.Purpose.save(dataset: DatasetID(rawValue: "copy"), allowsWriters: false)
    private var bench = Bench()

    init() {
        bench.register(1, 2)
        var storage = VolumeStorage(name: "s", path: "/s")
        storage.nodes.nodes = [Bench.node]
        bench.apply(.volume(.setVolumeStorage(storage: storage, by: Bench.user, time: Self.time)))
        let change = VolumeChange(Self.id, quota: .gibibytes(1), by: Bench.user, isAdministrator: true, time: Self.time)
        bench.apply(.volume(.createVolume(change: change, storage: nil)))
        let dataset = Dataset(name: Self.scans.name, owner: Bench.user, created: Self.time, sites: Self.north)
        bench.apply(.dataset(.createDataset(dataset, first: NewDatasetVersion(Self.content, holder: Bench.node))))
    }

    private func access(_ purpose: VolumeAccess.Purpose, on node: Int = 1) throws -> VolumeAccess {
        VolumeAccess(to: try #require(bench.state.volumes[Self.id]), for: purpose, on: Bench.nodeID(node))
    }

    private func command(_ purpose: VolumeAccess.Purpose, on node: Int = 1) throws -> Command {
        .volume(.accessVolume(access: try access(purpose, on: node), time: Self.time))
    }

    private mutating func submitWriter() {
        var job = Bench.specification("writer")
        job.volumes = [VolumeMount(name: "a", target: "/a", isReadOnly: false)]
        bench.submit(job)
    }

    @Test mutating func `A restore restricts the volume, its waiting jobs and what is saved from it`() throws {
        submitWriter()
        bench.apply(try command(Self.saving))
        bench.apply(try command(.restore(version: Self.scans)))
        #expect(bench.state.volumes[Self.id]?.sites == Self.north)
        #expect(bench.job.specification.allowedSites == Self.north)
        bench.apply(.volume(.saveVolume(access: try access(Self.saving), content: Self.content, time: Self.time)))
        #expect(bench.state.datasets[DatasetID(rawValue: "copy")]?.newestUsable?.sites == Self.north)
    }

    @Test mutating func `A job that holds the volume prevents a save and a restore`() throws {
        submitWriter()
        bench.assign(to: 1)
        for purpose in [Self.saving, .restore(version: Self.scans)] {
            let refusal = bench.refusal(try command(purpose))
            #expect(refusal?.reason?.code == .volumeInUse)
        }
        #expect(bench.state.journaledWriter(of: Self.id)?.id == bench.job.id)
    }

    @Test mutating func `Only a node with the storage and a lease has access, and no worker can grant it`() throws {
        let elsewhere = bench.refusal(try command(.get, on: 2))
        #expect(elsewhere != nil)
        #expect(try !command(.get).mayBeSent(from: Bench.node))
        bench.lose(1, at: 1)
        let lost = bench.refusal(try command(.put))
        #expect(lost?.message.contains("lease") == true)
    }
}
