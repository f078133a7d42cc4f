import JobModel
import CourseRules

/// The file in which a teacher describes the exercises and lessons of a course.
struct CourseFile: Sendable {
    /// The size limit of a file in bytes, which also bounds the course in the replicated state.
    static let byteLimit = 64 << 10

    /// The course, without its ``Course/seat``.
    let course: Course
    /// The name of the workspace template for the lessons; nil without lessons.
    let template: String?

    /// Reads a document, or throws all of its problems.
    init(_ document: DocumentNode) throws(DocumentProblems) {
        var parser = CourseParser()
        parser.read(document)
        guard parser.reader.problems.isEmpty else { throw DocumentProblems(parser.reader.problems) }
        course = parser.course
        template = course.lessons.isEmpty ? nil : parser.template
    }
}

private struct CourseParser {
    private static let lessonLengths: ClosedRange<Duration> = .seconds(60)...(.seconds(12 * 3600))

    var reader = DocumentReader(
        keys: [
            "course", "from", "until", "exercises[].name", "exercises[].steps[].action", "exercises[].steps[].name",
            "exercises[].steps[].count", "exercises[].steps[].hint", "workspace", "lessons[].from", "lessons[].for",
            "lessons[].seats",
        ]
    )
    var course = Course(account: AccountID(rawValue: ""))
    var template: String?

    mutating func read(_ document: DocumentNode) {
        guard let root = reader.mapping(document, path: "") else { return }
        if let node = required("course", in: root, example: "cloud, the name of its account") {
            course.account = AccountID(rawValue: accountName(node) ?? "")
        }
        if let node = root["from"] { course.start = time(node, "from", acceptsDate: true) }
        if let node = root["until"] {
            course.end = time(node, "until", acceptsDate: true)
            if let end = course.end, end <= course.start ?? .epoch {
                reader.report(node.position, "until", "the period is empty; write a time after `from`")
            }
        }
        for entry in entries("exercises", in: root) { readExercise(entry) }
        if let node = root["exercises"], case let count = course.steps.count, count > Course.stepLimit {
            reader.report(node.position, "exercises", "there are \(count) steps; keep at most \(Course.stepLimit)")
        }
        if let node = root["workspace"] { template = label(node, "workspace") }
        let lessons = entries("lessons", in: root)
        if !lessons.isEmpty { _ = required("workspace", in: root, example: "jupyter, the template of the lessons") }
        for entry in lessons { readLesson(entry) }
        course.lessons.sort { $0.start < $1.start }
    }

    private mutating func readExercise(_ entry: DocumentMapping) {
        var exercise = Course.Exercise(name: "", steps: [])
        if let node = required("name", in: entry, example: "first-job"), let name = label(node, entry.path("name")) {
            if course.exercises.contains(where: { $0.name == name }) {
                reader.report(node.position, entry.path("name"), "another exercise has this name; choose a new one")
            }
            exercise.name = name
        }
        let problemCount = reader.problems.count
        for step in entries("steps", in: entry) { exercise.steps.append(readStep(step)) }
        if exercise.steps.isEmpty, reader.problems.count == problemCount {
            reader.report(entry.position, entry.path("steps"), "there is no step; add steps: [{action: job.submit}]")
        }
        course.exercises.append(exercise)
    }

    private mutating func readStep(_ entry: DocumentMapping) -> Course.Step {
        var step = Course.Step(nil)
        var isCleanup = false
        if let node = required("action", in: entry, example: "job.submit"),
            let word = reader.text(node, path: entry.path("action"))
        {
            step.action = Activity.Action(rawValue: word)
            isCleanup = word == Course.Step.cleanup
            if step.action == nil, !isCleanup {
                let words = Activity.Action.allCases.map(\.rawValue) + [Course.Step.cleanup]
                let remedy =
                    closestText(to: String(word.prefix(70)), among: words).map { "did you mean '\($0)'?" }
                    ?? "write one of \(words.joined(separator: ", "))"
                reader.report(node.position, entry.path("action"), "there is no such action; \(remedy)")
            }
        }
        if let node = entry["name"], let name = reader.text(node, path: entry.path("name")) {
            // No object has a bracket in its name, because indices are left out.
            let isValid = name.utf8.allSatisfy { (0x21...0x7E).contains($0) && !"[]*?".utf8.contains($0) }
            if !isValid || !(1...200).contains(name.utf8.count) {
                let remedy = "write one whole name, without spaces, wildcards or an index; or remove it to accept any"
                reader.report(node.position, entry.path("name"), remedy)
            }
            if name.contains("~") {
                reader.report(node.position, entry.path("name"), "leave out `USER~`; each student has their own")
            }
            step.name = name
        }
        if let node = entry["count"] {
            step.count = reader.integer(node, path: entry.path("count"), in: 1...1000) ?? 1
            if isCleanup { reader.report(node.position, entry.path("count"), "a cleanup has no count; remove it") }
        }
        if let node = entry["hint"], let hint = reader.text(node, path: entry.path("hint")) {
            if hint.count > 300 { reader.report(node.position, entry.path("hint"), "write at most 300 characters") }
            step.hint = hint
        }
        return step
    }

    private mutating func readLesson(_ entry: DocumentMapping) {
        var start: Timestamp?
        var length: Duration?
        var seats: Int?
        if let node = required("from", in: entry, example: "2027-02-03T09:00+01:00") {
            start = time(node, entry.path("from"), acceptsDate: false)
        }
        if let node = required("for", in: entry, example: "2h") {
            length = reader.duration(node, path: entry.path("for"), in: Self.lessonLengths)
        }
        if let node = entry["seats"] {
            seats = reader.integer(node, path: entry.path("seats"), in: 1...Course.seatLimit)
        }
        guard let start, let length else { return }
        course.lessons.append(Course.Lesson(start: start, end: start + length, seats: seats))
    }

    // MARK: Values

    private mutating func required(_ key: String, in mapping: DocumentMapping, example: String) -> DocumentNode? {
        if let node = mapping[key] { return node }
        reader.report(mapping.position, mapping.path(key), "this key is needed; add \(key): \(example)")
        return nil
    }

    /// The mappings of an optional list.
    private mutating func entries(_ key: String, in mapping: DocumentMapping) -> [DocumentMapping] {
        let path = mapping.path(key)
        guard let node = mapping[key], let nodes = reader.list(node, path: path, expected: "a list") else { return [] }
        return nodes.enumerated().compactMap { reader.mapping($1, path: "\(path)[\($0)]") }
    }

    private mutating func accountName(_ node: DocumentNode) -> String? {
        guard let text = reader.text(node, path: "course") else { return nil }
        if !isSchedulingName(text) { reader.report(node.position, "course", "write \(schedulingNameFormat)") }
        return text
    }

    private mutating func label(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path) else { return nil }
        if isDNSLabel(text) { return text }
        reader.report(node.position, path, "write 1 to 63 of a-z, 0-9 and -")
        return nil
    }

    /// Reads a time with its zone; a date stands for its midnight in UTC.
    private mutating func time(_ node: DocumentNode, _ path: String, acceptsDate: Bool) -> Timestamp? {
        guard let text = reader.text(node, path: path, expected: "a time") else { return nil }
        if let time = Timestamp(text: text) { return time }
        if acceptsDate, let time = Timestamp(text: text + "T00:00Z") { return time }
        let date = acceptsDate ? "a date such as 2027-02-01, or " : ""
        reader.report(node.position, path, "write \(date)a time with its zone, such as 2027-02-03T09:00+01:00")
        return nil
    }
}
