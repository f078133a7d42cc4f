import ClusterState
import JobModel
import Queueing

extension Scheduler {
    /// How long before a lesson its machines are to be ready, which allows for a slow boot and for early students.
    private static let lessonLead = Duration.seconds(300)

    /// The workspaces that students are expected to open in the lessons that are on, or begin until `horizon`.
    ///
    /// They are simulated like real ones, so free capacity, the account's quotas and sites, and budgets all apply.
    mutating func expectedSeats(until horizon: Timestamp) -> [(entry: QueueEntry, time: Double)] {
        var expected: [(entry: QueueEntry, time: Double)] = []
        for course in state.shares.courses {
            let lessons = course.lessons.filter { $0.start - Self.lessonLead <= horizon && now < $0.end }
            guard let seat = course.seat, !lessons.isEmpty, let account = state.shares.account(course.account) else {
                continue
            }
            let owner = UserID(rawValue: course.account.rawValue)
            let name = "lesson-of-\(course.account)"
            var submission = Submission(id: JobID(rawValue: name), specification: seat, submitter: owner, time: now)
            submission.flow = Flow()
            submission.flow?.instance = InstanceStatus(version: 1)
            var entry = makeEntry(for: JobRecord(submission))
            // Workspaces that run or wait are in the queue already.
            var count = state.workspaces.count {
                $0.record.shareAccount == course.account && $0.instances.contains { !$0.isAsleep }
            }
            for lesson in lessons {
                while count < account.seatCount(of: lesson) {
                    entry.id = JobID(rawValue: "\(name)+\(count)")
                    expected.append((entry, (lesson.start - Self.lessonLead).seconds))
                    count += 1
                }
            }
        }
        return expected
    }
}
