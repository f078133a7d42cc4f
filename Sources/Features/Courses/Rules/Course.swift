package import ClusterState
package import JobModel

/// The exercises and lessons of an account that has teachers.
package struct Course: Sendable, Codable, Equatable {
    /// Something that a student must do.
    package struct Step: Sendable, Codable, Equatable {
        /// The word of the course file for a step without an ``action``.
        package static let cleanup = "cleanup"

        /// What the student must have done; nil means that no work may be left running.
        package var action: Activity.Action?
        /// The name that the object must have; nil accepts any.
        package var name: String?
        /// How often the action is needed.
        package var count = 1
        /// A text for students who lack the step.
        package var hint = ""

        package init(_ action: Activity.Action?, name: String? = nil, count: Int = 1) {
            self.action = action
            self.name = name
            self.count = count
        }
    }

    /// A named list of steps.
    package struct Exercise: Sendable, Codable, Equatable {
        /// The name, which is unique in its course.
        package var name: String
        package var steps: [Step]

        package init(name: String, steps: [Step]) {
            self.name = name
            self.steps = steps
        }
    }

    /// A time during which autoscaling keeps capacity for the students' workspaces.
    package struct Lesson: Sendable, Codable, Equatable {
        package var start: Timestamp
        package var end: Timestamp
        /// The number of workspaces; nil means one for each student.
        package var seats: Int?

        package init(start: Timestamp, end: Timestamp, seats: Int? = nil) {
            self.start = start
            self.end = end
            self.seats = seats
        }
    }

    /// The most steps of all exercises together.
    package static let stepLimit = 200
    /// The most seats that machines are started for.
    package static let seatLimit = 1000

    package var account: AccountID
    /// The start of the period in which activities count; nil for no bound.
    package var start: Timestamp?
    /// The end of that period, which is not included; nil for no bound.
    package var end: Timestamp?
    package var exercises: [Exercise] = []
    /// The lessons, sorted by their start.
    package var lessons: [Lesson] = []
    /// A workspace that stands for each seat of a lesson; nil without lessons.
    @BoxedOptional package var seat: JobSpecification?

    package init(account: AccountID) { self.account = account }

    /// The steps of all exercises, in order.
    package var steps: [Step] { exercises.flatMap(\.steps) }
}

extension ShareAccount {
    /// The members who are not teachers.
    package var students: [UserID] { members.filter { !isTaught(by: $0) } }

    /// The number of workspaces to expect in a lesson, which is never more than one for each member.
    package func seatCount(of lesson: Course.Lesson) -> Int {
        min(lesson.seats ?? students.count, members.count, Course.seatLimit)
    }
}
