import ClusterState
import JobModel
import Testing

@testable import JobRules
@testable import Jobs

@Suite struct FileFindingsTests {
    private let conflict = FileFindings(conflicts: ["/data/table"], possibleConflicts: ["/data/log"])
    private let doubt = FileFindings(possibleConflicts: ["/data/log"])

    @Test func byDefaultOnlyOwnChangesRestartAJob() {
        #expect(conflict.action(nil, for: .recovery) == .restart)
        #expect(doubt.action(nil, for: .recovery) == .continue)
    }

    @Test func ruleDecidesOnlyWhenSomethingDiffers() {
        #expect(conflict.action(.continue, for: .recovery) == .continue)
        #expect(doubt.action(.restart, for: .recovery) == .restart)
        #expect(doubt.action(.wait, for: .recovery) == .wait)
        #expect(FileFindings().action(.wait, for: .recovery) == nil)
    }

    @Test func requestedRestoreKeepsTheCheckpoints() {
        #expect(conflict.action(nil, for: .newest) == .wait)
        #expect(conflict.action(.wait, for: .named) == .continue)
    }

    @Test(arguments: [(100.5, 100.0), (160.0, 158.0)])
    func filesFromBeforeTheSubmissionAreNotInDoubt(started: Double, earliestWrite: Double) throws {
        var specification = JobSpecification(name: "job", kind: .batch, image: .rootFolder(path: "/r"))
        specification.command = ["work"]
        let submission = Submission(
            id: JobID(rawValue: "j"),
            specification: specification,
            submitter: UserID(rawValue: "ada"),
            time: Timestamp(seconds: 100)
        )
        var state = ClusterState()
        _ = state.apply(.job(.submit(submission)))
        var record = try #require(state.jobs.first)
        record.firstStarted = Timestamp(seconds: started)
        #expect(record.earliestWrite == Timestamp(seconds: earliestWrite))
    }

    @Test func longListNamesTheFolderOfTheRest() {
        let paths = (1...13).map { "/data/out/a/\($0)" } + ["/data/out/b/1"]
        #expect(FileFindings.list(paths).hasSuffix("/data/out/a/12 and 2 more in /data/out/"))
    }
}
