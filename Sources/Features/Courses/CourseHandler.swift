import ClusterState
import Control
import ControlMessages
import CourseMessages
import CourseRules
import JobFile
import JobModel
import Methods
import Peers
import Replication
import SwiftProtobuf
import TLS
import Transport
import YAML

/// Answers `godwit course apply`, `remove` and `stop`.
struct CourseHandler: Sendable {
    let replica: Replica
    let now: @Sendable () -> Timestamp

    private static let refusalLimit = 20
    /// The most commands that are proposed together.
    private static let batchSize = 100

    var routes: [Route] { [Route(.courseSet, set), Route(.courseStop, stop)] }

    // MARK: Exercises and lessons

    private func set(_ request: WireCourseSetRequest, _ call: RPCCall) async throws -> WireCourseSetReply {
        let state = await replica.state
        guard request.remove.isEmpty else {
            let access = try CourseAccess(named: request.remove, in: state, for: call)
            try access.requireTeacher()
            let removal = CourseCommand.removeCourse(access.account.name, by: call.user, time: now())
            _ = try await replica.commit(Command(removal))
            return .with { $0.course.name = request.remove }
        }
        let file = try await DocumentReader.parsing(byteCount: request.text.utf8.count) { try Self.read(request.text) }
        var course = file.course
        let access = try CourseAccess(named: course.account.rawValue, in: state, for: call)
        try access.requireTeacher()
        if let template = file.template { course.seat = try await seat(from: template, in: access.account, state) }
        _ = try await replica.commit(Command(CourseCommand.setCourse(course, by: call.user, time: now())))
        var reply = WireCourseSetReply()
        reply.course = try await CourseAccess(named: course.account.rawValue, in: replica.state, for: call)
            .wire(at: now(), withExercises: true)
        reply.warnings = Self.warnings(about: course, in: access.account, state)
        if let warning = course.periodWarning(at: now()) { reply.warnings.append(warning) }
        return reply
    }

    private static func read(_ text: String) throws -> CourseFile {
        guard text.utf8.count <= CourseFile.byteLimit else {
            throw RPCFailure(.invalid, "a course file has at most \(CourseFile.byteLimit >> 10) KiB; shorten it")
        }
        do throws(DocumentProblems) { return try CourseFile(YAMLDocument.read(Array(text.utf8))) } catch {
            throw RPCFailure(.invalid, "the course file is not valid", problems: error.problems)
        }
    }

    /// A workspace as a student would get it; throws if the account would refuse it.
    private func seat(
        from template: String,
        in account: ShareAccount,
        _ state: ClusterState
    ) async throws -> JobSpecification {
        let text = try WorkspaceHandler.template(template, in: state).text
        let file = try await WorkspaceHandler.read(text)
        var seat = try await DocumentReader.parsing(byteCount: text.utf8.count) {
            try file.specification(named: "seat", account: account.name.rawValue, mountsHome: false, now: now())
        }
        // Real workspaces are bound to the nodes that have their homes.
        let homes = state.volumes.storages.filter { $0.homeQuota > .zero }
        if file.home != nil, seat.constraints == JobSpecification.Constraints(), homes.count == 1 {
            seat.constraints = homes[0].nodes
        }
        guard let student = account.members.first else {
            let remedy = "an administrator adds them with `godwit account set \(account.name) --add-member USER`"
            throw RPCFailure(.conflict, "a course with lessons needs students; \(remedy)")
        }
        do throws(Refusal) {
            return try state.shares.admit(seat, of: student, isAdministrator: false, at: now())
        } catch {
            throw RPCFailure(.invalid, "students could not open the workspace '\(template)'. \(error.message)")
        }
    }

