import Foundation
import Testing

/// Habits that we agreed on and that no compiler holds.
struct HabitTests {
    static let folders = ["Sources", "Tests", "agents", "proto", "integration", ".ci", ".github"]

    // MARK: Nothing is left for later

    // Spelled in pieces, so that this file does not find itself.
    private static let marks = ["TO" + "DO", "FIX" + "ME", "XX" + "X", "HA" + "CK"]

    static func problems(ofMarksIn path: String, text: String) -> [String] {
        text.split(separator: "\n", omittingEmptySubsequences: false).enumerated().flatMap { number, line in
            marks.filter { mark in line.contains(mark) && line.matches(of: /[A-Za-z]+/).contains { $0.0 == mark[...] } }
                .map { "\(path):\(number + 1): \($0): finish it, or open an issue" }
        }
    }

    @Test func nothingIsLeftForLater() throws {
        for folder in Self.folders {
            for file in Repository.textFiles(below: folder) where !file.isGenerated {
                expectNone(Self.problems(ofMarksIn: file.path, text: file.text))
            }
        }
    }

    // MARK: A file tells one story

    static let mostLines = 700

    static func problems(ofLengthIn file: Repository.File) -> [String] {
        let count = file.lines.count
        guard !file.isGenerated, count > mostLines else { return [] }
        return ["\(file.path): \(count) lines; a file tells one story in at most \(mostLines)"]
    }

    @Test func filesTellOneStory() throws {
        for file in try Repository.files(below: "Sources", suffix: ".swift") {
            expectNone(Self.problems(ofLengthIn: file))
        }
    }

    // MARK: Comments are no wider than code

    /// Lines of comment beyond the formatter's 120 columns, which it leaves alone.
    static func problems(ofWidthIn path: String, text: String) -> [String] {
        text.split(separator: "\n", omittingEmptySubsequences: false).enumerated()
            .filter {
                $0.element.utf8.count > 120 && $0.element.count > 120 && $0.element.drop { $0 == " " }.hasPrefix("//")
            }
            .map { "\(path):\($0.offset + 1): a comment of \($0.element.count) columns; break it at 120" }
    }

    @Test func commentsAreNoWiderThanCode() throws {
        let widest = "  // " + String(repeating: "a", count: 115)
        #expect(Self.problems(ofWidthIn: "x", text: "\(widest)\n\(widest)a").count == 1)
        for folder in ["Sources", "Tests", "integration"] {
            for file in try Repository.files(below: folder, suffix: ".swift") where !file.isGenerated {
                expectNone(Self.problems(ofWidthIn: file.path, text: file.text))
            }
        }
    }

    // MARK: Scripts stop at the first error

