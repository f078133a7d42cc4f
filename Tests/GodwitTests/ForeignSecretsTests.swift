import JobFile
import JobModel
import Foundation
import Testing
import YAML

@testable import godwit

/// No converter puts the value of a variable where other users see it, and the program gets it all the same.
struct ForeignSecretsTests {
    private static let value = "hunter2 '${x}"

    private static func nomad(_ config: String, task: String = "", group: String = "") -> String {
        """
        job "a" {
          type = "batch"
          group "g" {
            \(group)
            task "t" {
              driver = "docker"
              env { WORD = "hunter2 '$${x}" }
              \(task)
              config {
                image = "alpine"
                entrypoint = ["printf", "%s|"]
                \(config)
              }
            }
          }
        }
        """
    }

    private static func kubernetes(_ arguments: String, job: String = "") -> String {
        let variables = """
            {name: WORD, value: "\(value)"}, {name: BOTH, value: "$(WORD)/$(JOB_COMPLETION_INDEX)"}
            """
        return ForeignJobTests.kubernetes(
            job: job,
            "env: [\(variables)], command: [printf, '%s|'], args: [\(arguments)]"
        )
    }

    /// With what the program prints as task 7.
    static let hidden: [(String, String)] = [
        (nomad(#"args = ["-p=${WORD}", "${NOMAD_TASK_DIR}", "${OTHER}"]"#), "-p=\(value)|/local|${OTHER}|"),
        (nomad(#"args = ["${WORD}${NOMAD_ALLOC_INDEX}"]"#, group: "count = 9"), "\(value)7|"),
        (nomad("", task: "template {\ndata = \"{{ env \\\"WORD\\\" }}\"\ndestination = \"secrets/a\"\n}"), "|"),
        (
            nomad(
                "",
                task: "artifact {\nsource = \"https://a.example/b?c=${NOMAD_META_K}\"\n}\nmeta { K = \"hunter2\" }"
            ), "|"
        ),
        (kubernetes("'$$$(WORD)', '${WORD}', $(WORD)$(WORD)"), "$\(value)|${WORD}|\(value)\(value)|"),
        (kubernetes("$(BOTH)", job: "completions: 9, completionMode: Indexed,"), "\(value)/7|"),
        (ForeignJobTests.compose(#"entrypoint: [printf, "%s|"], command: 'a "-p $WORD"'"#), "a|-p \(value)|"),
        (ForeignJobTests.compose(#"entrypoint: [printf, "%s|"], command: ["-p=${WORD:-b}"]"#), "-p=\(value)|"),
    ]

    static let shown = [
        nomad(#"work_dir = "/${WORD}""#), ForeignJobTests.compose("working_dir: /$WORD, environment: [WORD]"),
        nomad("", task: "artifact {\nsource = \"https://a.example/${WORD}/b\"\n}"),
    ]

    static var files: [String] { hidden.map(\.0) + shown }

    private func convert(_ file: String) async -> Run {
        await execute("job", "convert", "-", input: file, variables: ["WORD": Self.value])
    }

    @Test(arguments: hidden) func valuesReachOnlyTheProgram(file: String, prints: String) async throws {
        let run = await convert(file)
        var job = try JobSpecificationParser.parse(YAMLDocument.read(Array(run.output.utf8)), folder: "/", now: .epoch)
        var visible = job
        (visible.environment, visible.sensitiveFields) = ([], job.sensitiveFields.map { _ in "" })
        #expect(job.document.jsonText.contains("hunter2") && !visible.document.jsonText.contains("hunter2"))
        #expect(!run.output.contains("differs"), "\(run.output)")

        try job.applyEnvironment(with: job.environment + [.init(name: "GODWIT_TASK_INDEX", value: "7")])
        let (process, pipe) = (Process(), Pipe())
        (process.executableURL, process.arguments) = (URL(filePath: "/usr/bin/env"), job.command + job.arguments)
        process.environment = Dictionary(uniqueKeysWithValues: job.environment.map { ($0.name, $0.value) })
        process.standardOutput = pipe
        try process.run()
        let printed = String(decoding: try pipe.fileHandleForReading.readToEnd() ?? Data(), as: UTF8.self)
        process.waitUntilExit()
        #expect(printed == prints)
    }

    @Test(arguments: shown) func whatCannotBeHiddenMustBeAccepted(file: String) async {
        let output = await convert(file).output
        #expect(output.contains("differs (secrets)") && output.contains("other users would see the value of WORD"))
    }
}