    private static func warnings(about course: Course, in account: ShareAccount, _ state: ClusterState) -> [String] {
        var warnings: [String] = []
        if !state.access.isEnforced(.privacy) {
            warnings.append(
                "Students see each other's jobs until an administrator runs `godwit access enforce privacy`."
            )
        } else if account.sharesWork == true {
            warnings.append("Students see each other's jobs, because account '\(account.name)' shares its work.")
        }
        guard let seat = course.seat else { return warnings }
        if state.machines.classes.isEmpty {
            warnings.append("The cluster has no machine class, so no machines are started for the lessons.")
        } else if seat.resources.memory == nil, seat.resources.gpus == 0, seat.requiredCPUs == nil {
            warnings.append(
                "The template has no `resources.memory`, so all seats fit on any one node. Have an administrator add it."
            )
        }
        let count = course.lessons.map { account.seatCount(of: $0) }.max() ?? 0
        let total = repeatElement(Amounts(seat.resources), count: count).reduce(Amounts.zero, +)
        if let limit = account.quota.limitExceeded(by: total) {
            warnings.append(
                "Account '\(account.name)' may have \(limit) at once, which is too little for \(count) seats."
            )
        }
        return warnings
    }

    // MARK: Stopping work

    private func stop(_ request: WireCourseStopRequest, _ call: RPCCall) async throws -> WireCourseStopReply {
        let state = await replica.state
        let access = try CourseAccess(named: request.course, in: state, for: call)
        try access.requireTeacher()
        guard request.all == (request.student.isEmpty && request.work.isEmpty) else {
            throw RPCFailure(.invalid, "name a student, a piece of work or both, or else ask for all")
        }
        var work = access.runningWork(of: try access.selectedUser(request.student), in: state)
        if !request.work.isEmpty {
            // An ID goes first, so that work which is named like another's ID is not stopped with it.
            let withID = work.filter { $0.id.rawValue == request.work }
            work = withID.isEmpty ? work.filter { $0.activityName == request.work } : withID
            guard !work.isEmpty else {
                let remedy = "`godwit course progress \(access.account.name)` shows what is left running"
                throw RPCFailure(.notFound, "the course has no running work \(quoted(request.work)); \(remedy)")
            }
        }
        // Waiting jobs go first, or they would start on the capacity that the others free.
        return try await stopAll(work.filter { $0.state == .queued } + work.filter { $0.state != .queued }, state, call)
    }

    private func stopAll(
        _ work: [JobRecord],
        _ state: ClusterState,
        _ call: RPCCall
    ) async throws -> WireCourseStopReply {
        var reply = WireCourseStopReply()
        var refused: [(record: JobRecord, refusal: Refusal)] = []
        for first in stride(from: 0, to: work.count, by: Self.batchSize) {
            var batch: [(record: JobRecord, command: Command)] = []
            for record in work[first...].prefix(Self.batchSize) {
                do { batch.append((record, try command(toStop: record, in: state, by: call.user))) } catch {
                    refused.append((record, error))
                }
            }
            for (item, outcome) in zip(batch, try await replica.propose(batch.map(\.command))) {
                if let refusal = outcome.refusal { refused.append((item.record, refusal)) }
                if outcome.acceptance != nil { reply.stoppedCount += 1 }
            }
        }
        // Work that has ended by itself meanwhile is no failure.
        let after = await replica.state
        reply.refusals = refused.filter { after.job($0.record.id)?.state.isFinal == false }.prefix(Self.refusalLimit)
            .map { "\($0.record.submitter)/\($0.record.activityName): \($0.refusal.message)" }
        return reply
    }

    private func command(toStop record: JobRecord, in state: ClusterState, by user: UserID) throws(Refusal) -> Command {
        // A workspace only goes to sleep, so that its student loses nothing.
        if record.specification.isWorkspace {
            return .service(.setWorkspaceAwake(service: record.id, isAwake: false, by: user, time: now()))
        }
        for service in state.stack(record.id)?.services ?? [] { try service.requireWakeable() }
        try state.service(record.id)?.requireWakeable()
        return .job(.requestCancel(job: record.id, grace: nil, by: user, time: now()))
    }
}
