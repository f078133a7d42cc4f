import ClusterModel
import ClusterState
import Testing

@testable import Records

/// Refusals and reads cannot flood the audit log, or hide each other.
struct AuditRateLimiterTests {
    private var notes = AuditRateLimiter()

    private mutating func add(_ what: String, _ kind: AuditedRequest.Kind = .requestRefused, by user: String = "eve") {
        notes.add(AuditedRequest(kind, user: UserID(rawValue: user), address: "", what: what, time: .epoch))
    }

    @Test mutating func aFloodIsCountedAndHidesNothingElse() {
        for number in 0..<1000 { add("\(number)") }
        add("read", .dataRead)
        add("read", .dataRead)
        add("other", by: "bo")
        #expect(notes.pending.dropFirst(AuditRateLimiter.refusalLimit).map(\.what) == ["read", "other"])
        notes.pending = []
        #expect(!notes.isIdle)
        notes.closePeriods(at: .epoch + AuditRateLimiter.period)
        #expect(notes.pending.map { $0.what.suffix(5) } == [" 980."])
    }

    @Test mutating func theQueueIsBoundedWithoutALeader() {
        for number in 0...AuditRateLimiter.queueLimit { add("x", by: "u\(number)") }
        #expect(notes.pending.count == AuditRateLimiter.queueLimit)
    }

    @Test(arguments: ["\u{1b}", "€", "a\u{301}😀"])
    mutating func theStateAcceptsAnyText(text: String) {
        add(String(repeating: text, count: 2000))
        var state = ClusterState()
        #expect(state.apply(.user(.recordRequests(notes.pending, node: NodeID(rawValue: "n1")))).refusal == nil)
        #expect(state.audit.last?.what.contains("\u{1b}") == false)
    }
}
