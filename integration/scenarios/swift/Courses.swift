/// A teacher and students work with the commands and the page.
struct Courses: BrowserScenario {
    static let name = "Courses"
    static let promise =
        "a student's step shows within 2 s, a report on 427 students takes under 1 s, teachers see and stop only their "
        + "course's work, and machines are ready before a lesson"
    static let module = "courses"
    static let nodes = ["north3"]
    static let timeLimit = Duration.seconds(900)
    static let isLong = true
}
