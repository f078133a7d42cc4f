import Testing

@testable import AgentTestSupport
@testable import Telemetry

/// The ring of the agent's last lines.
@Suite(.timeLimit(.minutes(5)))
struct RecentLinesTests {
    private static func batches(_ ring: RecentLines, last: Int? = nil) async throws -> [[String]] {
        var batches: [[String]] = []
        try await ring.read(last: last, follows: false) { batches.append($0.lines) }
        return batches
    }

    @Test func `The newest lines stay, within both bounds`() async throws {
        let ring = RecentLines(lineLimit: 3, byteLimit: 10)
        #expect(try await Self.batches(ring).isEmpty)
        for number in 1...7 { ring.append("\(number)") }
        #expect(try await Self.batches(ring, last: 100) == [["5", "6", "7"]])
        #expect(try await Self.batches(ring, last: 2) == [["6", "7"]])
        ring.append("ninebytes")
        #expect(try await Self.batches(ring) == [["7", "ninebytes"]])
    }

    @Test func `Long lines are cut and come in several batches`() async throws {
        let ring = RecentLines()
        for _ in 0..<10 { ring.append(Substring(repeating: "x", count: 20_000)) }
        let batches = try await Self.batches(ring)
        #expect(batches.map(\.count) == [4, 4, 2])
        #expect(batches[0][0] == String(repeating: "x", count: 8192) + "...")
    }

    @Test func `A follower that falls behind is told what it missed, and ends when it is cancelled`() async throws {
        let (ring, read) = (RecentLines(lineLimit: 2), Promised<RecentLines.Batch>())
        ring.append("1")
        let follower = Task {
            try await ring.read(last: nil, follows: true) { batch in
                if batch.lines == ["1"] { for number in 2...6 { ring.append("\(number)") } }
                read.give(batch)
            }
        }
        #expect(try await read.value() == .init(lines: ["1"], missedCount: 0))
        #expect(try await read.value() == .init(lines: ["5", "6"], missedCount: 3))
        ring.append("7")
        #expect(try await read.value() == .init(lines: ["7"], missedCount: 0))
        follower.cancel()
        await #expect(throws: CancellationError.self) { try await follower.value }
    }
}
