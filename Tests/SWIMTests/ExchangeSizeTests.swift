import Testing
import WireFormat

@testable import SWIM

struct ExchangeSizeTests {
    @Test func `The exchanges of a large pool fit the frames that carry them`() throws {
        var bench = try Bench(of: 2)
        let entries = Array(repeating: bench.membership.entry(bench.membership.localMember), count: 50_000)
        let request = MemberExchange(part: .request, sender: key(0), buckets: .none, entries: entries)
        bench.membership.begin(.init(id: 1, isJoin: false), request, with: endpoint(1))
        let sizes = bench.membership.drainEffects().compactMap { effect -> Int? in
            if case .exchange(_, let bytes, _) = effect { bytes.count } else { nil }
        }
        #expect(try #require(sizes.last) < 1 << 20)
        #expect(MembershipConfiguration.lan.exchangeByteLimit < FrameHeader.absolutePayloadLimit)
    }
}
