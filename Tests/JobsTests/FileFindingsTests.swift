import ClusterState
import JobModel
import Testing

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

    @Test func longListNamesTheFolderOfTheRest() {
        let paths = (1...13).map { "/data/out/a/\($0)" } + ["/data/out/b/1"]
        #expect(FileFindings.list(paths).hasSuffix("/data/out/a/12 and 2 more in /data/out/"))
    }
}
