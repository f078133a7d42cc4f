import ClusterState
import JobModel
import Testing

@testable import AgentTestSupport
@testable import JobRules
@testable import Jobs

/// Which ends of a container keep its files, and which reports about output fail its job.
@Suite(.timeLimit(.minutes(5)))
struct KeptFilesTests {
    private func running() async throws -> JobRecord {
        let bench = Bench()
        try await bench.start()
        let id = try await bench.running()
        let record = try await bench.until(id, "it runs") { $0.state == .running }
        await bench.stop()
        return record
    }

    @Test func `Files are kept unless the job completes or goes on`() async throws {
        var record = try await running()
        func scope(_ exit: ContainerExit, lacksOutput: Bool = false) -> KeptFiles.Scope? {
            record.filesToKeep(after: exit, lacksOutput: lacksOutput, at: record.stateSince + .seconds(100))
        }
        #expect(scope(.exited(code: 0)) == nil)
        #expect(scope(.exited(code: 0), lacksOutput: true) == .layer)
        #expect(scope(.exited(code: 1)) == .layer)
        // It has no checkpoint to go on from.
        #expect(scope(.lost) == .layer)
        #expect(scope(.outOfDisk(used: .mebibytes(2), limit: .mebibytes(1), fileCount: nil)) == .layer)
        let code = try #require(DatasetReference(text: "ada~fit-code@1"))
        record.specification.datasets = [DatasetUse(code, target: "/project", isCopy: true)]
        #expect(scope(.exited(code: 0)) == .project)
        record.state = .failed
        #expect(scope(.exited(code: 0)) == .layer)
        record.state = .completed
        #expect(scope(.lost) == nil)
    }

    @Test func `A missing or incomplete output fails the job, unless it is optional`() async throws {
        var record = try await running()
        func fails(enforcesStageOut: Bool = true, _ change: (inout OutputReport) -> Void) -> Bool {
            var report = OutputReport()
            change(&report)
            let key = ContainerKey(job: record.id, incarnation: record.incarnation)
            return OutputOutcome(report, of: record, key, enforcesStageOut: enforcesStageOut).failsJob
        }
        record.specification.files.stageOut = ["/a", "/b"].map { StagedOutput($0, to: .node(path: "/srv")) }
        record.specification.files.stageOut[1].isOptional = true
        #expect(fails { $0.missingPaths = ["/a"] })
        #expect(!fails { $0.missingPaths = ["/b"] })
        #expect(!fails(enforcesStageOut: false) { $0.missingPaths = ["/a"] })
        #expect(fails { $0.omissions = ["Its stored stdout and stderr are incomplete."] })
        #expect(!fails { $0.warnings = ["A file was renamed."] })
    }
}
