import JobFile
import JobModel
import Testing
import YAML

@testable import Builds

/// The build job's file, the message of its failure, and the eviction of its caches.
struct BuildJobTests {
    private func parse(_ text: String) throws -> JobSpecification {
        try JobSpecificationParser.parse(YAMLDocument.read(Array("{name: a, \(text)}".utf8)), folder: "/", now: .epoch)
    }

    @Test func aBuildIsIsolatedAndNeedsANodeThatBuilds() throws {
        let job = try parse("build: {from: code@2}, output: {dataset: image}")
        #expect(job.isIsolated)
        #expect(job.checkpointBlocker != nil)
        #expect(job.datasets?.map(\.reference.description) == ["code@2"])
        var access = HostAccess()
        #expect(access.denial(of: job) != nil)
        access.allowsBuilds = true
        #expect(HostAccess(access.labels) == access)
        #expect(access.denial(of: job) == nil)
    }

    @Test(arguments: [
        "build: {from: a}", "build: {from: a}, output: /out", "build: {from: a}, output: {dataset: b, paths: [/etc]}",
        "build: {from: ./a}, output: {dataset: b}", "build: {from: 'file:///a'}, output: {dataset: b}",
        "build: {from: a, folder: ../b}, output: {dataset: b}",
        "build: {from: a, base: 'dir:/b'}, output: {dataset: b}",
        "build: {from: a}, output: {dataset: b}, command: [sh]",
        "build: {from: a}, output: {dataset: b}, capabilities: {add: [NET_ADMIN]}",
        "build: {from: a}, output: {dataset: b}, secrets: [{name: c, to: /godwit/build}]",
    ])
    func whatABuildCannotHaveIsRefused(_ text: String) {
        #expect(throws: DocumentProblems.self) { try parse(text) }
    }

    @Test func noJobFileNamesTheNodesPrograms() throws {
        for image in ["'node-programs:sh'", "{registry: 'node-programs:sh,cat'}"] {
            #expect(try parse("image: \(image)").image.nodeProgramNames == nil)
        }
    }

    @Test func aFailureShowsItsStepAndLastLinesWithoutSecrets() {
        let log =
            ["STEP 1/2: FROM a", "[2/2] STEP 2/2: RUN make"] + (1...20).map { "line \($0)" }
            + ["", "1%\r\u{1B}[31mdenied: hunter2\u{7}", "Error: building at STEP \"RUN make\": exit status 2"]
        let failure = BuildFailure(log: log, hiding: ["hunter2\n", "1"])
        let lines = failure.message(of: "b", showsContent: true, hasNetwork: true).split(separator: "\n")
        #expect(lines.prefix(2) == ["The build failed at [2/2] STEP 2/2: RUN make", "  line 14"])
        #expect(lines.suffix(2) == [#"  denied: ***\u0007"#, "See `godwit job logs b`."])
        let withheld = failure.message(of: "b", showsContent: false, hasNetwork: true)
        #expect(withheld == "The build failed at [2/2] STEP 2/2. See `godwit job logs b`.")
    }

    @Test func cachesAreEvictedByAgeAndSizeUnlessTheyAreInUse() {
        let sizes: KeyValuePairs<String, Int64> = ["old": 1, "busy": 4, "displaced": 3, "kept": 4, "huge": 11]
        let caches = sizes.enumerated().map {
            BuildCaches.CacheUse(user: $1.key, size: .bytes($1.value), lastUsed: .epoch + .seconds($0))
        }
        let evicted = BuildCaches.evicted(
            from: caches,
            busy: ["busy"],
            limit: .bytes(10),
            usedBefore: .epoch + .seconds(1)
        )
        #expect(evicted == ["huge", "displaced", "old"])
    }
}
