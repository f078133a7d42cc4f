import ClusterState
import Control
import ControlMessages
import CourseMessages
import CourseRules
import JobModel
import SwiftProtobuf

extension CourseAccess {
    func wire(at now: Timestamp, withExercises: Bool) -> WireCourse {
        var wire = WireCourse()
        wire.name = account.name.rawValue
        wire.teachers = (account.teachers ?? []).map(\.rawValue)
        wire.studentCount = UInt32(clamping: account.students.count)
        wire.sinceUnixSeconds = course.start?.seconds ?? 0
        wire.untilUnixSeconds = course.end?.seconds ?? 0
        wire.exerciseCount = UInt32(clamping: course.exercises.count)
        wire.mayTeach = mayTeach
        if withExercises { wire.exercises = course.exercises.map(\.wire) }
        if let lesson = course.lessons.first(where: { now < $0.end }) {
            wire.nextLesson.sinceUnixSeconds = lesson.start.seconds
            wire.nextLesson.untilUnixSeconds = lesson.end.seconds
            wire.nextLesson.seats = UInt32(clamping: account.seatCount(of: lesson))
        }
        return wire
    }
}

extension Course.Exercise {
    fileprivate var wire: WireCourseExercise {
        var wire = WireCourseExercise()
        wire.name = name
        wire.steps = steps.map { step in
            .with {
                $0.action = step.action?.rawValue ?? Course.Step.cleanup
                $0.name = step.name ?? ""
                $0.count = UInt32(clamping: step.count)
                $0.hint = step.hint
            }
        }
        return wire
    }
}

extension CourseProgress {
    func wire(in course: Course) -> WireStudentProgress {
        var wire = WireStudentProgress()
        wire.percent = UInt32(Self.percent(done: done.joined(), of: course.steps))
        wire.exercises = zip(course.exercises, done).map { exercise, counts in
            .with {
                $0.percent = UInt32(Self.percent(done: counts, of: exercise.steps))
                $0.done = counts.map { UInt32($0) }
            }
        }
        return wire
    }
}

extension WireCourseWork {
    private static let workspace = "workspace"

    init(_ record: JobRecord, in cluster: ClusterState) {
        self.init()
        id = record.id.rawValue
        student = record.submitter.rawValue
        name = record.activityName
        kind = record.role.noun
        state = record.role.isRunnable ? record.state.rawValue : "active"
        sinceUnixSeconds = record.submitted.seconds
        if record.state.mayHaveContainer { node = record.node?.rawValue ?? "" }
        guard record.specification.isWorkspace, let service = cluster.service(record.id) else { return }
        kind = Self.workspace
        state = service.workspaceState.rawValue
        guard let instance = service.instances.last else { return }
        sinceUnixSeconds = (instance.incarnationStarted ?? instance.stateSince).seconds
        if instance.state.mayHaveContainer { node = instance.node?.rawValue ?? "" }
    }

    init(session entry: AuditEntry) {
        self.init()
        student = entry.by
        name = entry.activity?.object ?? ""
        kind = Self.workspace
        state = "ended"
        sinceUnixSeconds = entry.activity?.since?.seconds ?? 0
        untilUnixSeconds = entry.time.seconds
        if case .job(_, _, let holder) = entry.subject { node = holder?.rawValue ?? "" }
    }
}

extension Course {
    /// Says so if what students do at this time is outside the course's period.
    func periodWarning(at time: Timestamp) -> String? {
        if let start, time < start { return "What students do counts only from \(start.secondsText) on." }
        if let end, end <= time { return "What students do has not counted since \(end.secondsText)." }
        return nil
    }
}
