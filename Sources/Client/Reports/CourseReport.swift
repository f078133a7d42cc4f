import ControlMessages
package import CourseMessages

extension WireCourseStep {
    /// The action with the name of its object, such as `job.submit hello`.
    package var title: String { name.isEmpty ? action : "\(action) \(name)" }
}

/// A step that a student has not completed.
package struct MissingStep: Sendable {
    /// The name of its exercise.
    package let exercise: String
    package let step: WireCourseStep
    /// How much of its count is done.
    package let done: UInt32

    /// The step, with its count if that is more than 1: `job.submit hello (1 of 3)`.
    package var text: String { step.count > 1 ? "\(step.title) (\(done) of \(step.count))" : step.title }
}

extension WireCourseProgressReply {
    /// The steps that a student lacks, in the order of the course.
    package func missingSteps(of student: WireStudentProgress) -> [MissingStep] {
        zip(course.exercises, student.exercises).flatMap { exercise, progress in
            zip(exercise.steps, progress.done).filter { $1 < $0.count }.map {
                MissingStep(exercise: exercise.name, step: $0, done: $1)
            }
        }
    }

    /// A header and one line for each student, with a column of percentages for each exercise.
    ///
    /// The names of exercises have no underscore, so they cannot collide with the other columns.
    package var csv: String {
        var header = ["student_name", "total_percent"] + course.exercises.map(\.name)
        header += ["left_running", "missing_steps"]
        let rows: [[String]] = students.map { student in
            let percents = [student.percent] + student.exercises.map(\.percent)
            let missing = missingSteps(of: student).map { "\($0.exercise): \($0.text)" }.joined(separator: "; ")
            return [student.name] + percents.map { String($0) } + [String(student.leftRunning), missing]
        }
        return ([header] + rows).map(csvRecord).joined()
    }
}

extension WireCourseSeatsReply {
    /// A header, the present seats and the past sessions.
    package var csv: String {
        let rows: [[String]] = (seats + sessions).map { seat in
            let until = seat.untilUnixSeconds > 0 ? csvTime(seat.untilUnixSeconds) : ""
            return [seat.student, seat.name, seat.state, seat.node, csvTime(seat.sinceUnixSeconds), until]
        }
        return ([["student", "workspace", "state", "node", "since", "until"]] + rows).map(csvRecord).joined()
    }
}
