import CourseRules
import Foundation
import JobModel
import Testing
import YAML

@testable import Courses

struct CourseFileTests {
    private func read(_ text: String) throws(DocumentProblems) -> CourseFile {
        try CourseFile(YAMLDocument.read(Array(text.utf8)))
    }

    private static let page = URL(filePath: #filePath).appending(path: "../../../agents/docs/using/courses.md")

    @Test func `The example of the manual is a course`() throws {
        let text = try String(contentsOf: Self.page.standardized, encoding: .utf8)
        let example = try #require(text.components(separatedBy: "```").first { $0.hasPrefix("yaml\n") })
        let file = try read(String(example.dropFirst(5)))
        #expect(file.course.exercises.map(\.steps.count) == [3, 3])
        #expect(file.course.exercises[1].steps.map(\.action) == [.serviceApply, .serviceScale, nil])
        #expect(file.course.start == Timestamp(text: "2027-02-01T00:00Z"))
        #expect(file.course.lessons.first?.end == Timestamp(text: "2027-02-03T10:00Z"))
        #expect(file.course.lessons.map(\.seats) == [nil, 30])
        #expect(file.template == "jupyter")
    }

    @Test func `The manual lists every action`() throws {
        let text = try String(contentsOf: Self.page.standardized, encoding: .utf8)
        #expect(Activity.Action.allCases.filter { !text.contains("`\($0.rawValue)`") } == [])
    }

    private static func step(_ keys: String) -> String { "exercises: [{name: a, steps: [{\(keys)}]}]" }

    private static let mistakes: [(keys: String, path: String, remedy: String)] = [
        (step("action: job.sumbit"), "exercises[0].steps[0].action", "did you mean 'job.submit'"),
        (step("name: hello"), "exercises[0].steps[0].action", "add action:"),
        (step("action: job.submit, count: 0"), "exercises[0].steps[0].count", "between 1 and 1000"),
        (step("action: job.submit, name: 'a*'"), "exercises[0].steps[0].name", "wildcards"),
        (step("action: job.submit, name: 'a b'"), "exercises[0].steps[0].name", "without spaces"),
        (step("action: cleanup, count: 2"), "exercises[0].steps[0].count", "remove it"),
        (step("action: cleanup, hnt: x"), "exercises[0].steps[0].hnt", "did you mean 'hint'"),
        ("exercises: [{name: a}]", "exercises[0].steps", "there is no step"),
        (
            "exercises: [{name: a, steps: [{action: cleanup}]}, {name: a, steps: [{action: cleanup}]}]",
            "exercises[1].name", "another exercise"
        ),
        ("from: 2027-02-01, until: 2027-01-01", "until", "after `from`"),
        ("lessons: [{from: '2027-02-03T09:00Z', for: 2h}]", "workspace", "add workspace:"),
        ("workspace: w, lessons: [{from: '2027-02-03T09:00', for: 2h}]", "lessons[0].from", "with its zone"),
        ("workspace: w, lessons: [{from: '2027-02-03T09:00Z', for: 2d}]", "lessons[0].for", "not between"),
    ]

    @Test(arguments: mistakes)
    func `A mistake is reported at its place, with a remedy`(keys: String, path: String, remedy: String) {
        let problems = #expect(throws: DocumentProblems.self) { try read("{course: cloud, \(keys)}") }?.problems ?? []
        #expect(problems.map(\.path) == [path])
        #expect(problems.first?.message.contains(remedy) == true, "\(problems)")
    }

    @Test func `The number of steps is bounded`() {
        let steps = Array(repeating: "{action: cleanup}", count: Course.stepLimit + 1).joined(separator: ", ")
        #expect(throws: DocumentProblems.self) { try read("{course: c, exercises: [{name: a, steps: [\(steps)]}]}") }
    }
}
