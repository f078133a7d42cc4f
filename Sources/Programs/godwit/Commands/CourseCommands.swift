import ArgumentParser
import ControlMessages
import CourseMessages
import JobClient
import JobModel
import Methods
import Reports
import SwiftProtobuf

/// `godwit course`.
struct CourseGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "course",
        abstract: "Follow students' exercises, and prepare lessons.",
        subcommands: [
            CourseList.self, CourseProgressCommand.self, CourseSeats.self, CourseStop.self, CourseApply.self,
            CourseRemove.self,
        ]
    )
}

/// `godwit course list`.
struct CourseList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the courses that you teach or attend.",
        discussion: "The roles read and admin see all. See using/courses.md in the manual. JSON: CourseListReply."
    )

    @OptionGroup(title: "Global options") var options: ListOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.callAndPrint(.courseList, WireCourseListRequest(), in: context) {
            $0.courses($1.courses)
        } names: {
            $0.courses.map(\.name)
        }
    }
}

/// The arguments of the reports on a course.
struct CourseSelection: ParsableArguments {
    enum Format: String, OutputChoice { case table, csv, json }

    @Argument(help: "The course.")
    var course: String

    @Option(help: ArgumentHelp("Only this student.", valueName: "name"))
    var student: String?

    @Option(
        help: ArgumentHelp("Only since this time: 2h (ago), 2027-02-01, 2027-02-01T09:00.", valueName: "time"),
        transform: TimeArgument.init
    )
    var since: TimeArgument?

    @Option(help: ArgumentHelp("Only before this time.", valueName: "time"), transform: TimeArgument.init)
    var until: TimeArgument?

    func validate() throws {
        if student == "" { throw ValidationError("--student is empty") }
    }

    /// The period in Unix seconds, where 0 means that no time was given.
    func period(in context: CommandContext) -> (since: Double, until: Double) {
        (since.map { max(1, $0.seconds(in: context)) } ?? 0, until.map { max(1, $0.seconds(in: context)) } ?? 0)
    }
}

/// `godwit course progress`.
struct CourseProgressCommand: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "progress",
        abstract: "Show how far students are, what is missing, and what is left running.",
        discussion: """
            Students see themselves, and teachers everybody. One student is shown with all missing steps and their \
            hints. Without --since and --until, the period is that of the course. JSON: CourseProgressReply.

              godwit course progress cloud --student ada
              godwit course progress cloud -o csv > cloud.csv
            """
    )

    @OptionGroup var selection: CourseSelection
    @OptionGroup(title: "Global options") var options: GlobalOptions<CourseSelection.Format>

    func run(in context: CommandContext) async throws -> ExitStatus {
        let period = selection.period(in: context)
        let request = WireCourseProgressRequest.with {
            $0.course = selection.course
            $0.student = selection.student ?? ""
            $0.sinceUnixSeconds = period.since
            $0.untilUnixSeconds = period.until
        }
        let reply = try await options.withConnection(in: context) { try await $0.call(.courseProgress, request) }
        switch options.outputOptions.output {
        case .csv: try context.output.send(reply.csv)
        case .json: try options.printing(.json).print(reply, in: context) { _ in [] }
        case .table: try options.printing(.table).print(reply, in: context) { $0.progress(reply) }
        }
        reply.warnings.forEach(context.warn)
        return .success
    }
}

/// `godwit course seats`.
struct CourseSeats: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "seats",
        abstract: "Show who has a workspace now, and who had one before.",
        discussion: """
            --since and --until select past sessions by their end. JSON: CourseSeatsReply.

              godwit course seats cloud --since 1d
            """
    )

    @OptionGroup var selection: CourseSelection
    @OptionGroup(title: "Global options") var options: GlobalOptions<CourseSelection.Format>

    func run(in context: CommandContext) async throws -> ExitStatus {
        let period = selection.period(in: context)
        let request = WireCourseSeatsRequest.with {
            $0.course = selection.course
            $0.student = selection.student ?? ""
            $0.sinceUnixSeconds = period.since
            $0.untilUnixSeconds = period.until
        }
        let reply = try await options.withConnection(in: context) { try await $0.call(.courseSeats, request) }
        switch options.outputOptions.output {
        case .csv: try context.output.send(reply.csv)
        case .json: try options.printing(.json).print(reply, in: context) { _ in [] }
        case .table: try options.printing(.table).print(reply, in: context) { $0.seats(reply) }
        }
        reply.warnings.forEach(context.warn)
        return .success
    }
}

/// `godwit course stop`.
struct CourseStop: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "stop",
        abstract: "Stop work that students have left running; for teachers.",
        discussion: """
            Jobs are cancelled, and services and functions go to their owners' trash. Workspaces go to sleep and keep \
            their memory. Work in other accounts is never touched. JSON: CourseStopReply.

              godwit course stop cloud --student ada --work web
              godwit course stop cloud --all
            """
    )

    @Argument(help: "The course.")
    var course: String

    @Option(help: ArgumentHelp("Only this student's work.", valueName: "name"))
    var student: String?

    @Option(help: ArgumentHelp("Only work with this name or ID.", valueName: "name"))
    var work: String?

    @Flag(help: "All work of all students.")
    var all = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if student == "" || work == "" { throw ValidationError("--student and --work must not be empty") }
        if all != (student == nil && work == nil) {
            throw ValidationError("Choose the work with --student, --work or both, or else give --all")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireCourseStopRequest.with {
            $0.course = course
            $0.student = student ?? ""
            $0.work = work ?? ""
            $0.all = all
        }
        let reply = try await options.withConnection(in: context) { try await $0.call(.courseStop, request) }
        try options.print(reply, in: context) { style in
            if reply.stoppedCount > 0 { return ["stopping \(style.count(reply.stoppedCount, "piece")) of work"] }
            return reply.refusals.isEmpty ? ["nothing is left running"] : []
        }
        for refusal in reply.refusals { context.diagnostics.write("godwit: \(oneLine(refusal))\n") }
        return reply.refusals.isEmpty ? .success : .failure
    }
}

/// `godwit course apply`.
struct CourseApply: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "apply",
        abstract: "Store the exercises and lessons of a course; for teachers.",
        discussion: """
            The file replaces the present one, and what students have already done counts for it. See using/courses.md \
            in the manual for its keys. JSON: CourseSetReply.

              godwit course apply cloud.yaml
            """
    )

    @Argument(help: "The course file, or - for standard input.", completion: .file())
    var file: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let bytes = try file == "-" ? context.readStandardInput() : File.read(file)
        let request = try WireCourseSetRequest.with { $0.text = try File.text(bytes, of: file) }
        do {
            return try await options.callAndPrint(.courseSet, request, in: context, warnings: \.warnings) {
                $0.courses([$1.course])
            }
        } catch var failure as CommandFailure where !failure.problems.isEmpty {
            let style = options.outputOptions.presentation(on: context.diagnostics, in: context)
            failure.excerpt = documentExcerpt(failure.problems, name: file, content: bytes, style: style)
            throw failure
        }
    }
}

/// `godwit course remove`.
struct CourseRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Delete the exercises and lessons of a course; for teachers.",
        discussion: "The account, its work and the audit log stay. JSON: CourseSetReply."
    )

    @Argument(help: "The course.")
    var course: String

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if course.isEmpty { throw ValidationError("The course's name is empty") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireCourseSetRequest.with { $0.remove = course }
        return try await options.callAndPrint(.courseSet, request, in: context) { _, reply in
            ["the exercises and lessons of \(printable(reply.course.name)) are removed"]
        }
    }
}
