import JobModel
import ClusterState
import Testing

@testable import AgentTestSupport
@testable import Files

struct UploadWatchTests {
    @Test func `A job is checked when it is new, and after a pause when its copy failed`() {
        var (state, watch, start) = (ClusterState(), UploadWatch(), ContinuousClock.now)
        func submit(_ name: String) {
            var specification = Bench.specification(name)
            specification.files.imageDigest = String(repeating: "a", count: 64)
            let id = JobID(rawValue: name)
            let job = Submission(id: id, specification: specification, submitter: Bench.user, time: .epoch)
            #expect(state.apply(.job(.submit(job))).refusal == nil)
        }
        func checked(after seconds: Int) -> [String] {
            watch.jobsToCheck(in: state, now: start + .seconds(seconds)).map(\.id.rawValue)
        }
        submit("a")
        submit("b")
        #expect(checked(after: 0) == ["a", "b"])
        watch.retry([JobID(rawValue: "b")], now: start)
        #expect(checked(after: 2) == [])
        submit("c")
        #expect(checked(after: 4) == ["c"])
        #expect(checked(after: 60) == ["b"])
        #expect(checked(after: 200) == [])
    }
}
