import JobFile
import JobModel
import Testing

struct JobFilesTests {
    private static let digest = String(repeating: "a", count: 64)

    static let whole: Sketch = [
        "name": "a", "image": ["ociArchive": "/i.tar", "sha256": .scalar(digest, isQuoted: false)],
        "resources": ["disk": "3GiB"], "attended": true, "envFile": ["one.env", "two.env"], "env": ["A": "own"],
        "mounts": [["source": "/data", "target": "/data"]], "pull": "always", "registryLogin": "hub",
        "files": [
            ["from": "tool", "to": "/bin/tool", "executable": true], ["from": "inputs", "to": "/in"],
            [
                "from": "https://example.org/a.tgz", "to": "/in", "unpack": true, "login": "web",
                "sha256": .scalar(digest, isQuoted: false),
            ],
            ["from": "s3://bucket/a b", "to": "/b", "login": "s3"], ["folder": true, "to": "/work"],
            ["text": "${A}", "to": "/etc/conf", "template": true],
        ],
        "secrets": ["word", ["name": "db", "env": "PGPASSWORD"], ["name": "key", "to": "/key"]],
        "output": [
            "to": "s3://bucket/out/", "paths": ["/work", ["path": "/r/*.csv", "optional": true]], "login": "s3",
        ],
    ]

    private func parse(_ node: DocumentNode) throws -> JobSpecification {
        try JobSpecificationParser.parse(node, folder: "/home/ada", now: .epoch)
    }

    @Test func keysAreReadAndWrittenBack() throws {
        let job = try parse(Self.whole.node)
        #expect(job.files.secretNames == ["db", "hub", "key", "s3", "web", "word"])
        #expect(job.files.secrets.map(\.target) == ["/run/secrets/word", nil, "/key"])
        #expect(job.files.inputs.first?.source == .upload(path: "/home/ada/tool"))
        #expect(job.files.output?.destination.appending("3").description == "s3://bucket/out/3")
        #expect(job.files.output?.paths == ["/work", "/r/*.csv"])
        #expect(job.files.output?.requiredPaths == ["/work"])
        #expect(try parse(job.document) == job)
        let plain: Sketch = ["name": "a", "image": "/i", "pull": "newer", "files": .list([])]
        #expect(try !parse(plain.node).hasFiles, "an older agent can run it")
    }

    @Test func mistakesAreTold() {
        let cases: [(String, Sketch, String)] = [
            ("files", ["from": "a"], "write `to` and one of"),
            ("files", ["from": "a", "text": "b", "to": "/a"], "write `to` and one of"),
            ("files", ["from": "a", "to": "/data/a"], "/data"),
            ("files", [["from": "a", "to": "/a"], ["text": "b", "to": "/a"]], "/a is the destination of two"),
            ("files", ["from": "ftp://example.org/a", "to": "/a"], "https://HOST/PATH"),
            ("files", ["from": "https://example.org:99999/a", "to": "/a"], "port is 99999"),
            ("files", ["from": "https://ada:hunter2@example.org/a", "to": "/a"], "a user only in `login`"),
            ("files", ["from": "s3://bucket/folder/", "to": "/a", "login": "s3", "unpack": true], "no effect"),
            ("files", ["from": "s3://minio:9000/bucket/a", "to": "/a"], "this URL is not supported"),
            ("files", ["from": "a", "to": "/a", "sha256": "abc"], "64"),
            ("files", ["text": "a", "to": "/a", "unpack": true], "has no effect here"),
            ("secrets", ["../a"], "secret"), ("secrets", [["name": "a", "env": "A=B"]], "or contain ="),
            ("secrets", [["name": "a", "to": "/work/key"]], "stored unencrypted"),
            ("output", ["to": "out", "paths": ["/a/x", "/b/x"]], "two paths would be stored"),
            ("output", ["to": "out", "paths": ["/a", "/a/b"]], "leave it out"),
            ("output", ["to": "out", "paths": [["required": true]]], "name the path"),
            ("output", ["to": "out", "paths": [["path": "/a", "required": true, "optional": true]]], "contradicts"),
            ("output", "https://example.org", "write a folder"), ("pull", "sometimes", "missing"),
        ]
        for (key, value, words) in cases {
            let error = #expect(throws: DocumentProblems.self) { try parse(Self.whole.with(key, value).node) }
            #expect(error?.description.contains(words) == true, "\(words)")
            #expect(error?.description.contains("hunter2") == false)
        }
    }

    @Test func attachmentsAreMergedIntoTheJob() throws {
        var job = try parse(Self.whole.node)
        #expect(job.missingAttachment == "/home/ada/tool")
        job.attach { need, path in
            need == .variables
                ? .variables(["A", "B"].map { .init(name: $0, value: path) })
                : .upload(digest: Self.digest, isFolder: path.hasSuffix("inputs"), isExecutable: false)
        }
        #expect(job.missingAttachment == nil && job.files.uploadDigests.count == 3)
        #expect(job.environment.map(\.value) == ["own", "/home/ada/two.env"])
        #expect(job.files.inputs.prefix(2).map { [$0.unpacks, $0.isExecutable] } == [[false, true], [true, false]])
        #expect(try parse(job.document) == job, "a restart needs nothing of the submitting machine")
    }

    @Test func aTemplateTakesOnlyVariablesInBraces() throws {
        func filled(_ text: String) throws -> String {
            let variables = ["A": "${B}", "LONG": String(repeating: "x", count: 1 << 20)]
            return String(decoding: try InputFile.expandTemplate(Array(text.utf8), with: variables), as: UTF8.self)
        }
        #expect(try filled("${A} $A $${A} ${A:-x} ${} $$ ${A") == "${B} $A ${A} ${A:-x} ${} $$ ${A")
        #expect(#expect(throws: TemplateError.self) { try filled("${B}") }?.description.contains("variable B") == true)
        #expect(throws: TemplateError.self) { try filled(String(repeating: "${LONG}", count: 17)) }
    }
}
