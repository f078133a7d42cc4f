import Reports
import ControlMessages
import SwiftProtobuf
import Testing

@testable import godwit

struct GraphTests {
    @Test func `The graph's lines lead to dependent jobs`() {
        let after: [[UInt32]] = [[], [0], [0], [1, 2], []]
        let graph = WireJobGraphReply.with {
            $0.jobs = after.map { some in .with { $0.after = some.map { from in .with { $0.from = from } } } }
        }
        let style = Presentation(usesColor: false, usesUnicode: true, width: nil, now: 0, calendar: .utc)
        #expect(style.graphLines(graph).dropFirst().map { $0.prefix(3) } == ["●", "├─●", "● │", "●─┘", "  ●"])
        #expect(graph.dotLines.count { $0.contains("->") } == 4)
    }
}
