import Foundation
import Testing

/// Messages are for people: code decides by a `Reason`, so that any message may be reworded.
struct MessageTests {
    /// The one file that reads what earlier releases stored or answered as text.
    static let reader = "Sources/Model/ClusterModel/LegacyMessages.swift"
    /// These parse what other programs print, or files of other systems.
    static let foreign = [
        "Sources/System/", "Sources/Client/ForeignJobs/", "Sources/Features/Scans/ScanReport.swift",
        "Sources/Client/ClusterSetup/SSH/SSHFailure.swift",
    ]

    private static let message = #"([mM]essage|[sS]entence|[rR]eason|\.what|\.exit)\??"#
    private static let patterns = [
        // A message is searched for words, or compared with them; punctuation is only layout.
        message + #"\.(contains|hasPrefix|hasSuffix|starts)\((\w+: )?("[^"\\\n]*[A-Za-z]|[A-Z]\w*\.)"#,
        message + #" [!=]= "[^"\\\n]*[A-Za-z]"#,
        // A message is taken apart.
        message + #"\.(split|firstRange|firstMatch|wholeMatch)\b"#,
        // Any text is searched for the beginning of a sentence.
        #"\.(contains|hasPrefix|firstRange)\((of: )?"[A-Z][a-z]+ "#,
    ]

    static func problems(in file: Repository.File) throws -> [String] {
        guard !file.isGenerated, file.path != reader, !foreign.contains(where: file.path.hasPrefix) else { return [] }
        // Swift's own Regex is too slow for all sources in a debug build.
        let expression = try NSRegularExpression(pattern: patterns.joined(separator: "|"))
        func matches(_ text: String) -> Bool {
            expression.firstMatch(in: text, range: NSRange(location: 0, length: text.utf16.count)) != nil
        }
        guard matches(file.text) else { return [] }
        return file.lines.enumerated().filter { !$1.drop { $0 == " " }.hasPrefix("//") && matches(String($1)) }
            .map { "\(file.path):\($0.offset + 1): matches on a message: give it a Reason, and test the code" }
    }

    @Test func noCodeMatchesOnAMessage() throws {
        for file in try Repository.files(below: "Sources", suffix: ".swift") { expectNone(try Self.problems(in: file)) }
    }

    @Test(arguments: [
        #"if failure.message.contains("belongs to job") {"#,
        #"decision.sentence.hasPrefix("Node \(name) is lost")"#,
        #"word?.message.contains(TLSError.expiryWords) == true"#,
        #"let isPlain = job.message == "Runs.""#,
        #"let words = sentence.split { !$0.isLetter }"#,
        #"let nodes = line.hasPrefix("Job '") ? [] : all"#,
    ])
    func aMatchIsFoundOutsideOfTheReader(line: String) throws {
        #expect(try Self.problems(in: .init(path: "Sources/RPC/A/A.swift", text: line)).count == 1)
        #expect(try Self.problems(in: .init(path: Self.reader, text: line)).isEmpty)
    }

    @Test(arguments: [
        #"failure.reason.code == .nameTaken"#,
        #"reason.hasSuffix(".") ? reason : reason + ".""#,
        #"subject.hasPrefix("user/")"#,
        #"// message.contains("a comment")"#,
    ])
    func codesAndPunctuationPass(line: String) throws {
        #expect(try Self.problems(in: .init(path: "Sources/RPC/A/A.swift", text: line)).isEmpty)
    }
}
