import JobFile
import JobModel
import Testing

@testable import godwit

/// What people read about the keys of a job file is the list that the parser has.
struct JobFileTests {
    @Test func helpIsAsRecorded() async throws {
        let run = await execute("help", "job-file")
        #expect(run.status == .success && run.diagnostics.isEmpty)
        for key in JobKey.all + JobKey.stack { #expect(run.output.contains("\n  \(key.path)  "), "\(key.path)") }
        for line in lines(run.output) { #expect(line.count <= 100 && line.last != " ", "\(line)") }
        try expectGolden(run.output, "help-job-file.txt")
    }

    @Test func theCommandsThatTakeAJobFilePointThere() async {
        for words in [["--help"], ["job", "submit", "--help"], ["job", "plan", "--help"]] {
            #expect(await execute(words).output.contains("godwit help job-file"), "\(words)")
        }
    }

    /// `GODWIT_RECORD=1` writes the tables anew.
    @Test func theArticleHasTheKeys() throws {
        let path = "\(repository)/agents/docs/reference/job-file.md"
        let article = try String(decoding: File.read(path), as: UTF8.self)
        let expected = withTables(article)
        if environment("GODWIT_RECORD") == "1" { try File.replace(path, with: Array(expected.utf8)) }
        let written = try String(decoding: File.read(path), as: UTF8.self)
        #expect(written == expected, "run the test with GODWIT_RECORD=1 and commit the article")
        for topic in JobKey.Topic.allCases { #expect(written.contains("\n## \(topic.rawValue)\n\n\(topic.summary)")) }
    }

    // MARK: Pages

    /// The article with the table below each heading that has one.
    private func withTables(_ article: String) -> String {
        var tables = ["Value formats": ["| kind | written as |", "|---|---|"]]
        tables["Value formats"]? += JobKey.valueSyntaxHelp.map { "| \($0) | \($1) |" }
        func keyTable(_ title: String, _ keys: [JobKey]) -> [String] {
            ["| \(title) | value | default | effect |", "|---|---|---|---|"]
                + keys.map {
                    "| `\($0.path)` | \($0.value) | \($0.defaultText.isEmpty ? "-" : $0.defaultText) | \($0.helpText) |"
                }
        }
        for topic in JobKey.Topic.allCases { tables[topic.rawValue] = keyTable("key", topic.keys) }
        tables["Stacks"] = keyTable("key of a stack", JobKey.stack)
        var result: [String] = []
        var table: [String]?
        for line in lines(article) {
            if line.hasPrefix("## ") { table = tables[String(line.dropFirst(3))] }
            guard line.hasPrefix("|"), let rows = table else {
                result.append(line)
                continue
            }
            result += rows
            // The other rows of the old table go.
            table = []
        }
        return result.joined(separator: "\n")
    }
}
