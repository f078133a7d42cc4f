package import JobModel
import StateCore

extension ShareAccount {
    /// The members who are not teachers.
    package var students: [UserID] { members.filter { !isTaught(by: $0) } }

    /// Whether a user is one of the account's teachers.
    package func isTaught(by user: UserID?) -> Bool { user.map { teachers?.contains($0) == true } ?? false }

    /// The number of workspaces to expect in a lesson, which is never more than one for each member.
    package func seatCount(of lesson: Course.Lesson) -> Int {
        min(lesson.seats ?? students.count, members.count, Course.seatLimit)
    }
}

extension ShareTable {
    private static let courseLimit = 128

    /// The exercises and lessons of an account; nil if its teachers have set none.
    package func course(_ name: AccountID) -> Course? { courses.first { $0.account == name } }

    /// A copy without the exercises and lessons, which only full replicas need.
    package var withoutCourses: ShareTable {
        var table = self
        table.courses = []
        return table
    }

    /// Stores a course, and returns the message for the audit log.
    mutating func set(_ course: Course) throws(Refusal) -> String {
        guard account(course.account)?.teachers != nil else {
            throw Refusal(
                .notFound,
                "There is no course '\(course.account.rawValue.prefix(70))'. An administrator makes an account a course "
                    + "with `godwit account set NAME --add-teacher USER`."
            )
        }
        let others = courses.filter { $0.account != course.account }
        guard others.count < Self.courseLimit else {
            throw Refusal(.exhausted, "There are \(Self.courseLimit) courses. Remove one with `godwit course remove`.")
        }
        courses = (others + [course]).sorted { $0.account < $1.account }
        return
            "Course '\(course.account)' is set: exercises \(course.exercises.count); lessons \(course.lessons.count)."
    }

    /// Deletes the exercises and lessons of an account, if it has any.
    mutating func removeCourse(_ name: AccountID) {
        let others = courses.filter { $0.account != name }
        courses = others
    }
}
