import ClusterState
import JobModel
import Testing

@testable import JobRules
@testable import Jobs

@Suite struct GPUCheckpointIntervalTests {
    @Test(arguments: [(1, 60), (2, 120), (4, 480)])
    func `Each container that left no checkpoint doubles the time to the first`(incarnation: Int, seconds: Int) {
        var job = JobSpecification(name: "train", kind: .batch, image: .rootFolder(path: "/"))
        job.checkpoint.interval = .seconds(60)
        let user = UserID(rawValue: "ada")
        var record = JobRecord(Submission(id: JobID(rawValue: "a"), specification: job, submitter: user, time: .epoch))
        record.state = .running
        record.incarnationStarted = .epoch
        record.incarnation = Incarnation(rawValue: .init(incarnation))
        let due: Timestamp = .epoch + .seconds(seconds)
        #expect(record.nextGPUCheckpointDue(now: .epoch) == due)
    }
}
