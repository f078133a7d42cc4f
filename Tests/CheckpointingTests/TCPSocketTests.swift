import Checkpointing
import Testing

struct TCPSocketTests {
    private func socket(_ local: Substring, _ remote: Substring) throws -> TCPSocket {
        try #require(TCPSocket(local: .init(hex: local), remote: .init(hex: remote), state: 1))
    }

    @Test(arguments: [("0100007F", 2), ("00000000000000000000000001000000", 2), ("0700000A", 0)])
    func onTheNetworkOfANodeOnlyLoopbackIsInner(address: String, count: Int) throws {
        let ends = try [socket("\(address):50", "\(address):9000"), socket("\(address):9000", "\(address):50")]
        #expect(TCPSocket.selfContained(of: ends, hasOwnNetwork: false).count == count)
        #expect(TCPSocket.selfContained(of: ends, hasOwnNetwork: true).count == 2)
        #expect(TCPSocket.selfContained(of: [ends[0]], hasOwnNetwork: true).isEmpty)
    }

    @Test func aMappedAddressMeetsItsPlainPeer() throws {
        let mapped = "0000000000000000FFFF00000100007F"
        let ends = try [socket("\(mapped):50", "\(mapped):9000"), socket("0100007F:9000", "0100007F:50")]
        #expect(TCPSocket.selfContained(of: ends, hasOwnNetwork: false).count == 2)
    }
}
