import Foundation
import Testing

/// Programs match on reason codes, so the reference lists every one.
struct ReasonCodeTests {
    private static let page = "agents/docs/reference/reason-codes.md"

    /// The codes that a file declares in an extension of `Reason.Code`, or gives to its job events.
    private static func codes(in file: Repository.File) -> [Substring] {
        let hasEvents = file.path.contains("/JobEvent+")
        guard hasEvents || file.text.contains("extension Reason.Code") else { return [] }
        var isInCodes = false
        return file.lines.compactMap { line in
            if line.first?.isWhitespace == false { isInCodes = line.hasPrefix("extension Reason.Code") }
            guard isInCodes || hasEvents, let mark = line.range(of: isInCodes ? "rawValue: \"" : "code: \"") else {
                return nil
            }
            return line[mark.upperBound...].prefix { $0 != "\"" }
        }
    }

    @Test func everyCodeIsInTheReference() throws {
        let page = try Repository.text(of: Self.page)
        let codes = try Repository.files(below: "Sources", suffix: ".swift").flatMap(Self.codes)
        #expect(codes.contains("nameTaken") && codes.contains("timeLimit"))
        expectNone(Set(codes).sorted().filter { !page.contains("`\($0)`") }.map { "\(Self.page) lacks `\($0)`" })
    }
}
