import JobFile
import JobModel
import Testing

struct StagingTests {
    static let whole: Sketch = [
        "name": "a", "image": "/i", "stdout": "/log", "stderr": "/errors", "annotation": "mine",
        "files": [["from": "file:///srv/in", "to": "/in"], ["from": "s3://b/in/", "to": "/more", "login": "reads"]],
        "stageOut": [
            ["from": "/out/a", "to": "/srv/a"], ["from": "/out/b", "to": "https://example.org/b?hunter2"],
            ["from": "/out/x*", "to": "s3://b", "prefix": "/out/x", "login": "writes"],
        ],
    ]

    private func parse(_ sketch: Sketch) throws(DocumentProblems) -> JobSpecification {
        try JobSpecificationParser.parse(sketch.node, folder: "/", now: .epoch)
    }

    @Test func pathsSecretsAndTokensAreKnownToTheCluster() throws {
        var job = try parse(Self.whole)
        #expect(job.files.stagedNodePaths.map { "\($0.path) \($0.isWritten)" } == ["/srv/in false", "/srv/a true"])
        #expect(job.files.secretNames == ["reads", "writes"] && job.sensitiveFields == ["hunter2"])
        job.sensitiveFields = [""]
        #expect(!job.document.jsonText.contains("hunter2"))
        job.sensitiveFields = ["hunter2"]
        #expect(try job == parse(Self.whole))
        #expect(
            try parse(["name": "a", "image": "/i", "files": ["from": "file:///a", "to": "/a"]]).requiredVersion == 10
        )
    }

    @Test func noMatchLeadsOutOfItsDestination() throws {
        let output = try #require(try parse(Self.whole).files.stageOut.last)
        #expect(output.names(for: "/out/x1/a") == ["1", "a"])
        #expect(output.names(for: "/out/x..") == nil && output.names(for: "/out/x") == nil)
    }

    @Test func bracesAndEmbeddedStarsBecomePlainPatterns() {
        #expect(ExtendedGlob.expand("*.{bai,csi}") == ["*.bai", "*.csi"])
        #expect(ExtendedGlob.expand("**.txt") == ["*.txt", "*/**/*.txt"])
        #expect(ExtendedGlob.expand("a/**/{b}") == ["a/**/{b}"])
        #expect(ExtendedGlob.expand(String(repeating: "{a,b}", count: 7)) == nil)
    }

    @Test func aPublicBucketNeedsNoLoginButNewAgents() throws {
        let job = try parse(["name": "a", "image": "/i", "files": ["from": "s3://lab:open/a", "to": "/a"]])
        #expect(job.requiredVersion == 11)
    }

    @Test func mistakesAreReported() {
        let cases: [(String, Sketch, String)] = [
            ("stageOut", ["from": "/a"], "write `from` and `to`"),
            ("stageOut", ["from": "/a/*", "to": "/b"], "wildcards needs it"),
            ("stageOut", ["from": "/a/*", "to": "/b", "prefix": "/c"], "a prefix of /a/*"),
            ("stageOut", ["from": "/a", "to": "s3://b/a"], "storage needs `login`"),
            ("array", 3, "combined with `array`"), ("output", "/srv", "combined with `output`"),
            ("stageOut", ["from": "/a/b/{..,c}/*", "to": "/b", "prefix": "/a"], "without . or .."),
            ("stdout", "log", "must be absolute"),
        ]
        for (key, value, words) in cases {
            let error = #expect(throws: DocumentProblems.self) { try parse(Self.whole.with(key, value)) }
            #expect(error?.description.contains(words) == true, "\(words)")
        }
    }
}
