import JobFile
import JobModel
import Testing

struct ImageBuildTests {
    private static let job: Sketch = ["name": "a", "image": ["build": "app", "args": ["A": "1"]]]

    private func builds(_ document: Sketch) throws -> DocumentWithBuilds {
        try #require(try DocumentWithBuilds(document.node, folder: "/home", now: .epoch))
    }

    @Test(arguments: [
        ("app", ImageBuild.Source.folder("/home/app")), ("./a@1", .folder("/home/a@1")),
        ("ada~a@1", .dataset(DatasetVersionID(DatasetID(rawValue: "ada~a"), 1))),
        ("https://example.org/a.git#v1", .git("https://example.org/a.git#v1")),
    ])
    func theSourceIsKnownByItsSpelling(text: String, source: ImageBuild.Source) throws {
        let file = try builds(Self.job.with("image", ["build": .scalar(text, isQuoted: true)]))
        #expect(file.builds.map(\.build.source) == [source])
    }

    @Test func onlyJobsThatRunOnceAwaitTheirBuilds() throws {
        #expect(try builds(Self.job).canAwaitBuilds)
        #expect(try builds(["workflow": "w", "jobs": [Self.job]]).canAwaitBuilds)
        #expect(try !builds(Self.job.with("schedule", "@daily")).canAwaitBuilds)
        #expect(try !builds(["workflow": "w", "schedule": "@daily", "jobs": [Self.job]]).canAwaitBuilds)
        #expect(try !builds(["service": "a", "image": ["build": "."]]).canAwaitBuilds)
        #expect(try !builds(["function": "a", "image": ["build": "."]]).canAwaitBuilds)
    }

    @Test func aMistakeIsReportedAtItsKey() {
        let mistakes: [(path: String, image: Sketch)] = [
            ("image.registry", ["build": ".", "registry": "alpine"]), ("image.file", ["build": ".", "file": "../a"]),
            ("image.target", ["registry": "alpine", "target": "a"]), ("image.login", ["build": ".", "login": "a"]),
            ("image.follow", ["build": "https://example.org/a", "follow": true]),
            ("image.build", ["build": "https://ada:hunter2@example.org/a"]),
            ("image.resources.memory", ["build": ".", "resources": ["memory": "much"]]),
        ]
        for (path, image) in mistakes {
            let problems = #expect(throws: DocumentProblems.self) {
                try JobSpecificationParser.parse(Self.job.with("image", image).node, folder: "/", now: .epoch)
            }
            #expect(problems?.problems.map(\.path) == [path])
        }
    }
}
