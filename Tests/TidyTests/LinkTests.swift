import Foundation
import Testing

/// Links in Markdown files lead to files and headings that exist; links to other sites are not followed.
struct LinkTests {
    static let index = "agents/docs/README.md"

    /// The links and anchors of a Markdown file, outside of its code.
    struct Page {
        private(set) var links: [(line: Int, target: String)] = []
        private(set) var anchors: Set<String> = []

        init(_ text: String) {
            var isInCode = false
            for (number, line) in text.split(separator: "\n", omittingEmptySubsequences: false).enumerated() {
                if line.drop(while: \.isWhitespace).hasPrefix("```") { isInCode.toggle() }
                guard !isInCode else { continue }
                if line.hasPrefix("#"), let heading = line.wholeMatch(of: /#+ +(.*)/)?.1 { addAnchor(for: heading) }
                guard line.utf8.contains(UInt8(ascii: "]")) else { continue }
                let prose = line.replacing(/(`+).*?\1/, with: "")
                let inline = prose.matches(of: /\]\(([^)\s]*)/).map(\.1)
                let defined = prose.matches(of: /^\[[^\]]+\]: +(\S+)/).map(\.1)
                links += (inline + defined).filter { !$0.contains(/^[a-z]+:/) }.map { (number + 1, String($0)) }
            }
        }

        /// Follows GitHub: lower case, no punctuation, hyphens for spaces, and a number after a repeated heading.
        private mutating func addAnchor(for heading: Substring) {
            let anchor = heading.replacing(/\]\([^)]*\)/, with: "").lowercased().replacing(" ", with: "-")
                .filter { $0.isLetter || $0.isNumber || $0 == "-" || $0 == "_" }
            var (candidate, repeats) = (anchor, 0)
            while !anchors.insert(candidate).inserted {
                repeats += 1
                candidate = "\(anchor)-\(repeats)"
            }
        }
    }

    /// The path from the root that a link in `page` names; nil for one that is absolute or leaves the repository.
    static func resolve(_ target: String, from page: String) -> String? {
        let file = target.prefix { $0 != "#" }
        guard !file.isEmpty else { return page }
        guard !file.hasPrefix("/") else { return nil }
        var parts = Array(page.split(separator: "/").dropLast())
        for part in file.split(separator: "/") where part != "." {
            if part != ".." {
                parts.append(part)
            } else if parts.popLast() == nil {
                return nil
            }
        }
        return parts.joined(separator: "/")
    }

    static func problems(in pages: [String: Page], exists: (String) -> Bool) -> [String] {
        pages.sorted { $0.key < $1.key }.flatMap { path, page in
            page.links.compactMap { line, target -> String? in
                guard let file = resolve(target, from: path), exists(file) else {
                    return "\(path):\(line): \(target) leads to no file of the repository"
                }
                guard let mark = target.firstIndex(of: "#") else { return nil }
                let anchor = String(target[mark...].dropFirst())
                return pages[file]?.anchors.contains(anchor) == true
                    ? nil : "\(path):\(line): \(file) has no heading for #\(anchor)"
            }
        }
    }

    static func pagesOfTheRepository() throws -> [String: Page] {
        let paths = ["README.md"] + HabitTests.folders.flatMap(Repository.paths).filter { $0.hasSuffix(".md") }
        return Dictionary(uniqueKeysWithValues: try paths.map { ($0, Page(try Repository.text(of: $0))) })
    }

    @Test func everyLinkLeadsSomewhere() throws {
        let pages = try Self.pagesOfTheRepository()
        #expect(pages.values.map(\.links.count).reduce(0, +) > 100, "this test no longer finds the links")
        expectNone(
            Self.problems(in: pages) {
                FileManager.default.fileExists(atPath: Repository.root.appending(path: $0).path)
            }
        )
    }

    @Test func indexListsEveryPageOfTheManual() throws {
        let listed = Page(try Repository.text(of: Self.index)).links.map { Self.resolve($0.target, from: Self.index) }
        expectNone(
            Repository.paths(below: "agents/docs")
                .filter { $0.hasSuffix(".md") && $0 != Self.index && !listed.contains($0) }
                .map { "\(Self.index) does not link to \($0)" }
        )
    }

    private static func problems(inPlanted text: String) -> [String] {
        let other = "# Title\n## 1. Use `--accept`, or not\n## Limits\n## Limits\n```\n# comment\n```\n"
        let pages = ["a/page.md": Page("# Here\n" + text), "b/other.md": Page(other)]
        return problems(in: pages) { pages[$0] != nil || ["b", "b/figure.svg"].contains($0) }
    }

    @Test(arguments: [
        "[x](other.md)", "[x](#title)", "[x](../b/other.md#here)", "[x](../b/other.md#comment)",
        "[x](../b/other.md#limits-2)", "[x](../../b/other.md)", "[x](/b/other.md)", "![x](figure.svg)",
        "[`x`](gone.md) and `y`", "[two\nlines](gone.md)", "[x]: gone.md", "[x](../b/figure.svg#title)",
    ])
    func plantedLinkIsFound(text: String) {
        #expect(Self.problems(inPlanted: text).count == 1)
    }

    @Test(arguments: [
        "[x](#here)", "[x](./page.md#here)", "[x](../b/other.md#1-use---accept-or-not)", "[x](../b/other.md#limits-1)",
        "![x](../b/figure.svg \"title\")", "[x](../b)", "[x](https://example.org/gone.md)", "`a[1](gone.md)`",
        "``a[1](b:)`` and ``c[2](d)``", "```\n[x](gone.md)\n```",
    ])
    func soundLinkPasses(text: String) {
        #expect(Self.problems(inPlanted: text) == [])
    }
}
