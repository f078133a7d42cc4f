import JobFile
import JobModel
import Testing
import YAML

@testable import JobClient
@testable import godwit

struct ProjectTests {
    private static let image = DatasetID(rawValue: "ada~a-image")

    private func read(_ text: String) throws -> DocumentNode { try YAMLDocument.read(Array(text.utf8)) }

    private func job(_ text: String) throws -> JobSpecification {
        try JobSpecificationParser.parse(read(text), folder: "/home", now: .epoch)
    }

    private func replacing(_ text: String, with images: [DocumentWithBuilds.Image?]) throws -> String {
        try #require(try DocumentWithBuilds(read(text), folder: "/home", now: .epoch)).text(with: images)
    }

    @Test(arguments: [
        ("My Thesis (final)", "my-thesis-final"), ("研究", "project"),
        (String(repeating: "a", count: 39) + "_b", String(repeating: "a", count: 39)),
    ])
    func anyFolderHasAName(folder: String, name: String) throws {
        #expect(try Project(folderName: folder, fetching: []).name == name)
    }

    @Test func fetchedPathsStayInsideTheProject() throws {
        let project = try Project(folderName: "a", fetching: ["./out/", "out/x", "*.csv", "outer"])
        #expect(project.fetchedPaths == ["*.csv", "out", "outer"])
        for path in ["/out", "../out", "a/../..", ".", ""] {
            #expect(throws: SubmissionFailure.self) { try Project(folderName: "a", fetching: [path]) }
        }
    }

    @Test func replacingTheImageChangesNothingElse() throws {
        let rest = """
            name: a
            command:
              - echo
              - a, b [c] {d}
              - "-"
              - 010
              - |
                two
                lines
            env: {EMPTY: , WORD: no, TIME: 12:30}
            timeLimit: 01:00:00
            secrets: [{name: s, mode: 0444}]

            """
        let text = try replacing(rest + "image: {build: .}", with: [.version(DatasetVersionID(Self.image, 2))])
        #expect(try job(text) == job(rest + "image: {dataset: ada~a-image@2}"))
    }

    @Test func eachJobOfAWorkflowWaitsForItsOwnBuild() throws {
        let file = """
            workflow: w
            jobs:
              - {name: last, image: {build: x}, after: first}
              - {name: plain, image: alpine}
              - {name: first, image: {build: y}}
            """
        let awaited = DocumentWithBuilds.Image.awaited(Self.image, job: JobID(rawValue: "b1"))
        let text = try replacing(file, with: [awaited, .version(DatasetVersionID(Self.image, 1))])
        let jobs = try #require(try Workflow(read(text), folder: "/", now: .epoch)).jobs
        #expect(jobs.first { $0.name == "w.last" }?.after.map(\.job) == ["w.first", "b1"])
        #expect(jobs.first { $0.name == "w.first" }?.imageDataset == DatasetReference(Self.image, 1))
    }

    @Test func aProjectsJobStoresItsResultsAtTheirPaths() throws {
        var project = ProjectJob(folder: "/project", code: DatasetVersionID(DatasetID(rawValue: "c"), 3), name: "a-1")
        project.results = (DatasetID(rawValue: "r"), ["a/out", "b/out"])
        let job = try job(project.text(completing: read("command: [make]")))
        #expect(job.image == .unbuilt)
        #expect(job.outputPrefix == "/project")
        #expect(job.files.output?.isAlwaysStored == true)
        #expect(job.files.output?.requiredPaths == ["/project/a/out", "/project/b/out"])
        #expect(job.checkpoint.recovery == .restore)
    }

    @Test func aRemedyNamesTheOptionsOfRun() {
        let text = RunOptions.namingFlags(in: "Raise `resources.memory`, `timeLimit` or `resources.disk`.")
        #expect(text == "Raise `--memory`, `--time-limit` or `resources.disk`.")
    }

    @Test(arguments: [
        ["--project", ".", "python", "train.py"], ["--project", ".", "--"], ["--project", ".", "alpine"],
        ["--fetch", "out", "alpine"], ["--project", "/no/such/folder", "--", "make"],
        ["--project", ".", "--fetch", "../out", "--", "make"],
    ])
    func aWrongCommandLineIsRefused(words: [String]) async {
        #expect(await execute(["run"] + words).status == .usage)
    }

    @Test(arguments: [
        ForeignJobTests.Case("services:\n  a: {build: web}\n", "build: ./web", "!differs"),
        .init("services:\n  a: {build: {target: dev, args: [A=1]}}\n", "target: dev", "args: {A: \"1\"}", "!differs"),
        .init("services:\n  a: {image: x, build: {context: .., dockerfile: D}}\n", "file: D", "not pushed", "!differs"),
        .init("services:\n  a: {image: x}\n  b: {image: x, build: ./b}\n", "!image: x", "!differs"),
        .init("services:\n  a: {build: {ssh: [default]}}\n", "differs (secrets)"),
        .init("services:\n  a: {image: x}\n  b: {image: x, build: {ssh: [a]}}\n", "services.b.build.ssh"),
        .init(
            "services:\n  a: {build: {secrets: [{source: s, target: id}]}}\nsecrets: {s: {file: ./s.txt}}\n",
            "to: /run/secrets/id",
            "godwit secret set s",
            "!differs"
        ),
    ])
    func composeBuildsAreConverted(one: ForeignJobTests.Case) async {
        let run = await execute("job", "convert", "--service", "-", input: one.file)
        one.check(run.output + run.diagnostics)
        #expect(run.status == .success)
    }

    @Test func anInlineDockerfileIsRefused() async {
        let run = await execute("job", "convert", "-", input: "services:\n  a: {build: {dockerfile_inline: FROM a}}\n")
        #expect(run.status != .success)
        #expect(run.diagnostics.contains("save this text as a file"))
    }
}
