import ClusterModel
import Overlay
import Testing
import Tunnels

@testable import Network

struct TunnelTests {
    private let a = NodeID(rawValue: "a")
    private let b = NodeID(rawValue: "b")
    private let c = NodeID(rawValue: "c")

    @Test func aMessageIsAcceptedOnceAndOnlyFromAKnownSender() throws {
        var (one, other) = try (ProbeCipher(a), ProbeCipher(b))
        one.setPublicKey(other.publicKey, of: b)
        other.setPublicKey(one.publicKey, of: a)
        let sealed = (0..<3).compactMap { one.encrypt(.traced(number: $0, path: [a]), for: b) }
        var opened = sealed[0].indices.map { place in
            var damaged = sealed[0]
            damaged[place] ^= 1
            return other.decrypt(damaged) ?? other.decrypt(Array(damaged[..<place]))
        }
        opened += [1, 1, 0].map { other.decrypt(sealed[$0]) }
        other.setPublicKey(nil, of: a)
        opened.append(other.decrypt(sealed[2]))
        #expect(opened.compactMap { $0?.message } == [.traced(number: 1, path: [a])])
    }

    @Test func sitesShareInterfacesAndEachMayUseOnlyItsOwnPrefixes() throws {
        let kernel = InMemoryNetwork()
        let wireGuard = InMemoryWireGuard(kernel)
        var set = TunnelSet(NodeID(rawValue: "own"), kernel: kernel, wireGuard: wireGuard)
        let (east, west) = (SiteID(rawValue: "east"), SiteID(rawValue: "west"))
        func keys(_ byte: UInt8) -> [[UInt8]] { [Array(repeating: byte, count: 32)] }
        var wanted = TunnelSet.DesiredState(mtu: 1420, address: IPAddress(IPv4Address(rawValue: 1)))
        wanted.keys = [east: [a: keys(1), b: keys(2)], west: [c: keys(3)]]
        wanted.prefixes = [east: ["10.1.0.0/16"], west: ["10.2.0.0/16"]].mapValues { $0.compactMap { IPPrefix($0) } }
        func expect(interfaces: Int, _ expected: [String]) throws {
            try set.apply(wanted)
            let all = kernel.links().filter(\.isManaged).map { wireGuard.peers(on: $0.name) }
            let found = all.joined().map { "\($0.key[0]) \($0.allowedIPs.dropLast())" }.sorted()
            #expect(all.count == interfaces && found == expected.sorted(), "\(all.count): \(found)")
        }
        let three = ["1 [10.1.0.0/16]", "2 [10.1.0.0/16]", "3 [10.2.0.0/16]"]
        try set.addKey()
        try expect(interfaces: 2, three)
        try set.addKey()
        try expect(interfaces: 4, three + three)
        set.dropOldKey()
        try expect(interfaces: 2, three)
        wanted.keys[east] = nil
        try expect(interfaces: 1, [three[2]])
        wanted.keys[east] = [a: keys(3)]
        try expect(interfaces: 2, ["3 [10.1.0.0/16]", three[2]])
        try set.clear()
        try expect(interfaces: 0, [])
    }
}
