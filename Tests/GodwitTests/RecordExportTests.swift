import ControlMessages
import CourseMessages
import Reports
import SwiftProtobuf
import Testing

struct RecordExportTests {
    @Test func `A cell of an export stays text in a spreadsheet`() {
        let event = WireClusterEvent.with { ($0.by, $0.job, $0.sentence) = ("=1+1", " @a", "Said \"a, b\"\n\u{1B}[2J") }
        let expected = "0,1970-01-01T00:00:00.000Z,'=1+1,,' @a,,,,,,\"Said \"\"a, b\"\" \u{FFFD}[2J\",,,\r\n"
        #expect(event.csvLine == expected)
    }

    @Test func `A course has a column for each exercise, and names the missing steps`() {
        let submit = WireCourseStep.with { ($0.action, $0.name, $0.count) = ("job.submit", "hello", 3) }
        let cleanup = WireCourseStep.with { ($0.action, $0.count) = ("cleanup", 1) }
        var reply = WireCourseProgressReply()
        reply.course.exercises = [.with { ($0.name, $0.steps) = ("first", [submit, cleanup]) }]
        var student = WireStudentProgress.with { ($0.name, $0.percent, $0.leftRunning) = ("ada", 25, 1) }
        student.exercises = [.with { ($0.percent, $0.done) = (25, [1, 0]) }]
        reply.students = [student]
        let lines = reply.csv.split(separator: "\r\n")
        #expect(lines[0] == "student_name,total_percent,first,left_running,missing_steps")
        #expect(lines[1] == "ada,25,25,1,\"first: job.submit hello (1 of 3); first: cleanup\"")
    }

    @Test func `Each currency has its own column`() {
        var reply = WireUsageReply.with { ($0.by, $0.total.cost) = (["user", "month"], ["EUR": 1, "USD": 2]) }
        reply.rows = [.with { ($0.period, $0.user, $0.cost, $0.jobs) = ("2026-11", "ada", ["USD": 2], 3) }]
        let lines = reply.csv.split(separator: "\r\n")
        #expect(lines[0].hasPrefix("month,user,cpu_hours,") && lines[0].contains(",cost_EUR,cost_USD,jobs,"))
        #expect(lines[1].hasPrefix("2026-11,ada,0.000000,") && lines[1].hasSuffix(",0.000000,2.000000,3,0,0,0"))
    }
}
