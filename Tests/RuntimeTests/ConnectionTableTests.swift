import Testing

@testable import HTTPServer

struct ConnectionTableTests {
    private var table = ConnectionTable<Int>(limit: 4)

    /// Opens the connections in turn, and returns those that were closed.
    private mutating func open(_ ids: ClosedRange<Int>, from address: String) -> [Int] {
        ids.compactMap { table.add($0, of: .init(address: address)) }
    }

    @Test mutating func `One address may use all connections until another needs some`() {
        let closed = [open(1...5, from: "192.0.2.1"), open(6...8, from: "192.0.2.2"), open(9...9, from: "192.0.2.1")]
        #expect(closed == [[5], [4, 3, 8], [9]])
    }

    @Test mutating func `Behind a proxy the user with the most connections loses one`() {
        _ = open(1...4, from: "127.0.0.1")
        for id in 1...3 { table.assign(id, to: .user("eve")) }
        table.assign(4, to: .user("ada"))
        let closed = open(5...5, from: "127.0.0.1")
        #expect(closed == [3])
    }

    @Test mutating func `A closed connection frees its place`() {
        _ = open(1...4, from: "192.0.2.1")
        table.remove(2)
        table.assign(2, to: .user("ada"))
        let closed = open(5...6, from: "192.0.2.1")
        #expect(closed == [6])
    }

    @Test func `An IPv6 network is one client, and mapped IPv4 addresses are not`() {
        typealias Holder = ConnectionTable<Int>.Holder
        #expect(Holder(address: "2001:db8::1") == Holder(address: "2001:db8::2"))
        #expect(Holder(address: "2001:db8::1") != Holder(address: "2001:db8:0:1::1"))
        #expect(Holder(address: "::ffff:192.0.2.1") == Holder(address: "192.0.2.1"))
        #expect(Holder(address: "::ffff:192.0.2.1") != Holder(address: "::ffff:192.0.2.2"))
    }
}
