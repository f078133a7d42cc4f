import ClusterState
import ControlMessages
import CourseMessages
import CourseRules
import JobModel
import Methods
import Records
import Replication
import Storage
import SwiftProtobuf
import Transport

/// Answers `godwit course list`, `progress` and `seats`.
struct CourseReportHandler: Sendable {
    let replica: Replica
    let now: @Sendable () -> Timestamp

    // These limits keep each reply within one RPC frame.
    private static let workLimit = 500
    private static let seatLimit = 1000
    private static let progressByteLimit = 700 << 10

    var routes: [Route] { [Route(.courseList, list), Route(.courseProgress, progress), Route(.courseSeats, seats)] }

    private func list(_ request: WireCourseListRequest, _ call: RPCCall) async throws -> WireCourseListReply {
        let state = await replica.state
        var reply = WireCourseListReply()
        reply.courses = state.shares.accounts.compactMap {
            CourseAccess(to: $0, in: state, for: call)?.wire(at: now(), withExercises: false)
        }
        return reply
    }

    private func progress(_ request: WireCourseProgressRequest, _ call: RPCCall) async throws -> WireCourseProgressReply
    {
        let state = await replica.state
        let access = try CourseAccess(named: request.course, in: state, for: call)
        let course = access.course
        let user = try access.selectedUser(request.student)
        let students = user.map { [$0] } ?? access.account.students
        let steps = course.steps
        guard students.count * (80 + 8 * course.exercises.count + 2 * steps.count) <= Self.progressByteLimit else {
            throw RPCFailure(.invalid, "the report on all \(students.count) students is too large; name one student")
        }
        let period = try Self.period(of: request, in: course)
        var query = ActivityQuery(account: course.account, user: user, period: period)
        // A teacher must not follow what somebody does after leaving the course.
        query.includesPersonalObjects = user.map(access.account.members.contains) ?? true
        let tallies = try await replica.recordStore().tallies(of: query, naming: Set(steps.compactMap(\.name)))
        let work = access.runningWork(of: user, in: state)
        let workByUser = Dictionary(grouping: work, by: \.submitter)

        var reply = WireCourseProgressReply()
        reply.course = access.wire(at: now(), withExercises: true)
        reply.students = students.map { student in
            let left = workByUser[student] ?? []
            let names = left.flatMap { [$0] + Self.runningParts(of: $0, in: state) }.map(\.activityName)
            var wire = CourseProgress(in: course, tallies: tallies[student] ?? [], leftRunning: names).wire(in: course)
            wire.name = student.rawValue
            wire.leftRunning = UInt32(clamping: left.count)
            return wire
        }
        reply.work = work.prefix(Self.workLimit).map { WireCourseWork($0, in: state) }
        reply.warnings = try await warnings(from: period.lowerBound, state)
        if let warning = course.periodWarning(at: now()) { reply.warnings.append(warning) }
        if let user, access.account.members.contains(user), let usual = state.shares.defaultAccount(of: user),
            usual != course.account
        {
            reply.warnings.append(
                "Only work in account '\(course.account)' counts, and that of \(user) goes to '\(usual)' by default. "
                    + "Write `account: \(course.account)` in job files, or add `--account \(course.account)`."
            )
        }
        if work.count > Self.workLimit {
            reply.warnings.append(
                "Of the work that is left running, only \(Self.workLimit) of \(work.count) are listed."
            )
        }
        return reply
    }

    private func seats(_ request: WireCourseSeatsRequest, _ call: RPCCall) async throws -> WireCourseSeatsReply {
        let state = await replica.state
        let access = try CourseAccess(named: request.course, in: state, for: call)
        let user = try access.selectedUser(request.student)
        let period = try Self.period(
            Timestamp(bound: request.sinceUnixSeconds, "since"),
            Timestamp(bound: request.untilUnixSeconds, "until")
        )
        let query = ActivityQuery(account: access.account.name, user: user, period: period)
        let ended = try await replica.recordStore().entries(
            with: .workspaceSession,
            of: query,
            limit: Self.seatLimit + 1
        )
        let awake = access.runningWork(of: user, in: state).filter(\.specification.isWorkspace)

        var reply = WireCourseSeatsReply()
        reply.seats = awake.prefix(Self.seatLimit).map { WireCourseWork($0, in: state) }
        reply.sessions = ended.prefix(Self.seatLimit).map(WireCourseWork.init(session:))
        reply.warnings = try await warnings(from: period.lowerBound, state)
        if max(awake.count, ended.count) > Self.seatLimit {
            reply.warnings.append("Only \(Self.seatLimit) seats and sessions are listed. Name a student or a period.")
        }
        return reply
    }

    /// The jobs of a workflow, or the services of a stack, that have not ended; a cleanup may name one.
    private static func runningParts(of work: JobRecord, in state: ClusterState) -> [JobRecord] {
        let parts: [JobID] = work.flow?.steps?.map(\.job) ?? work.stack?.parts.map(\.job) ?? []
        return parts.compactMap(state.job).filter { !$0.state.isFinal }
    }

    private static func period(of request: WireCourseProgressRequest, in course: Course) throws -> Range<Timestamp> {
        let since = try Timestamp(bound: request.sinceUnixSeconds, "since")
        let until = try Timestamp(bound: request.untilUnixSeconds, "until")
        if since == nil, let start = course.start, let until, until <= start {
            throw RPCFailure(.invalid, "the course begins at \(start.secondsText); give an earlier `since` too")
        }
        if until == nil, let end = course.end, let since, end <= since {
            throw RPCFailure(.invalid, "the course ends at \(end.secondsText); give a later `until` too")
        }
        return try period(since ?? course.start, until ?? course.end)
    }

    private static func period(_ start: Timestamp?, _ end: Timestamp?) throws -> Range<Timestamp> {
        try (start ?? .epoch).period(until: end ?? Timestamp(rawValue: .max))
    }

    /// Says why entries may be missing from a report that begins at `start`.
    private func warnings(from start: Timestamp, _ state: ClusterState) async throws -> [String] {
        var warnings = [try await replica.warning(about: .audit)].filter { !$0.isEmpty }
        let retention = state.access.recordRetention
        if start > .epoch, start.day < (now() - retention).day {
            warnings.append("The audit log is kept for \(retention.text), so the period's beginning is missing.")
        }
        return warnings
    }
}
