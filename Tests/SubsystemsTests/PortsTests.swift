import JobModel
import ClusterState
import ControlMessages
import Methods
import NIO
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import AgentTestSupport
@testable import Ports

/// Passes and open addresses; the scenario `Forwarding` has real jobs and connections.
@Suite(.timeLimit(.minutes(5)))
struct PortsTests {
    @Test func `A pass serves its user, each number once, within its bounds`() {
        var table = PassTable()
        let (now, target) = (ContinuousClock.now, PortTarget.job(JobID(rawValue: "job1aaaaaaaa"), port: 80))
        func refusal(_ number: UInt32, _ user: String = "ada", after wait: Duration = .zero) -> RPCFailure.Code? {
            do { _ = try table.beginConnection(number, of: 0, for: user, now: now + wait) } catch {
                return (error as? RPCFailure)?.code
            }
            return nil
        }
        table.add(0, to: target, for: "ada", now: now)
        #expect(refusal(0, "bob") == .notFound)
        #expect(refusal(0, after: PassTable.lifetime) == .notFound)
        #expect(refusal(PassTable.connectionsPerPass) == .notFound)
        for number in 0..<UInt32(PassTable.userLimit) { #expect(refusal(number) == nil) }
        #expect(refusal(100) == .exhausted)
        table.endConnection(of: "ada")
        for spent: UInt32 in [0, 100] { #expect(refusal(spent) == .conflict) }
        #expect(refusal(101) == nil)
        for id in 1...UInt64(PassTable.userLimit) { table.add(id, to: target, for: "ada", now: now) }
        #expect(refusal(102) == .notFound)
    }

    @Test func `Listeners are read from the kernel's tables`() {
        let rows = [
            "00000000:0050 0:0 0A", "010200C0:0050 0:0 0A", "00000000:0051 0:0 0A",
            "00000000000000000000000000000000:0050 0:0 0A", "B80D0120000000000000000007000000:0050 0:0 0A",
            "0100007F:0050 0:0 01",
        ]
        let found = JobPort.listeners(on: 80, in: "head\n" + rows.map { " 0: \($0) 0:0 0:0 0  0  0 77 1\n" }.joined())
        #expect(found.map(\.address.ipAddress) == ["127.0.0.1", "192.0.2.1", "::1", "2001:db8::7"])
        #expect(found.first?.name == "socket:[77]")
    }

    @Test func `An open network gives passes for its port and node, and not for the loopback`() async throws {
        let bob = PeerIdentity.user(
            cluster: ClusterID(rawValue: "flock"),
            user: UserID(rawValue: "bob"),
            right: .submit
        )
        try await ClusterBench.with(["north", "south"]) { _, agents in
            func refusal(_ address: String, _ port: UInt32 = 80, from node: String = "") async -> RPCFailure.Code? {
                let request = WirePortOpenRequest.with { ($0.address, $0.port, $0.node) = (address, port, node) }
                return await failure { _ = try await agents[1].ask(.portOpen, request, as: bob) }?.code
            }
            var change = WireAccessAddressRequest()
            change.address = .with { ($0.network, $0.port, $0.node) = ("0.0.0.0/0", 80, "south") }
            let shown = try await agents[0].ask(.accessAddress, change)
            #expect(shown.addresses == [change.address])
            let codes = await [
                refusal("192.0.2.1"), refusal("192.0.2.1", 81), refusal("192.0.2.1", from: "north"),
                refusal("127.0.0.1"),
                refusal("0.0.0.0"), refusal("192.0.2.1", 65616), refusal("192.0.2.1", from: "east"),
            ]
            #expect(codes == [nil, .forbidden, .forbidden, .forbidden, .invalid, .invalid, .notFound])
            change.remove = true
            _ = try await agents[0].ask(.accessAddress, change)
            #expect(await refusal("192.0.2.1") == .forbidden)
        }
    }
}
