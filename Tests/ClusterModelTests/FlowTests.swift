import JobFile
import JobModel
import Foundation
import Testing

struct FlowTests {
    private static func zone(_ name: some StringProtocol) throws -> ZoneRules {
        try #require(ZoneRules(file: Array(Data(contentsOf: URL(filePath: "/usr/share/zoneinfo/\(name)")))))
    }

    /// Schedule, zone, submission, and up to three turns in UTC; Berlin's clocks change on 28 March and 31 October.
    @Test(arguments: [
        "30 2 * * *|Europe/Berlin|2027-03-27T00:00|03-27T01:30 03-28T01:00 03-29T00:30",
        "30 2 * * *|Europe/Berlin|2027-10-30T00:00|10-30T00:30 10-31T00:30 11-01T01:30",
        "*/40 * * * *|Europe/Berlin|2027-10-31T00:10|10-31T00:40 10-31T01:00 10-31T01:40",
        "30 * * * *|Europe/Berlin|2027-03-28T00:00|03-28T00:30 03-28T01:30 03-28T02:30",
        "0 9 13 * FRI|UTC|2027-01-02T00:00|01-08T09:00 01-13T09:00 01-15T09:00",
        "0 0 * feb sat-sun|UTC|2027-01-02T00:00|02-06T00:00 02-07T00:00 02-13T00:00",
        "@monthly|Asia/Kolkata|2027-01-02T00:00|01-31T18:30 02-28T18:30 03-31T18:30",
        "0 0 30 2 *|UTC|2027-01-01T00:00|",
        "R/2027-03-27T12:00/P1D|Europe/Berlin|2027-01-01T00:00|03-27T11:00 03-28T10:00 03-29T10:00",
        "R/2027-03-27T12:00/PT24H|Europe/Berlin|2027-01-01T00:00|03-27T11:00 03-28T11:00 03-29T11:00",
        "R/2014-01-31T08:00:00.000Z/P1M|UTC|2027-01-01T00:00|01-31T08:00 02-28T08:00 03-31T08:00",
        "R2//PT1H30M|UTC|2027-01-01T00:07|01-01T00:07 01-01T01:37",
        "R3/2027-01-01T00:00Z/2027-01-03T00:00Z|UTC|2027-01-04T00:00|01-05T00:00",
        "R//P4000000000W|Europe/Berlin|2027-01-01T00:00|01-01T00:00",
    ])
    func runsFollowLocalTime(line: String) throws {
        let parts = line.split(separator: "|", omittingEmptySubsequences: false).map(String.init)
        let (recurrence, zone) = (try Recurrence(text: parts[0]), try Self.zone(parts[1]))
        let now = try #require(Timestamp(text: parts[2] + "Z"))
        var (next, turns) = (recurrence.first(at: now, in: zone), [Substring]())
        while let turn = next, turns.count < 3 {
            turns.append(turn.description.prefix(16).dropFirst(5))
            next = recurrence.next(after: turn, submitted: now, in: zone)
        }
        #expect(turns.joined(separator: " ") == parts[3])
    }

    /// After 2037 no file lists changes, so its last line counts.
    @Test(arguments: ["Europe/Berlin", "Europe/Dublin", "America/Santiago", "Australia/Lord_Howe", "Asia/Jerusalem"])
    func zonesAgreeWithICU(name: String) throws {
        let (rules, reference) = (try Self.zone(name), try #require(TimeZone(identifier: name)))
        var moment = Date(timeIntervalSince1970: 2_100_000_000)
        for _ in 0..<16 {
            moment = try #require(reference.nextDaylightSavingTimeTransition(after: moment + 60))
            for near in [moment - 1, moment] {
                #expect(rules.offset(at: Int64(near.timeIntervalSince1970)) == reference.secondsFromGMT(for: near))
            }
        }
    }

    @Test func malformedTextIsRefused() {
        let schedules = "|* * * *|60 * * * *|5-1 * * * *|*/0 * * * *|*/90 * * * *|R|R0//P1D|R//PT0S|R//P1H|R/soon/P1D"
        for text in schedules.components(separatedBy: "|") { #expect((try? Recurrence(text: text)) == nil, "\(text)") }
        for text in ["", "5-1", "1-5:0", "1:2", "1-5,3", "0-100000", "-1", "1,,2", "10,000", "1 000"] {
            #expect((try? TaskIndices(text: text)) == nil, "\(text)")
        }
    }

    @Test func thousandsAreNotGuessed() {
        for count: Sketch in ["1,500", "1.000"] {
            let document: Sketch = ["name": "a", "image": "/i", "array": count]
            #expect((try? JobSpecificationParser.parse(document.node, folder: "/", now: .epoch)) == nil)
        }
    }

    @Test func indicesAreFoundBothWays() throws {
        let indices = try TaskIndices(text: "5-10:2, 2,20-21")
        #expect((0..<indices.count).map { indices[$0] } == [2, 5, 7, 9, 20, 21])
        #expect((0...30).compactMap(indices.position) == Array(0..<6) && "\(indices[2..<5])" == "7-9:2,20")
    }

    @Test func aWorkflowIsSortedOrRefused() throws {
        func read(_ after: Sketch) -> String {
            let document: Sketch = [
                "workflow": "w",
                "jobs": [
                    ["name": "b", "image": "/i", "after": ["a[3]"]],
                    ["name": "a", "image": "/i", "array": "1-5%2", "after": after],
                ],
            ]
            do {
                let jobs = try Workflow(document.node, folder: "/", now: .epoch)?.jobs ?? []
                return jobs.map { "\($0.name)<\($0.after.first?.job ?? "")" }.joined(separator: " ")
            } catch { return error.description }
        }
        let cases: [(Sketch, String)] = [
            ("other", "w.a<other w.b<w.a[3]"), ("b", "cycle: w.b after w.a after w.b"), ("w", "cycle"),
            ("a[1]", "jobs[1].after[0]: 'a' cannot wait for itself"),
        ]
        for (after, words) in cases { #expect(read(after).contains(words), "\(read(after))") }
    }

    @Test func flowKeysAreReadAndWrittenBack() throws {
        for document in JobKeyTests.documents {
            let job = try JobSpecificationParser.parse(document.node, folder: "/", now: .epoch)
            #expect(try JobSpecificationParser.parse(job.document, folder: "/", now: .epoch) == job)
        }
    }
}
