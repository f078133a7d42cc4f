import Testing

/// How the shim interprets the lease file, on a simulated clock.
///
/// `Shim/` has links to its source, since the module of an embedded program cannot be imported.
struct LeaseTests {
    private static let second: Int64 = 1_000_000_000
    private static let boot = "6c1b5a02-3f7e-4d1c-9f5e-0a9b8c7d6e5f"

    private func lease(until end: Int64, boot: String = boot) -> [UInt8] { Array("boot \(boot) until \(end)\n".utf8) }

    /// Asks at each moment that the lease names until it is over, at most a hundred times; returns when it was.
    private func end(of lease: inout Lease, from start: Int64 = 0, file: (Int64) -> [UInt8]?) -> Int64? {
        var now = start
        for _ in 0..<100 {
            if lease.isExpired(at: now, file: { file(now) }) { return now }
            now = lease.nextCheck
        }
        return nil
    }

    @Test func `A renewed lease stays valid until its last expiry`() {
        var lease = Lease(boot: Self.boot)
        let stopped = 60 * Self.second
        let last = end(of: &lease) { now in self.lease(until: min(now, stopped) + 6 * Self.second) }
        #expect(last == stopped + 6 * Self.second)
    }

    @Test func `A change is seen within five seconds, and the end at once`() {
        var lease = Lease(boot: Self.boot)
        #expect(!lease.isExpired(at: 0) { self.lease(until: 3600 * Self.second) })
        #expect(lease.nextCheck == 5 * Self.second)
        #expect(!lease.isExpired(at: lease.nextCheck) { self.lease(until: 7 * Self.second) })
        #expect(lease.nextCheck == 7 * Self.second)
        // An agent that extends it in the last moment is in time.
        #expect(!lease.isExpired(at: lease.nextCheck) { self.lease(until: 8 * Self.second) })
        #expect(lease.isExpired(at: 8 * Self.second) { nil })
    }

    @Test func `The lease file is not read between checks`() {
        var lease = Lease(boot: Self.boot)
        #expect(!lease.isExpired(at: 0) { self.lease(until: 60 * Self.second) })
        var hasRead = false
        let isExpired = lease.isExpired(at: lease.nextCheck - 1) {
            hasRead = true
            return self.lease(until: 0)
        }
        #expect(!isExpired && !hasRead)
    }

    @Test func `A lease that becomes unlimited does not expire`() {
        var lease = Lease(boot: Self.boot)
        #expect(!lease.isExpired(at: 0) { self.lease(until: Self.second) })
        #expect(end(of: &lease, from: Self.second) { _ in Array("none\n".utf8) } == nil)
    }

    @Test(arguments: [nil, "", "boot 1 until soon\n", "until 0\n", "nonesuch\n"] as [String?])
    func `A lease file that is gone or damaged leaves the lease as it was`(text: String?) {
        var lease = Lease(boot: Self.boot)
        #expect(!lease.isExpired(at: 0) { self.lease(until: 12 * Self.second) })
        #expect(end(of: &lease, from: lease.nextCheck) { _ in text.map { Array($0.utf8) } } == 12 * Self.second)
    }

    @Test func `A lease from another boot has expired, and a missing one is unlimited`() {
        var lease = Lease(boot: Self.boot)
        #expect(lease.isExpired(at: 1) { self.lease(until: .max, boot: "another") })
        var none = Lease(boot: Self.boot)
        #expect(end(of: &none) { _ in nil } == nil)
    }
}
