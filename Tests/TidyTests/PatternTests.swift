import Foundation
import Testing

/// Swift's `Regex` backtracks and cannot be cancelled, so one slow pattern lets a user's text hang an agent.
///
/// Each literal in `Sources` is tried on texts that repeat its own parts. One whose input is short by construction is
/// exempt if the line before it says why: `// Bounded: ...`. Users' own patterns go through `BoundedRegex`.
struct PatternTests {
    private struct Literal {
        var place: String
        var pattern: String
        /// Whether it is tried only at the start of the text.
        var isAnchored: Bool
    }

    private static func literals(in file: Repository.File) -> [Literal] {
        let literal = /(wholeMatch\(of: |prefixMatch\(of: |[:=,] |\()\/((?:\\.|[^\/\\ *])(?:\\.|[^\/\\])*)\//
        let lines = file.lines
        let candidates = lines.indices.filter { index in
            let bytes = lines[index].utf8
            return zip(bytes, bytes.dropFirst()).contains { "( ".utf8.contains($0) && $1 == UInt8(ascii: "/") }
                && !bytes.drop { $0 == 32 }.starts(with: "//".utf8)
        }
        guard !candidates.isEmpty else { return [] }
        // Quotes in a literal confuse `SwiftText`, but only after the literal's first slash.
        return candidates.filter { $0 == 0 || !lines[$0 - 1].contains("// Bounded: ") }.flatMap { index in
            let line = lines[index]
            let code = Array(SwiftText(String(line)).code.utf8)
            return line.matches(of: literal).filter { match in
                code[line.utf8.distance(from: line.startIndex, to: match.1.endIndex)] == UInt8(ascii: "/")
            }.map {
                Literal(place: "\(file.path):\(index + 1)", pattern: String($0.2), isAnchored: $0.1.contains("Match"))
            }
        }
    }

    /// Pairs of a beginning and a part to repeat, made from a text that resembles a match.
    private static func attacks(on pattern: String) -> [(start: String, part: String)] {
        let samples: [Character: String] = [
            "s": " ", "S": "a", "w": "a", "d": "1", "n": "\n", "t": "\t", "e": "\u{1B}",
        ]
        let piece = /\\(.)|\[(\^?)\\?(.)(?:\\.|[^\]\\])*\]|\(\?:|\{[\d,]+\}|[()*+?|^$]|(.)/
        let sample = pattern.matches(of: piece).map { match in
            if let escaped = match.1?.first { return samples[escaped] ?? String(escaped) }
            if let first = match.3 { return match.2 == "^" ? "a" : String(first) }
            return String(match.4 ?? "")
        }.joined()
        let starts = (1..<min(sample.count, 16) + 1).map { String(sample.prefix($0)) }
        let characters = Set(sample + " \na").sorted().map(String.init)
        return (characters + starts).map { ("", $0) } + starts.map { ($0, String($0.suffix(1))) }
    }

    private static func problem(of literal: Literal) -> String? {
        // Text in a multi-line string can look like a literal.
        guard let regex = try? Regex(literal.pattern) else { return nil }
        // The thread's CPU time does not depend on the machine's load.
        func seconds(_ attack: (start: String, part: String), length: Int) -> Double {
            func now() -> Double {
                var time = timespec()
                clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
                return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
            }
            let text = attack.start + String(repeating: attack.part, count: length / attack.part.count) + "\u{1}"
            let start = now()
            _ = literal.isAnchored ? text.wholeMatch(of: regex) != nil : text.matches(of: regex).isEmpty
            return now() - start
        }
        let slow = attacks(on: literal.pattern).first { attack in
            // An exponential search would never end on the longer texts.
            if stride(from: 12, through: 96, by: 4).contains(where: { seconds(attack, length: $0) > 0.1 }) {
                return true
            }
            let short = seconds(attack, length: 1000)
            guard short > 0.001 else { return false }
            // Eight times the text takes 8 times as long if the search is linear, and 64 times if it is quadratic.
            return (1...3).allSatisfy { _ in seconds(attack, length: 4000) > 24 * seconds(attack, length: 500) }
        }
        return slow.map {
            "\(literal.place): /\(literal.pattern)/ is not linear on \($0.start.debugDescription) followed by many "
                + "\($0.part.debugDescription); rewrite it, or split the text first"
        }
    }

    @Test func patternsTakeLinearTime() throws {
        let files = try Repository.files(below: "Sources", suffix: ".swift").filter { !$0.isGenerated }
        let literals = files.flatMap(Self.literals)
        #expect(literals.count >= 10, "this test no longer finds the patterns")
        expectNone(literals.compactMap(Self.problem))
    }

    @Test func noPatternIsCompiledAtRunTime() throws {
        let words = [" Regex(", "(Regex(", "NSRegularExpression", ".regularExpression", "regcomp("]
        for file in try Repository.files(below: "Sources", suffix: ".swift") where !file.isGenerated {
            // Few files have such words at all, and looking for them is quicker than reading.
            guard words.contains(where: { (word: String) in strstr(file.text, word) != nil }) else { continue }
            let code = SwiftText(file.text).code
            expectNone(words.filter { code.contains($0) }.map { "\(file.path): \($0): use BoundedRegex" })
        }
    }

    @Test(arguments: [
        (#"text.firstMatch(of: /\n\s*requires-python\s*=/)"#, true),
        (#"text.contains(/\ndynamic\s*=\s*\[[^\]]*["']dependencies/)"#, true),
        (#"text.wholeMatch(of: /(a+)+b/)"#, true),
        (#"text.firstMatch(of: /\n[ \t]*requires-python/)"#, false),
    ])
    func plantedPatternIsFound(line: String, isSlow: Bool) throws {
        let literal = try #require(Self.literals(in: .init(path: "a.swift", text: line)).first)
        #expect((Self.problem(of: literal) != nil) == isSlow)
    }
}
