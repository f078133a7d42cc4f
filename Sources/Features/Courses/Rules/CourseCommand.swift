package import ClusterState
package import JobModel

/// A teacher's change of the exercises and lessons of an account.
package enum CourseCommand: FeatureCommand {
    case setCourse(Course, by: UserID, time: Timestamp)
    case removeCourse(AccountID, by: UserID, time: Timestamp)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case setCourse, removeCourse
    }

    package var requiredVersion: Int { 11 }
    package var sender: CommandSender { .user }
    package var changesAccount: Bool { true }

    package var time: Timestamp? {
        switch self {
        case .setCourse(_, _, let time), .removeCourse(_, _, let time): time
        }
    }

    package var activity: Activity? {
        switch self {
        case .setCourse(let course, _, _): Activity(.courseSet, course.account)
        case .removeCourse(let name, _, _): Activity(.courseRemove, name)
        }
    }

    package func apply(to change: inout StateChange) throws(Refusal) {
        switch self {
        case .setCourse(let course, let user, let time):
            guard change.state.shares.account(course.account)?.teachers != nil else {
                throw Refusal(
                    .notFound,
                    "There is no course '\(course.account.rawValue.prefix(70))'. An administrator makes an account a "
                        + "course with `godwit account set NAME --add-teacher USER`."
                )
            }
            try change[CourseTable.self].set(course)
            let counts = "exercises \(course.exercises.count); lessons \(course.lessons.count)"
            change.audit("Course '\(course.account)' is set: \(counts).", by: user, at: time)
        case .removeCourse(let name, let user, let time):
            guard change[CourseTable.self][name] != nil else {
                throw Refusal(.notFound, "Course '\(name.rawValue.prefix(70))' has no exercises or lessons to remove.")
            }
            change[CourseTable.self].remove(name)
            change.updateAccount(name) { if $0.teachers == [] { $0.teachers = nil } }
            change.audit("The exercises and lessons of course '\(name)' are removed.", by: user, at: time)
        }
    }
}
