import JobFile
import JobModel
import Testing

@testable import godwit

/// What people read about the keys of a job file is the list that the parser has.
struct JobFileTests {
    @Test func helpIsAsRecorded() async throws {
        let run = await execute("help", "job-file")
        #expect(run.status == .success && run.diagnostics.isEmpty)
        for key in JobKey.all { #expect(run.output.contains("\n  \(key.path)  "), "\(key.path)") }
        for line in lines(run.output) { #expect(line.count <= 100 && line.last != " ", "\(line)") }
        try expectGolden(run.output, "help-job-file.txt")
    }

    @Test func theCommandsThatTakeAJobFilePointThere() async {
        for words in [["--help"], ["job", "submit", "--help"], ["job", "plan", "--help"]] {
            #expect(await execute(words).output.contains("godwit help job-file"), "\(words)")
        }
    }

    /// `GODWIT_RECORD=1` writes the page anew.
    @Test func theManualPageIsMadeFromTheKeys() throws {
        let path = "\(repository)/agents/man/godwit-job.5"
        if environment("GODWIT_RECORD") == "1" { try File.replace(path, with: Array(manual.utf8)) }
        let shipped = try String(decoding: File.read(path), as: UTF8.self)
        #expect(shipped == manual, "run the test with GODWIT_RECORD=1 and commit agents/man/godwit-job.5")
    }

    /// `GODWIT_RECORD=1` writes the tables anew.
    @Test func theArticleHasTheKeys() throws {
        let path = "\(repository)/Sources/Model/JobFile/JobFile.docc/JobDocuments.md"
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
        tables["Value formats"]? += JobKey.values.map { "| \($0) | \($1) |" }
        for topic in JobKey.Topic.allCases {
            let keys = topic.keys
            tables[topic.rawValue] =
                ["| key | value | default | effect |", "|---|---|---|---|"]
                + keys.map {
                    "| `\($0.path)` | \($0.value) | \($0.standard.isEmpty ? "-" : $0.standard) | \($0.effect) |"
                }
        }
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

    private var manual: String {
        var page = [
            ".\\\" Made from the list of keys that the parser has (JobKey).", ".Dd December 18, 2026",
            ".Dt GODWIT-JOB 5", ".Os",
            ".Sh NAME", ".Nm godwit-job", ".Nd the format of job files", ".Sh DESCRIPTION",
            "A job file describes a job for", ".Xr godwit 1", "in YAML or JSON.",
            "Only a name and an image are required:",
            ".Bd -literal -offset indent",
        ]
        page += lines(JobKey.example).map(roff) + [".Ed", ".Pp", ".Ql godwit job plan Ar file"]
        page += ["checks a file and reports whether its deadline can be met."]
        page += [".Sh VALUE FORMATS", ".Bl -tag -width Ds"]
        for (kind, spellings) in JobKey.values { page += [".It \(kind)", roff(spellings)] }
        page.append(".El")
        for topic in JobKey.Topic.allCases {
            page.append(".Sh \(topic.rawValue.uppercased())")
            if !topic.summary.isEmpty { page.append(roff(topic.summary)) }
            page.append(".Bl -tag -width Ds")
            for key in topic.keys {
                page += [
                    ".It Cm \(key.path)",
                    roff(key.value) + (key.standard.isEmpty ? "." : "; default: \(roff(key.standard))."),
                ]
                page += [".br", roff(key.effect.prefix(1).uppercased() + key.effect.dropFirst()) + "."]
            }
            page.append(".El")
        }
        return (page + [".Sh SEE ALSO", ".Xr godwit 1 ,", ".Xr godwitd 8"]).joined(separator: "\n") + "\n"
    }

    /// Text as roff reads it; what stands between backticks becomes bold.
    private func roff(_ text: String) -> String {
        var result = ""
        var isCode = false
        for character in text {
            switch character {
            case "\\": result += "\\e"
            case "-": result += "\\-"
            case "`":
                isCode.toggle()
                result += isCode ? "\\fB" : "\\fR"
            default: result.append(character)
            }
        }
        return result
    }
}
