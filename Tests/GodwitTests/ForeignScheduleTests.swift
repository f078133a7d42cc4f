import JobFile
import JobModel
import Testing
import YAML

@testable import godwit

/// A converted schedule runs when it would in its own system; the times follow from that system's parser.
struct ForeignScheduleTests {
    static func kubernetes(_ line: String, _ more: String = "") -> String {
        """
        apiVersion: batch/v1
        kind: CronJob
        metadata: {name: a}
        spec: {schedule: "\(line)", \(more) jobTemplate: {spec: {template: {spec: {containers: [{image: alpine}]}}}}}
        """
    }

    static func nomad(_ line: String) -> String {
        ForeignJobTests.nomad(job: "type = \"batch\"\nperiodic {\ncron = \"\(line)\"\n}")
    }

    static func chronos(_ schedule: String, _ zone: String) -> String {
        #"{"name": "a", "command": "date", "container": {"image": "alpine"}, "schedule": "\#(schedule)", "scheduleTimeZone": "\#(zone)"}"#
    }

    /// The first runs after noon on Saturday, 2026-11-21, in UTC.
    static let runs: [(String, String)] = [
        (nomad("0 3 */10 * 1"), "11-23T03:00 11-30T03:00 12-01T03:00 12-07T03:00 12-11T03:00"),
        (kubernetes("0 3 */10 * 1"), "11-23T03:00 11-30T03:00 12-01T03:00 12-07T03:00 12-11T03:00"),
        (kubernetes("0 3 25 * */4"), "11-22T03:00 11-25T03:00 11-26T03:00 11-29T03:00"),
        (kubernetes("0 3 */1 * 1"), "11-23T03:00 11-30T03:00"), (nomad("0 3 */1 * 1"), "11-22T03:00 11-23T03:00"),
        (kubernetes("0 3 5,* * 1"), "11-23T03:00 11-30T03:00 12-07T03:00"),
        (nomad("0 3 */10 * ?"), "12-01T03:00 12-11T03:00"),
        (kubernetes("0 3 * * 1/2"), "11-23T03:00 11-25T03:00 11-27T03:00 11-30T03:00"),
        (nomad("0 3 * * 5-7"), "11-27T03:00 11-28T03:00 12-04T03:00"), (nomad("0 3 * * 7"), "11-22T03:00 11-29T03:00"),
        (nomad("0 3 * * 7-1"), "11-22T03:00 11-23T03:00 11-29T03:00"),
        (nomad("0 3 * December Monday-tuesday"), "12-01T03:00 12-07T03:00"),
        (nomad("*/15 * * * * *"), "11-21T12:15 11-21T12:30"), (nomad("0 30 4 * * * *"), "11-22T04:30 11-23T04:30"),
        (kubernetes("*/90 * * * *"), "11-21T13:00 11-21T14:00"),
        (kubernetes("@every 1h30m"), "11-21T13:30 11-21T15:00"),
        (kubernetes("CRON_TZ=Asia/Tokyo 0 9 * * *"), "11-22T00:00 11-23T00:00"),
        (kubernetes("0 9 * * *", "timeZone: America/Chicago,"), "11-21T15:00 11-22T15:00"),
        (chronos("R/2027-03-13T06:15:00Z/P1D", "America/Chicago"), "03-13T12:15 03-14T11:15"),
        (chronos("R/2027-03-13T06:15:00.000+0100/PT24H", "PST"), "03-13T14:15 03-14T14:15"),
        (chronos("R/2027-07-01T06:15:00Z/P1D", "EST"), "07-01T10:15"),
        (chronos("R/2027-07-01T06:15:00Z/P1D", "GMT+8"), "06-30T22:15 07-01T22:15"),
        (chronos("R/2027-07-01T06:15:00-05/P1D", ""), "07-01T11:15"),
    ]

    static let remarks: [ForeignJobTests.Case] = [
        .init(nomad("0 3 * * 1-7"), "1-7 leaves Sunday out"), .init(nomad("30 0 3 * * * *"), "no seconds and no year"),
        .init(nomad("0 3 * * * 2030"), "no seconds and no year"), .init(nomad("0 3 L * *"), "'l' is not a valid day"),
        .init(kubernetes("30 2 * * *", "timeZone: Europe/Berlin,"), "skips or repeats runs once"),
        .init(chronos("R/2027-01-31T06:15:00Z/P1M", ""), "differs (schedule)"),
    ]

    static var files: [String] { runs.map(\.0) + remarks.map(\.file) }

    private func convert(_ file: String) async -> Run {
        await execute("job", "convert", "-", "--image", "alpine", input: file)
    }

    @Test(arguments: runs) func runsAtTheSameTimes(file: String, times: String) async throws {
        let (run, now) = (await convert(file), Timestamp(seconds: noon))
        let job = try JobSpecificationParser.parse(YAMLDocument.read(Array(run.output.utf8)), folder: "/", now: now)
        let schedule = try #require(job.schedule)
        let zone = try schedule.zone.flatMap { ZoneRules(file: try File.read("/usr/share/zoneinfo/\($0)")) }
        let recurrence = try Recurrence(text: schedule.when)
        let found = sequence(first: now) { recurrence.next(after: $0, submitted: now, in: zone) }.dropFirst()
            .prefix(times.split(separator: " ").count).map { $0.secondsText.dropFirst(5).prefix(11) }
        #expect(found.joined(separator: " ") == times)
        #expect(!run.output.contains("differs"))
    }

    @Test(arguments: remarks) func whatCannotBeTheSameIsSaid(one: ForeignJobTests.Case) async {
        let run = await convert(one.file)
        one.check(run.output + run.diagnostics)
    }
}
