import ClusterState
import ControlMessages
import JobModel
import Transport

/// The deadline and the declared work (CPU time or run time) that a `job update` request asks for.
struct ObjectiveUpdate: Sendable {
    private enum Deadline {
        case after(Duration)
        case at(Timestamp)
        case daily(TimeOfDay)
    }

    /// The most jobs in one request, since each job needs its own admission check.
    static let jobLimit = 100
    private static let tenYears = Duration.seconds(10 * 365 * 86400)

    private let deadline: Deadline?
    /// The caller's offset from UTC in seconds.
    private let offset: Int64
    private let cpuTime: Duration?
    private let runTime: Duration?

    /// Reads a request; nil if it changes no objective.
    init?(_ request: WireJobSteerRequest) throws {
        guard request.hasDeadline || request.hasCpuSeconds || request.hasRunSeconds else { return nil }
        guard (-1439...1439).contains(request.utcOffsetMinutes) else {
            throw RPCFailure(.invalid, "utcOffsetMinutes must be between -1439 and 1439")
        }
        let offset = Int64(request.utcOffsetMinutes) * 60
        self.offset = offset
        deadline = try request.hasDeadline ? Self.deadline(request.deadline, offset: offset) : nil
        cpuTime = try request.hasCpuSeconds ? Self.work(request.cpuSeconds, "--cpu-time") : nil
        runTime = try request.hasRunSeconds ? Self.work(request.runSeconds, "--run-time") : nil
    }

    private static func deadline(_ text: String, offset: Int64) throws -> Deadline {
        if let time = TimeOfDay(text: text) { return .daily(time) }
        if let written = ParsedDateTime(text: text) {
            return .at(written.timestamp ?? written.localTime - .seconds(offset))
        }
        if let length = try? Duration(text: text) { return .after(length) }
        throw RPCFailure(
            .invalid,
            "--deadline takes a duration from now (6h), a time of day (07:00), or a date and time (2027-12-19 18:00)"
        )
    }

    private static func work(_ seconds: Double, _ option: String) throws -> Duration {
        guard (0.001...tenYears.inSeconds).contains(seconds) else {
            throw RPCFailure(.invalid, "\(option) takes a duration from 1ms to 10 years")
        }
        return .milliseconds(Int64((seconds * 1000).rounded()))
    }

    /// Builds the change for one job; the admission check adds its verdict later.
    func change(of job: JobRecord, by user: UserID, at now: Timestamp) throws(Refusal) -> ObjectiveChange {
        var change = ObjectiveChange(job: job.id, by: user, time: now)
        change.cpuTime = cpuTime
        change.runTime = runTime
        guard let deadline else { return change }
        let repeats = job.role.startsJobsRepeatedly
        let length: Duration
        switch deadline {
        case .after(let duration): length = duration
        case .daily(let time) where job.specification.schedule != nil:
            change.timeOfDay = time.text
            length = .seconds(86400)
        case .daily(let time) where !repeats: length = time.next(after: now, in: ZoneRules(offset: offset)) - now
        case .at(let moment) where !repeats: length = moment - now
        case .daily, .at:
            throw Refusal(.invalid, "'\(job.specification.name)' runs repeatedly. Give its deadline as a duration.")
        }
        guard length >= .seconds(1), length <= Self.tenYears else {
            throw Refusal(.invalid, "The new deadline must be between 1 s and 10 years from now.")
        }
        change.frame = repeats ? length : max(.seconds(1), now + length - job.submitted)
        return change
    }
}
