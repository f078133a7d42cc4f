import JobModel
import Testing

@testable import Containers

struct DiskMonitorTests {
    private let a = ContainerID(rawValue: "a-1")
    private let b = ContainerID(rawValue: "b-1")
    private let c = ContainerID(rawValue: "c-1")
    private let ada = UserID(rawValue: "ada")
    private let total = ByteCount.gibibytes(100)
    private let start = ContinuousClock.now
    private var watch = DiskMonitor()

    private mutating func isDue(free: Int64, after seconds: Int = 0) -> Bool {
        watch.isDue(free: .mebibytes(free), total: total, now: start + .seconds(seconds))
    }

    private mutating func killed(_ uses: [ContainerID: Int64], free: Int64) -> [ContainerID] {
        watch.excesses(among: uses.mapValues { .mebibytes($0) }, free: .mebibytes(free), total: total).map(\.id)
    }

    @Test mutating func `Layers are measured only when one may be too large`() {
        watch.add(a, of: ada, limit: .mebibytes(100))
        let first = isDue(free: 9000)
        _ = killed([a: 40], free: 9000)
        // Space that others give back hides nothing.
        let later = [8950, 9500, 9480, 9480].map { isDue(free: $0) }
        let last = isDue(free: 9480, after: 30)
        #expect(first && later == [false, false, true, false] && last)
    }

    @Test mutating func `A container over its limit is killed once`() {
        watch.add(a, of: ada, limit: .mebibytes(100))
        let rounds = [100, 101, 102].map { killed([a: $0], free: 9000) }
        #expect(rounds == [[], [a], []])
    }

    @Test mutating func `On a full disk the largest unlimited container is killed, but only while one grows`() {
        watch.add(a, of: ada, limit: .gibibytes(50))
        for id in [b, c] { watch.add(id, of: ada, limit: nil) }
        let roomy = killed([a: 9000, b: 500, c: 100], free: 3000)
        let still = killed([a: 9000, b: 500, c: 100], free: 2000)
        let growing = killed([a: 9000, b: 500, c: 101], free: 2000)
        // The space of the one that was killed is about to be free.
        let next = killed([a: 9000, c: 102], free: 2000)
        #expect([roomy, still, growing, next] == [[], [], [b], []])
    }

    @Test mutating func `Many small containers of one user count together`() {
        watch.add(a, of: UserID(rawValue: "bo"), limit: nil)
        for id in [b, c] { watch.add(id, of: ada, limit: nil) }
        let victims = killed([a: 15, b: 9, c: 10], free: 2000)
        #expect(victims == [c])
    }
}
