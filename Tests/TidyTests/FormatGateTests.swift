import Testing

/// Only the state machine knows old formats, which it needs to replay old logs.
struct FormatGateTests {
    private static func asksForFeature(_ line: some StringProtocol) -> Bool {
        line.contains("StateFeature") || line.contains("tate.has(.") || line.contains(" has(.")
    }

    @Test func `Code outside the state asks only whether all nodes are upgraded`() throws {
        for file in try Repository.files(below: "Sources", suffix: ".swift")
        where !file.path.hasPrefix("Sources/State/") {
            guard Self.asksForFeature(file.text) else { continue }
            Issue.record("\(file.path) asks for a state feature: use `hasNewestFormat`, or nothing if it is released")
        }
    }
}
