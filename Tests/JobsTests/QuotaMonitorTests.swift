import ClusterState
import JobModel
import LinuxSystem
import Testing

@testable import Jobs

/// A volume is measured only when it may be over its quota, and its writers are killed only when it grows.
struct QuotaMonitorTests {
    private let start = ContinuousClock.now

    /// With a quota of 100 MiB.
    private func volume(holding mebibytes: Int64) throws -> Volume {
        var table = VolumeTable()
        var storage = VolumeStorage(name: "s", path: "/s")
        storage.nodes.sites = [SiteID(rawValue: "north")]
        storage.homeQuota = .mebibytes(100)
        try table.set(storage)
        var volume = try #require(table.volume("home", of: UserID(rawValue: "ada")))
        volume.measurement = Volume.Measurement(
            used: .bytes(mebibytes << 20),
            node: NodeID(rawValue: "n"),
            time: .epoch
        )
        return volume
    }

    /// The reported use, then measurements of which only the last is too much.
    @Test(
        arguments: [[0, 101], [0, 100, 101], [150, 160, 161, 162], [150, 150, 120, 122], [150, 150, 90, 101]]
            as [[Int64]]
    )
    func onlyGrowthBeyondTheQuotaFreezes(uses: [Int64]) throws {
        let volume = try volume(holding: uses[0])
        var watch = QuotaMonitor()
        let freezes: [Bool] = uses.dropFirst().map {
            watch.isExceeded(by: .bytes($0 << 20), of: volume, cost: .zero, now: start)
        }
        #expect(freezes.firstIndex(of: true) == freezes.count - 1)
    }

    @Test func aFullVolumeToleratesACleanupAndNoticesSpace() throws {
        let volume = try volume(holding: 0)
        let free = DiskUse(bytes: 1 << 40, files: 1 << 30)
        var watch = QuotaMonitor()
        #expect(!watch.hasSpace(within: volume.quota))
        let freezes = [120, 125, 126].map { watch.isExceeded(by: .mebibytes($0), of: volume, cost: .zero, now: start) }
        #expect(freezes == [true, false, false])
        #expect(!watch.hasSpace(within: volume.quota))
        #expect(watch.hasSpace(within: .mebibytes(200)))
        let readings = [free - DiskUse(bytes: 50 << 20, files: 1), free]
        let isDue = readings.map { watch.isDue(free: $0, quota: volume.quota, now: start + .seconds(2)) }
        #expect(isDue == [false, true])
    }

    @Test func measuringWaitsForLostSpaceOrTime() throws {
        let volume = try volume(holding: 0)
        let free = DiskUse(bytes: 1 << 40, files: 1 << 30)
        let cases: [(mebibytes: Int64, files: Int64, seconds: Int, isDue: Bool)] = [
            (10, 0, 5, false), (11, 0, 5, true), (0, 3000, 5, true), (11, 0, 1, false), (0, 0, 39, false),
            (0, 0, 40, true),
        ]
        for one in cases {
            var watch = QuotaMonitor()
            _ = watch.isDue(free: free, quota: volume.quota, now: start)
            _ = watch.isExceeded(by: .mebibytes(90), of: volume, cost: .seconds(2), now: start)
            let left = free - DiskUse(bytes: one.mebibytes << 20, files: one.files)
            let isDue = watch.isDue(free: left, quota: volume.quota, now: start + .seconds(one.seconds))
            #expect(isDue == one.isDue, "\(one)")
        }
    }
}
