import JobModel
import CourseRules

/// How much of a course's exercises one student has done.
struct CourseProgress: Sendable, Equatable {
    /// For each exercise and each of its steps, how much of the step's count is done.
    private(set) var done: [[Int]]

    /// Matches a student's activities with the steps.
    ///
    /// An activity counts for one step only, and earlier exercises are served first. Steps with a name go before those
    /// without, because a step that accepts any object could otherwise use up the only one that another accepts.
    ///
    /// - Parameters:
    ///   - course: the course.
    ///   - tallies: how often the student did what.
    ///   - leftRunning: the names of the student's work that has not ended.
    init(in course: Course, tallies: [ActivityTally], leftRunning: [String]) {
        var unused: [Activity.Action: Int] = [:]
        var unusedByName: [Activity.Action: [String: Int]] = [:]
        for tally in tallies {
            unused[tally.action, default: 0] += tally.count
            unusedByName[tally.action, default: [:]][tally.object, default: 0] += tally.count
        }
        done = course.exercises.map { [Int](repeating: 0, count: $0.steps.count) }
        for isNamed in [true, false] {
            for (number, exercise) in course.exercises.enumerated() {
                for (position, step) in exercise.steps.enumerated() where (step.name != nil) == isNamed {
                    guard let action = step.action, let total = unused[action] else { continue }
                    let available = step.name.map { unusedByName[action]?[$0] ?? 0 } ?? total
                    let count = min(step.count, available)
                    if let name = step.name { unusedByName[action]?[name] = available - count }
                    unused[action] = total - count
                    done[number][position] = count
                }
            }
        }
        for (number, exercise) in course.exercises.enumerated() {
            // A student who has not done the work has nothing to clean up, and earns nothing for that.
            guard zip(exercise.steps, done[number]).allSatisfy({ $0.action == nil || $0.count == $1 }) else { continue }
            for (position, step) in exercise.steps.enumerated() where step.action == nil {
                let isClean = step.name.map { !leftRunning.contains($0) } ?? leftRunning.isEmpty
                done[number][position] = isClean ? 1 : 0
            }
        }
    }

    /// The done part of some steps, from 0 to 100; it is rounded down, so that 100 means all.
    static func percent(done: some Sequence<Int>, of steps: [Course.Step]) -> Int {
        100 * done.reduce(0, +) / max(1, steps.reduce(0) { $0 + $1.count })
    }
}
