import JobModel
import CourseRules
import Testing

@testable import Courses

struct CourseProgressTests {
    private func done(
        _ exercises: [[Course.Step]],
        after tallies: [ActivityTally],
        leftRunning: [String] = []
    ) -> [[Int]] {
        var course = Course(account: AccountID(rawValue: "cloud"))
        course.exercises = exercises.map { Course.Exercise(name: "a", steps: $0) }
        return CourseProgress(in: course, tallies: tallies, leftRunning: leftRunning).done
    }

    @Test func `An activity counts once, for the earliest exercise`() {
        let twice = [Course.Step(.jobSubmit, count: 2)]
        let tallies = [ActivityTally(.jobSubmit, "", count: 3), ActivityTally(.jobCancel, "", count: 9)]
        #expect(done([twice, twice, twice], after: tallies) == [[2], [1], [0]])
    }

    @Test func `A step without a name leaves an object to the step that needs it`() {
        let steps = [[Course.Step(.jobSubmit)], [Course.Step(.jobSubmit, name: "train")]]
        #expect(done(steps, after: [ActivityTally(.jobSubmit, "train", count: 1)]) == [[0], [1]])
        #expect(done(steps, after: [ActivityTally(.jobSubmit, "train", count: 2)]) == [[1], [1]])
        #expect(done(steps, after: [ActivityTally(.jobSubmit, "", count: 2)]) == [[1], [0]])
    }

    @Test func `A cleanup counts after the other steps, while nothing of its name runs`() {
        let steps = [[Course.Step(nil, name: "web"), Course.Step(.serviceApply), Course.Step(nil)]]
        let applied = [ActivityTally(.serviceApply, "", count: 1)]
        #expect(done(steps, after: []) == [[0, 0, 0]])
        #expect(done(steps, after: applied, leftRunning: ["web"]) == [[0, 1, 0]])
        #expect(done(steps, after: applied, leftRunning: ["other"]) == [[1, 1, 0]])
        #expect(done(steps, after: applied) == [[1, 1, 1]])
    }

    @Test func `Only all steps make 100 percent`() {
        let steps = [Course.Step(.jobSubmit, count: 1000)]
        #expect([0, 999, 1000].map { CourseProgress.percent(done: [$0], of: steps) } == [0, 99, 100])
    }

    /// A student is not punished for the order in which the exercises are done.
    @Test(arguments: UInt64(1)...20)
    func `The activities that the steps ask for complete them, and one fewer does not`(seed: UInt64) throws {
        var generator = SeededGenerator(seed: seed)
        let names = ["a", "b", ""]
        var tallies: [ActivityTally] = []
        let steps: [Course.Step] = (0..<12).map { _ in
            let action: Activity.Action = Bool.random(using: &generator) ? .jobSubmit : .jobCancel
            let name = names[Int.random(in: 0...2, using: &generator)]
            let object = name.isEmpty ? names[Int.random(in: 0...2, using: &generator)] : name
            let count = Int.random(in: 1...3, using: &generator)
            tallies.append(ActivityTally(action, object, count: count))
            return Course.Step(action, name: name.isEmpty ? nil : name, count: count)
        }
        #expect(done([steps], after: tallies) == [steps.map(\.count)])
        tallies[Int.random(in: tallies.indices, using: &generator)].count -= 1
        #expect(done([steps], after: tallies)[0].reduce(0, +) == steps.map(\.count).reduce(0, +) - 1)
    }
}
