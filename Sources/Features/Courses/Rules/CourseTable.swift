package import ClusterState
package import JobModel

/// The exercises and lessons of all courses.
package struct CourseTable: FeatureTable {
    /// Release 0.6.0 reads them there, and the state has that parent key while any account exists.
    package static let storedPath = ["shares", "courses"]
    package static let firstVersion = 11
    private static let limit = 128
    /// How long before a lesson its machines are to be ready, which allows for a slow boot and for early students.
    private static let lessonLead = Duration.seconds(300)

    /// Sorted by account.
    package private(set) var all: [Course] = []

    package init() {}

    package init(from decoder: any Decoder) throws { all = try [Course](from: decoder) }

    package func encode(to encoder: any Encoder) throws { try all.encode(to: encoder) }

    /// The exercises and lessons of an account; nil if its teachers have set none.
    package subscript(account: AccountID) -> Course? { all.first { $0.account == account } }

    mutating func set(_ course: Course) throws(Refusal) {
        let others = all.filter { $0.account != course.account }
        guard others.count < Self.limit else {
            throw Refusal(.exhausted, "There are \(Self.limit) courses. Remove one with `godwit course remove`.")
        }
        all = (others + [course]).sorted { $0.account < $1.account }
    }

    mutating func remove(_ account: AccountID) { all.removeAll { $0.account == account } }

    package func observes(_ command: Command) -> Bool {
        switch command {
        case .share(.setAccountShare(let account, _, _)): self[account.name] != nil
        case .share(.removeAccountShare(let name, _, _)): self[name] != nil
        default: false
        }
    }

    /// Exercises keep an account a course when its last teacher leaves, and end with the account.
    package static func didApply(_ command: Command, in change: inout StateChange) {
        switch command {
        case .share(.setAccountShare(let account, _, _)):
            change.updateAccount(account.name) { $0.teachers = $0.teachers ?? [] }
        case .share(.removeAccountShare(let name, _, _)): change[Self.self].remove(name)
        default: break
        }
    }

    /// The workspaces that students are expected to open in the lessons that are on, or begin until `horizon`.
    package func expectedJobs(in state: ClusterState, from now: Timestamp, until horizon: Timestamp) -> [ExpectedJobs] {
        var expected: [ExpectedJobs] = []
        for course in all {
            let lessons = course.lessons.filter { $0.start - Self.lessonLead <= horizon && now < $0.end }
            guard let seat = course.seat, !lessons.isEmpty, let account = state.shares.account(course.account) else {
                continue
            }
            let id = JobID(rawValue: "lesson-of-\(course.account)")
            let owner = UserID(rawValue: course.account.rawValue)
            var submission = Submission(id: id, specification: seat, submitter: owner, time: now)
            submission.flow = Flow()
            submission.flow?.instance = InstanceStatus(version: 1)
            // Workspaces that run or wait are in the queue already.
            var count = state.workspaces.count {
                $0.record.shareAccount == course.account && $0.instances.contains { !$0.isAsleep }
            }
            for lesson in lessons {
                let numbers = count..<max(count, account.seatCount(of: lesson))
                expected.append(ExpectedJobs(like: submission, numbers: numbers, at: lesson.start - Self.lessonLead))
                count = numbers.upperBound
            }
        }
        return expected
    }
}

extension StateExtension {
    /// The commands and the table of courses.
    package static let courses = Self(commands: [CourseCommand.self], tables: [CourseTable.self])
}
