import Testing

@testable import Telemetry

/// What repeats is told a few times and then counted.
struct RepeatedLinesTests {
    private static let start = ContinuousClock.now

    @Test func `Of twenty errors a second few are written, and then how many were not`() {
        var lines = RepeatedLines()
        var passed: [Int] = []
        for number in 0..<(20 * 60) {
            let moment = Self.start + .milliseconds(50 * number)
            if let omitted = lines.admit("state.commit.failed error=disk full (\(number) bytes)", now: moment) {
                passed.append(omitted)
            }
        }
        #expect(passed == Array(repeating: 0, count: RepeatedLines.limit))
        #expect(lines.admit("state.commit.failed error=disk full (7 bytes)", now: Self.start + .seconds(61)) == 1190)
        #expect(lines.admit("state.commit.failed error=disk full (8 bytes)", now: Self.start + .seconds(62)) == 0)
    }

    @Test func `Another node is another matter`() {
        var lines = RepeatedLines()
        for number in 0..<100 { #expect(lines.admit("node.lost node=n\(number)", now: Self.start) == 0) }
        #expect(RepeatedLines.withoutNumbers("retry=200 ms, 12 of 300 on n12 (3)") == "retry=# ms, # of # on n12 (#)")
    }

    @Test func `Kinds are forgotten before there are too many`() {
        var lines = RepeatedLines()
        for number in 0..<10_000 { #expect(lines.admit("kind-\(number)", now: Self.start + .seconds(number)) == 0) }
    }
}
