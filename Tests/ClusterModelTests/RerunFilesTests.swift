import JobFile
import JobModel
import Testing

/// Which jobs are rolled back before they start from the beginning again.
struct RerunFilesTests {
    private static let job: Sketch = ["name": "a", "image": "/i", "mounts": [["source": "/d", "target": "/d"]]]
    private static let function: Sketch = [
        "function": "a", "image": "/i", "mounts": [["source": "/d", "target": "/d"]],
    ]
    private static let withoutCheckpoints: [Sketch] = [
        job.with("resources", ["gpus": 1]), job.with("hostNetwork", true), job.with("nestedContainers", true),
        job.with("devices", ["example.com/rdma=all"]), job.with("array", ["indices": "1-9", "reuse": true]),
        job.with("sidecars", [["name": "b", "command": ["b"]]]), job.with("resources", ["gpus": ["remote": "allowed"]]),
    ]

    private func parse(_ document: Sketch) throws -> JobSpecification {
        try JobSpecificationParser.parse(document.node, folder: "/", now: .epoch)
    }

    @Test func aJobWithoutCheckpointsIsRolledBackUnlessItsUserAsksForItsFiles() throws {
        for document in Self.withoutCheckpoints {
            let job = try parse(document)
            #expect(job.rollsBackRestarts)
            #expect(job.tracksFiles == (!job.reusesContainer && !job.nestsContainers))
            #expect(try JobSpecificationParser.parse(job.document, folder: "/", now: .epoch) == job)
            #expect(try !parse(document.with("retries", ["limit": 1])).rollsBackRestarts)
            #expect(try !parse(document.with("checkpoint", ["recovery": "restart"])).tracksFiles)
        }
    }

    @Test func aJobThatRunsOnAfterTheCheckpointAtItsTimeLimitIsTracked() throws {
        let limited = Self.job.with("checkpoint", ["recovery": "fail"]).with("timeLimit", "1h")
        #expect(try !parse(limited).tracksFiles)
        #expect(try parse(limited.with("stop", ["atTimeLimit": true])).tracksFiles)
    }

    @Test func onlyRetriesThatNobodyAskedForAreRolledBack() throws {
        #expect(try parse(Self.function).rollsBackRetries)
        #expect(try parse(Self.function.with("checkpoint", ["recovery": "fail"])).tracksFiles)
        #expect(try !parse(Self.function.with("retries", ["limit": 2])).rollsBackRetries)
        #expect(try !parse(Self.job.with("retries", ["limit": 2])).rollsBackRetries)
    }

    @Test func aJobWithCheckpointsAndRetriesIsRolledBackAfterACrash() throws {
        #expect(try parse(Self.job.with("retries", ["limit": 2])).rollsBackRestarts)
    }

    @Test func theWritesOfASidecarAreNotTracked() throws {
        let sidecar: Sketch = ["name": "b", "command": ["b"], "mounts": [["source": "/d", "target": "/d"]]]
        #expect(try parse(Self.job.with("sidecars", [sidecar])).trackingBlocker != nil)
    }
}
