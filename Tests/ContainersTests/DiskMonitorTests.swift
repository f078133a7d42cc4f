import JobModel
import Testing

@testable import Containers

struct DiskMonitorTests {
    private let a = ContainerID(rawValue: "a-1")
    private let b = ContainerID(rawValue: "b-1")
    private let c = ContainerID(rawValue: "c-1")
    private let ada = UserID(rawValue: "ada")
    private let bo = UserID(rawValue: "bo")
    private let total = ByteCount.gibibytes(100)
    private let start = ContinuousClock.now
    private var watch = DiskMonitor()

    private mutating func isDue(free: Int64, after seconds: Int = 0) -> Bool {
        watch.isDue(free: .mebibytes(free), total: total, now: start + .seconds(seconds))
    }

    private mutating func add(_ id: ContainerID, of owner: UserID, limit: Int64? = nil, free: Int64?) {
        watch.add(id, of: owner, limit: limit.map { .mebibytes($0) }, free: free.map { .mebibytes($0) })
    }

    private mutating func excesses(_ uses: [ContainerID: Int64], free: Int64) -> [DiskMonitor.Excess] {
        watch.excesses(among: uses.mapValues { .mebibytes($0) }, free: .mebibytes(free), total: total)
    }

    private mutating func killed(_ uses: [ContainerID: Int64], free: Int64) -> [ContainerID] {
        excesses(uses, free: free).map(\.id)
    }

    @Test mutating func `Layers are measured only when one may be too large`() {
        add(a, of: ada, limit: 100, free: 9000)
        let first = isDue(free: 9000)
        _ = killed([a: 40], free: 9000)
        // Space that others give back hides nothing.
        let later = [8950, 9500, 9480, 9480].map { isDue(free: $0) }
        let last = isDue(free: 9480, after: 30)
        #expect(first && later == [false, false, true, false] && last)
    }

    @Test mutating func `A container over its limit is killed once`() {
        add(a, of: ada, limit: 100, free: 9000)
        let rounds = [100, 101, 102].map { killed([a: $0], free: 9000) }
        #expect(rounds == [[], [a], []])
    }

    @Test mutating func `A job that fills the disk is killed, but only while it grows`() {
        add(a, of: bo, free: 9000)
        add(b, of: ada, free: 9000)
        let roomy = killed([a: 19, b: 6000], free: 3000)
        let still = killed([a: 20, b: 6000], free: 2000)
        let growing = excesses([a: 20, b: 6001], free: 1999)
        // The space of the one that was killed is about to be free.
        let next = killed([a: 21], free: 1998)
        #expect([roomy, still, next] == [[], [], []])
        #expect(growing == [.init(id: b, used: .mebibytes(6001))])
    }

    @Test mutating func `Many small containers of one user count together`() {
        add(a, of: bo, free: 3100)
        for id in [b, c] { add(id, of: ada, free: 3100) }
        let victims = killed([a: 400, b: 340, c: 360], free: 2000)
        #expect(victims == [c])
    }

    @Test(arguments: [19, 5000] as [Int64])
    mutating func `A job runs on when something else fills the disk`(size: Int64) {
        add(a, of: ada, free: 50000)
        _ = killed([a: size], free: 50000 - size)
        let rounds = (1...5).map { killed([a: size + $0], free: 10 - $0) }
        #expect(rounds.joined().isEmpty)
        #expect(watch.verdict(on: a, free: .zero, total: total)?.isNodeFault == true)
    }

    @Test mutating func `The files of an adopted container are not growth`() {
        add(a, of: ada, free: nil)
        let rounds = [5000, 5001].map { killed([a: $0], free: 6000 - $0) }
        #expect(rounds == [[], []])
    }

    @Test mutating func `A job that keeps writing on a disk that others filled leaves without blame`() {
        for id in [a, b] { add(id, of: ada, free: 50000) }
        let early = [100, 600].map { killed([a: $0, b: 900], free: 2000 - $0) }
        let late = excesses([a: 700, b: 900], free: 1300)
        #expect(early == [[], []])
        #expect(late == [.init(id: a, used: .mebibytes(700), isNodeFault: true)])
    }

    @Test mutating func `A container that has reserved its space is the last to leave`() {
        add(a, of: ada, limit: 50000, free: 12000)
        add(b, of: bo, free: 12000)
        let early = killed([a: 9000, b: 1000], free: 2000)
        let late = excesses([a: 9600, b: 1000], free: 1400)
        watch.remove(b)
        let last = excesses([a: 10601], free: 1399)
        #expect(early.isEmpty)
        #expect(late == [.init(id: b, used: .mebibytes(1000), isNodeFault: true)])
        #expect(last == [.init(id: a, used: .mebibytes(10601))])
    }
}
