import ControlMessages
import CourseMessages
import Reports

extension Presentation {
    /// Renders the list of courses.
    func courses(_ courses: [WireCourse]) -> [String] {
        guard !courses.isEmpty else {
            return ["no courses; an administrator makes one with 'godwit account set NAME --add-teacher USER'"]
        }
        var table = Table(columns: [
            .init(title: "NAME"), .init(title: "TEACHERS", minimumWidth: 16),
            .init(title: "STUDENTS", isRightAligned: true), .init(title: "EXERCISES", isRightAligned: true),
            .init(title: "NEXT LESSON", isOptional: true),
        ])
        table.rows = courses.map { course in
            let lesson = course.nextLesson
            let next = "\(absoluteTime(lesson.sinceUnixSeconds)), \(count(lesson.seats, "seat"))"
            return [
                .init(course.name, .strong), .init(course.teachers.joined(separator: ", ")),
                .init("\(course.studentCount)"), .init("\(course.exerciseCount)"),
                .init(course.hasNextLesson ? next : ""),
            ]
        }
        return table.lines(self)
    }

    /// Renders one student's missing steps with their hints, or a row for each of several students.
    func progress(_ reply: WireCourseProgressReply) -> [String] {
        let lines: [String] =
            if reply.students.isEmpty {
                ["no students; an administrator adds them with 'godwit account set NAME --add-member USER'"]
            } else if reply.course.exercises.isEmpty {
                ["no exercises; a teacher sets them with 'godwit course apply FILE'"]
            } else if reply.students.count == 1 {
                exercises(of: reply.students[0], in: reply)
            } else {
                students(in: reply)
            }
        guard !reply.work.isEmpty else { return lines }
        var table = Table(columns: ["STUDENT", "LEFT RUNNING", "KIND", "STATE", "SINCE"].map { .init(title: $0) })
        table.rows = reply.work.map { work in
            [work.student, work.name, work.kind, work.state, absoluteTime(work.sinceUnixSeconds)].map { .init($0) }
        }
        return lines + [""] + table.lines(self)
    }

    private func students(in reply: WireCourseProgressReply) -> [String] {
        var table = Table(columns: [.init(title: "STUDENT"), .init(title: "TOTAL", isRightAligned: true)])
        table.columns += reply.course.exercises.map { .init(title: printable($0.name), isRightAligned: true) }
        table.columns.append(.init(title: "NEXT STEP", minimumWidth: 12, dropOrder: 1, isOptional: true))
        table.rows = reply.students.map { student in
            let percents = [student.percent] + student.exercises.map(\.percent)
            let next = reply.missingSteps(of: student).first?.text ?? ""
            return [Table.Cell(student.name, .strong)] + percents.map(cell) + [Table.Cell(next)]
        }
        return table.lines(self)
    }

    private func exercises(of student: WireStudentProgress, in reply: WireCourseProgressReply) -> [String] {
        var table = Table(columns: [
            .init(title: "EXERCISE"), .init(title: "DONE", isRightAligned: true),
            .init(title: "MISSING", isOptional: true), .init(title: "HINT", isOptional: true),
        ])
        let missing = reply.missingSteps(of: student)
        for (exercise, progress) in zip(reply.course.exercises, student.exercises) {
            let steps: [[Table.Cell]] = missing.filter { $0.exercise == exercise.name }.map {
                [Table.Cell($0.text), Table.Cell($0.step.hint)]
            }
            let blank: [Table.Cell] = ["", ""]
            table.rows.append([Table.Cell(exercise.name, .strong), cell(progress.percent)] + (steps.first ?? blank))
            table.rows += steps.dropFirst().map { blank + $0 }
        }
        let summary = "\(student.name) has done \(student.percent) % of course \(reply.course.name)"
        return [printable(summary), ""] + table.lines(self)
    }

    private func cell(_ percent: UInt32) -> Table.Cell {
        Table.Cell("\(percent) %", percent < 40 ? .bad : percent > 80 ? .good : .warning)
    }

    /// Renders the present seats, and then the past sessions.
    func seats(_ reply: WireCourseSeatsReply) -> [String] {
        let all = reply.seats + reply.sessions
        guard !all.isEmpty else { return ["nobody has opened a workspace"] }
        var table = Table(columns: ["STUDENT", "WORKSPACE", "STATE", "NODE", "SINCE"].map { .init(title: $0) })
        table.columns.append(.init(title: "UNTIL", isOptional: true))
        table.rows = all.map { seat in
            let until = seat.untilUnixSeconds > 0 ? absoluteTime(seat.untilUnixSeconds) : ""
            let texts = [seat.student, seat.name, seat.state, seat.node, absoluteTime(seat.sinceUnixSeconds), until]
            return texts.map { Table.Cell($0, until.isEmpty ? .plain : .faint) }
        }
        return table.lines(self)
    }
}