    /// What is wrong with a script; a file that is none has no problems.
    static func problems(inScript path: String, text: String, isExecutable: Bool) -> [String] {
        let lines = text.split(separator: "\n", maxSplits: 15, omittingEmptySubsequences: false)
        guard let first = lines.first, first.wholeMatch(of: /#!.*\b(?:ba|da|z)?sh\b.*/) != nil else { return [] }
        var found: [String] = []
        if first != "#!/usr/bin/env bash" { found.append("\(path): must start with #!/usr/bin/env bash") }
        // The first thing a script does; comments may stand before.
        let start = lines.dropFirst().first { !$0.hasPrefix("#") && !$0.allSatisfy(\.isWhitespace) }
        if start != "set -euo pipefail" { found.append("\(path): its first command must be set -euo pipefail") }
        if !isExecutable { found.append("\(path): is not executable") }
        return found
    }

    @Test func scriptsStopAtTheFirstError() throws {
        var scripts = 0
        for file in ["agents", "integration", "proto", ".ci"].flatMap(Repository.textFiles)
        where file.text.hasPrefix("#!") {
            scripts += 1
            let isExecutable = FileManager.default.isExecutableFile(
                atPath: Repository.root.appending(path: file.path).path
            )
            expectNone(Self.problems(inScript: file.path, text: file.text, isExecutable: isExecutable))
        }
        #expect(scripts >= 5, "the scripts have moved; this test no longer finds them")
    }

    // MARK: Unit tests wait for events, not for time

    /// Sleeps of a test.
    ///
    /// What another process or the kernel does can only be polled for: such a line says what it polls, `// polls: ...`.
    static func problems(ofSleepsIn path: String, text: String) -> [String] {
        let source = text.split(separator: "\n", omittingEmptySubsequences: false)
        return SwiftText(text).lines.enumerated().compactMap { number, line in
            guard line.contains("sleep"), source[number].firstMatch(of: /\/\/ polls: \w+/) == nil else { return nil }
            return line.firstMatch(of: /(?:^|[^.\w])(?:sleep|usleep|nanosleep)\s*\(|\b(?:Task|Thread)\s*\.\s*sleep\b/)
                .map {
                    "\(path):\(number + 1): '\($0.0)': wait for the event, or say at its end what it polls: // polls: ..."
                }
        }
    }

    @Test func unitTestsDoNotSleep() throws {
        for file in try Repository.files(below: "Tests", suffix: ".swift") {
            expectNone(Self.problems(ofSleepsIn: file.path, text: file.text))
        }
    }

    // MARK: What the compiler does not prove, the thread sanitizer watches

    /// Places where source text vouches itself for what threads share.
    static func problems(ofVouchingIn path: String, text: String) -> [String] {
        // Few files have such words at all, and looking for them is quicker than reading.
        guard text.contains("@unchecked") || text.contains("nonisolated(unsafe)") else { return [] }
        return SwiftText(text).lines.enumerated().compactMap { number, line in
            line.firstMatch(of: /@unchecked\s+Sendable|nonisolated\(unsafe\)/).map {
                "\(path):\(number + 1): '\($0.0)': let the compiler prove it, or name the module's tests in `watched` of integration/stages/stages.bash"
            }
        }
    }

    @Test func onlyWatchedModulesVouchForThreads() throws {
        let script = try Repository.text(of: "integration/stages/stages.bash")
        let tests = try #require(script.firstMatch(of: /watched='([^']+)'/)).1.split(separator: " ")
        let watched = Set(tests.map { String($0.dropLast("Tests".count)) })
        for file in try Repository.files(below: "Sources", suffix: ".swift") where !file.isGenerated {
            guard let module = file.path.split(separator: "/").dropFirst(2).first.map(String.init),
                !watched.contains(module)
            else { continue }
            expectNone(Self.problems(ofVouchingIn: file.path, text: file.text))
        }
    }

    // MARK: Exit tests hang

    /// Uses of exit tests.
    ///
    /// The library's thread for them waits for any child and spins for ever on one that another test has not reaped
    /// yet.
    static func problems(ofExitTestsIn path: String, text: String) -> [String] {
        SwiftText(text).lines.enumerated().filter { $0.element.contains("processExitsWith") }.map {
            "\(path):\($0.offset + 1): an exit test hangs beside tests with children: start this program again instead, as KillTests does"
        }
    }

    @Test func thereAreNoExitTests() throws {
        for file in try Repository.files(below: "Tests", suffix: ".swift") {
            expectNone(Self.problems(ofExitTestsIn: file.path, text: file.text))
        }
    }

    // MARK: The checks themselves

    @Test func plantedHabitsAreFound() {
        #expect(Self.problems(ofMarksIn: "x", text: "a\n// " + "TO" + "DO: later").count == 1)
        #expect(Self.problems(ofMarksIn: "x", text: "methodology of autoDOcking").isEmpty)
        let long = String(repeating: "\n", count: Self.mostLines)
        #expect(Self.problems(ofLengthIn: .init(path: "a.swift", text: long)).count == 1)
        #expect(Self.problems(ofLengthIn: .init(path: "a.pb.swift", text: long)).isEmpty)
        #expect(Self.problems(ofSleepsIn: "x", text: "try await Task.sleep(for: .seconds(1))").count == 1)
        #expect(Self.problems(ofSleepsIn: "x", text: "usleep(10)").count == 1)
        #expect(Self.problems(ofSleepsIn: "x", text: "usleep(10) // polls:").count == 1)
        #expect(Self.problems(ofSleepsIn: "x", text: "usleep(10)  // polls: the exit of a process").isEmpty)
        #expect(Self.problems(ofVouchingIn: "x", text: "final class A: @unchecked Sendable {}").count == 1)
        #expect(Self.problems(ofVouchingIn: "x", text: "// @unchecked Sendable").isEmpty)
        #expect(Self.problems(ofExitTestsIn: "x", text: "await #expect(processExitsWith: .success) {}").count == 1)
        #expect(Self.problems(ofExitTestsIn: "x", text: "// processExitsWith\n\"processExitsWith\"").isEmpty)
        #expect(Self.problems(ofSleepsIn: "x", text: "run(\"sleep(1)\") // sleep(2)\nclock.sleep(3)").isEmpty)
    }

    @Test(arguments: [
        ("#!/usr/bin/env bash\n# What it does.\n\nset -euo pipefail\n", true, 0),
        ("#!/usr/bin/env bash\necho\n", true, 1),
        ("#!/usr/bin/env bash\nset -euo pipefail\n", false, 1), ("#!/bin/sh\nset -e\n", false, 3), ("plain", false, 0),
    ])
    func plantedScriptIsFound(text: String, isExecutable: Bool, count: Int) {
        #expect(Self.problems(inScript: "x", text: text, isExecutable: isExecutable).count == count)
    }
}
