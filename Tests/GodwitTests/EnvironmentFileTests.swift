import Testing

@testable import ForeignJobs

struct EnvironmentFileTests {
    private static let password = "a\u{A0}b\u{200B}c"

    @Test(arguments: ["", "\u{FEFF}", "\u{A0}export\u{A0}", "# note\r\n\u{200B}"])
    func `A value keeps its unusual spaces, and a name has none`(prefix: String) throws {
        let bytes = Array("\(prefix)KEY=\(Self.password)\r\n".utf8)
        #expect(try EnvironmentFile.lines(bytes) == ["KEY=\(Self.password)"])
        let entries = try EnvironmentFile.entries(bytes, isRaw: false)
        #expect(entries.map(\.name) == ["KEY"])
        #expect(entries.map(\.value) == [Self.password])
    }
}
