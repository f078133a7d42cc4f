import SubsystemCore
import JobModel
import ClusterState
import LinuxSystem
import Replication

/// Starts the runs of schedules, and fails jobs that have not started by their `notAfter` time.
///
/// This is the only place that reads time zone files.
struct ScheduleController: LeaderController {
    let name = "job.schedule"

    private static let zoneFolder = BundledPrograms.substitute(for: "/usr/share/zoneinfo") ?? "/usr/share/zoneinfo"

    func steps(_ view: LeaderView) -> [LeaderStep] {
        let expiredJobs = view.state.jobs(in: .expiring).prefix(100).prefix { $0.latestStart ?? view.now < view.now }
        return view.state.dueRuns(at: view.now, zone: Self.zone).map { .propose($0) }
            + expiredJobs.map { .propose(.flow(.expire(job: $0.id, time: view.now))) }
    }

    /// The status of a new schedule, and a message that lists its first runs.
    static func initialStatus(
        of schedule: JobSpecification.Schedule,
        at now: Timestamp
    ) throws -> (ScheduleStatus, String) {
        let rules = schedule.zone.flatMap(zone)
        if let name = schedule.zone, rules == nil {
            let remedy =
                FileSystem.exists(zoneFolder)
                ? "Write one such as Europe/Berlin; for an old name such as US/Eastern, install tzdata-legacy there"
                : "Install tzdata there"
            throw Refusal(.invalid, "schedule.zone: the leader has no time zone '\(name)' in \(zoneFolder). \(remedy).")
        }
        let recurrence = try Recurrence(text: schedule.when)
        guard let first = recurrence.first(at: now, in: rules) else {
            throw Refusal(.invalid, "schedule: '\(schedule.when)' has no future run. Name days in the future.")
        }
        let firstRuns = sequence(first: first) { recurrence.next(after: $0, submitted: now, in: rules) }.prefix(3)
        let sentence = "Its first runs: \(firstRuns.map(\.secondsText).joined(separator: ", "))."
        return (ScheduleStatus(due: first, zone: rules), sentence)
    }

    /// Warns if this node lacks the time zone file for a schedule that the caller may see.
    ///
    /// The schedule then uses the zone rules saved at its submission, which may be out of date.
    static func warnings(_ state: ClusterState, on node: NodeID) -> [String] {
        let viewer = state.visibility(for: .present)
        let names = Set(state.jobs(in: .scheduled).filter(viewer.includes).compactMap(\.specification.schedule?.zone))
        guard let missing = names.sorted().first(where: { zone($0) == nil }) else { return [] }
        return [
            "Node \(node) lacks the time zone \(missing), so schedules use the rules from their submission. Install tzdata there."
        ]
    }

    private static func zone(_ name: String) -> ZoneRules? {
        if name == "UTC" { return ZoneRules() }
        // Refuse path traversal, and `localtime`, which differs from leader to leader.
        guard name.first?.isUppercase == true, name.allSatisfy({ $0.isLetter || $0.isNumber || "/_+-".contains($0) })
        else { return nil }
        return (try? FileSystem.read("\(zoneFolder)/\(name)")).flatMap(ZoneRules.init(file:))
    }
}
